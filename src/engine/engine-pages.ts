import { createHash } from 'node:crypto';
import { DcacheError, type FoundKey } from '#protocol/commands';
import type { EngineLink, EnginePrimary } from './engine-link.ts';
import { internalKeyPrefix, revisionFromDigest } from './names.ts';
import { metadataScript } from './scripts.ts';

/**
 * Maximum number of SCAN calls per page. If few keys have the prefix, a page can be empty even if more pages follow.
 */
const maxScansPerPage = 20;
/** The largest COUNT argument for one SCAN call. */
const maxScanCount = 1_000;
const internalPrefix = Buffer.from(internalKeyPrefix);

/** Lists keys by prefix, scanning the engine's servers in turn. A cursor is valid on every dcache node. */
export class EnginePages {
  readonly #link: EngineLink;
  readonly #nowMs: () => number;

  constructor(link: EngineLink, nowMs: () => number) {
    this.#link = link;
    this.#nowMs = nowMs;
  }

  /** Returns up to `limit` keys. Pass an empty cursor to start. The last page returns an empty cursor. */
  async page(
    prefix: Uint8Array,
    cursor: string,
    limit: number,
  ): Promise<{ keys: readonly FoundKey[]; cursor: string }> {
    const nodes = cursor === '' ? await this.#link.currentPrimaries() : this.#link.primaries();
    let { engineCursor, node, returned } = parseCursor(cursor, nodes);
    const pageKeys: Uint8Array[] = [];
    let scanCount = Math.min(maxScanCount, limit);
    for (let round = 0; round < maxScansPerPage && pageKeys.length < limit; round++) {
      const [nextCursor, scannedKeys] = await scanNode(node, engineCursor, prefix, scanCount);
      const keys = scannedKeys.filter((key) => !returned.has(fingerprintOf(key)));
      const remaining = limit - pageKeys.length;
      // The engine can return more keys than fit in this page. If the page already has keys, leave this batch for the
      // next page. Otherwise, retry with a smaller count. As a last resort, return part of the batch, and record the
      // returned keys in the cursor.
      if (keys.length > remaining) {
        if (pageKeys.length > 0) break;
        if (scanCount > 1) {
          scanCount = Math.ceil(scanCount / 4);
          continue;
        }
        for (const key of keys.slice(0, remaining)) returned.add(fingerprintOf(key));
        return {
          keys: await this.#fetchMetadata(keys.slice(0, remaining)),
          cursor: formatCursor(engineCursor, node, returned),
        };
      }
      pageKeys.push(...keys);
      returned = new Set();
      engineCursor = nextCursor;
      // SCAN returns the cursor 0 once it has covered the whole server.
      if (engineCursor !== '0') continue;
      const nextNode = nodes[nodes.indexOf(node) + 1];
      if (!nextNode) return { keys: await this.#fetchMetadata(pageKeys), cursor: '' };
      node = nextNode;
    }
    return { keys: await this.#fetchMetadata(pageKeys), cursor: formatCursor(engineCursor, node, returned) };
  }

  /** Fetches each key's revision and expiry time. Omits keys that are missing. */
  async #fetchMetadata(keys: readonly Uint8Array[]): Promise<readonly FoundKey[]> {
    const replies = await Promise.all(
      keys.map((key) => this.#link.runScript(metadataScript, /* isRead */ true, [key], [])),
    );
    return replies.flatMap((reply, at) => {
      if (reply === null) return [];
      const [digest, ttlMs, type, items] = reply as unknown as readonly [Uint8Array, number, Uint8Array?, number?];
      const revision = revisionFromDigest(Buffer.from(digest).toString());
      const found = { key: keys[at]!, revision, expiresAtMs: ttlMs < 0 ? 0 : this.#nowMs() + ttlMs };
      return [type ? { ...found, collection: { type: Buffer.from(type).toString(), items: items! } } : found];
    });
  }
}

async function scanNode(
  node: EnginePrimary,
  engineCursor: string,
  prefix: Uint8Array,
  scanCount: number,
): Promise<[next: string, keys: readonly Uint8Array[]]> {
  const reply = await node.read(['SCAN', engineCursor, 'MATCH', patternOf(prefix), 'COUNT', `${scanCount}`]);
  const [nextCursor, keys] = reply as unknown as readonly [Uint8Array, readonly Uint8Array[]];
  return [
    Buffer.from(nextCursor).toString(),
    keys.filter((key) => !internalPrefix.equals(key.subarray(0, internalPrefix.length))),
  ];
}

/**
 * A scan position. The engine can return more keys at one position than fit in a page. `returned` then holds the
 * fingerprints of the keys that earlier pages contained.
 */
interface ScanPosition {
  readonly engineCursor: string;
  readonly node: EnginePrimary;
  readonly returned: Set<string>;
}

/** Formats a `ScanPosition` as `<engine cursor>[+<fingerprint>...]@<server name>`. */
function formatCursor(engineCursor: string, node: EnginePrimary, returned: ReadonlySet<string>): string {
  return `${engineCursor}${[...returned].map((fingerprint) => `+${fingerprint}`).join('')}@${node.name}`;
}

/** Reverses `formatCursor`. Throws if the cursor does not name one of `nodes`. */
function parseCursor(cursor: string, nodes: readonly EnginePrimary[]): ScanPosition {
  const [, engineCursor = '0', fingerprints = '', name] = /^(\d{1,20})((?:\+[\w-]{11})*)@(.+)$/s.exec(cursor) ?? [];
  const node = cursor === '' ? nodes[0] : nodes.find((node) => node.name === name);
  if (node) return { engineCursor, node, returned: new Set(fingerprints.split('+').slice(1)) };
  throw new DcacheError(
    'bad-argument',
    `the cursor ${JSON.stringify(cursor.slice(0, 60))} is invalid, or is from an engine node that is no longer a primary; start without a cursor`,
  );
}

/** Distinguishes a key from the few others at the same position. */
function fingerprintOf(key: Uint8Array): string {
  return createHash('sha256').update(key).digest().subarray(0, 8).toString('base64url');
}

/** Returns a Redis glob pattern that matches keys with this prefix. */
function patternOf(prefix: Uint8Array): Uint8Array {
  const text = Buffer.from(prefix).toString('latin1');
  const escaped = text.replace(/[\\*?[\]^-]/g, '\\$&');
  return Buffer.from(`${escaped}*`, 'latin1');
}
