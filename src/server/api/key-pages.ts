import { collectionNames, collectionTypeOf } from '#base';
import { DcacheError, type FoundKey, type ReadOptions } from '#protocol/commands';
import { hasExpired, type Store } from '#store';

/** The parts of the cache that a scan needs. */
export interface ScannedCache {
  /** Calls `read` once the store is current enough for the requested consistency level. */
  readStore<Result>(options: ReadOptions, read: () => Result): Promise<Result>;
  readonly store: Pick<Store, 'scanFrom' | 'scanOrder'>;
  /** Returns the log time, the clock by which the cluster expires entries. */
  nowMs(): number;
}

export interface KeyPage {
  readonly keys: readonly FoundKey[];
  /** The cursor for the next page. Empty if this is the last page. */
  readonly cursor: string;
}

/** Approximate limit on the number of entries examined per page. */
const maxScanned = 10_000;

/** A page ends when the keys that match, and the compared parts of the others, add up to this many bytes. */
const maxScannedKeyBytes = 262_144;

/** The interface through which protocol servers list keys. */
export type KeyScan = Pick<KeyPages, 'page'>;

/**
 * Lists keys by prefix, with bounded work per page. A cursor is a position in key hash order, so it remains valid after
 * writes and on every node. Another cluster hashes keys differently, so the same position would skip keys there. The
 * cursor therefore also identifies the hash order.
 */
export class KeyPages {
  readonly #cache: ScannedCache;

  constructor(cache: ScannedCache) {
    this.#cache = cache;
  }

  /** Returns about `limit` keys. Rejects with `bad-argument` if the cursor is not from this cluster. */
  async page(prefix: Uint8Array, cursor: string, limit: number, options: ReadOptions): Promise<KeyPage> {
    return this.#cache.readStore(options, () => {
      // Reserve no memory, but let the caller postpone the scan by throwing.
      options.admit?.(0);
      return this.#read(prefix, cursor, limit);
    });
  }

  #read(prefix: Uint8Array, cursor: string, limit: number): KeyPage {
    const { store } = this.#cache;
    const order = store.scanOrder.toString(36);
    let position = parseCursor(cursor, order);
    const nowMs = this.#cache.nowMs();
    const keys: FoundKey[] = [];
    // The cursor cannot point into a step, so scan in small steps, and stop when another might exceed the limit.
    const entriesPerStep = Math.ceil(limit / 4);
    let scannedKeyBytes = 0;
    let scannedCount = 0;
    while (scannedCount < maxScanned && scannedKeyBytes < maxScannedKeyBytes && keys.length + entriesPerStep <= limit) {
      scannedCount += entriesPerStep;
      scannedKeyBytes += entriesPerStep * prefix.length;
      const { entries, next } = store.scanFrom(
        position,
        entriesPerStep,
        /* group */ 0,
        prefix.length > 0 ? prefix : undefined,
      );
      for (const entry of entries) {
        scannedKeyBytes += entry.key.length;
        if (hasExpired(entry.expiresAtMs, nowMs) || !startsWith(entry.key, prefix)) continue;
        const type = collectionTypeOf(entry.flags);
        keys.push(type ? { ...entry, collection: { type: collectionNames[type], items: entry.items ?? 0 } } : entry);
      }
      position = next;
      // The position returns to 0 at the end of the store.
      if (next === 0) return { keys, cursor: '' };
    }
    return { keys, cursor: `${position}-${order}` };
  }
}

/** Returns the position in a cursor of the form `<position>-<order>`. Throws unless the cursor has this `order`. */
function parseCursor(cursor: string, order: string): number {
  if (cursor === '') return 0;
  const [, digits, cursorOrder] = /^(\d{1,10})-(.+)$/s.exec(cursor) ?? [];
  const position = Number(digits);
  if (cursorOrder === order && position < 2 ** 32) return position;
  throw new DcacheError(
    'bad-argument',
    `the cursor ${JSON.stringify(cursor.slice(0, 40))} is from another cluster or version; start without a cursor`,
  );
}

function startsWith(key: Uint8Array, prefix: Uint8Array): boolean {
  if (key.length < prefix.length) return false;
  for (let at = 0; at < prefix.length; at++) if (key[at] !== prefix[at]) return false;
  return true;
}
