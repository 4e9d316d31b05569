import { visibleRanks } from '@dcache/base';
import { StoreError } from '../errors.js';
import { checkInteger } from '../options.js';
import { equalAt } from '../records/record.js';
import type { EntryMeta, ScanEntry, ScanOptions, ScanPage } from '../types.js';
import type { Engine } from './engine.js';

/** Maximum number of entries that one page of a scan visits, matching or not. This takes a few milliseconds. */
const MAX_SCANNED = 10_000;

/** See `Store.scan`. `generation` counts how many times the store's engine has been replaced. */
export function scan(engine: Engine, options: ScanOptions, generation: number): ScanPage {
  const limit = checkInteger('limit', options.limit, 1, Number.MAX_SAFE_INTEGER);
  const prefix = options.prefix ?? new Uint8Array(0);
  const entries: ScanEntry[] = [];
  let [hash, from] = readCursor(engine, options.cursor, generation);
  let examinedCount = 0;
  let last = 0;
  const visit = (_: number, id: number): boolean => {
    if (entries.length === limit || examinedCount === MAX_SCANNED) {
      last = id;
      return false;
    }
    examinedCount++;
    if (engine.isDue(id)) return true;
    const bytes = engine.read(id);
    const { keyAt, keyBytes, valueAt } = engine.record;
    if (keyBytes < prefix.length || !equalAt(bytes, keyAt, prefix)) return true;
    entries.push({ key: bytes.slice(keyAt, valueAt), ...metaOf(engine, id) });
    return true;
  };
  while (hash < 2 ** 32) {
    hash = engine.table.walkShard(hash, from, visit);
    if (last !== 0) return { entries, cursor: cursorOf(engine, hash, last, generation) };
    from = 0;
  }
  return { entries, cursor: undefined };
}

/** See `Store.scanFrom`. */
export function scanFrom(
  engine: Engine,
  position: number,
  limit: number,
  group?: number,
  prefix?: Uint8Array,
): { readonly entries: readonly ScanEntry[]; readonly next: number } {
  const entries: ScanEntry[] = [];
  let last = -1;
  let next = 0;
  let examinedCount = 0;
  const visit = (hash: number, id: number): boolean => {
    if (hash !== last && (entries.length >= limit || examinedCount >= MAX_SCANNED)) {
      next = hash;
      return false;
    }
    last = hash;
    if (engine.isDue(id)) return true;
    const bytes = engine.read(id);
    const { keyAt, keyBytes } = engine.record;
    if (group !== undefined && engine.local.groupOf(bytes, keyAt, keyBytes) !== group) {
      examinedCount++;
      return true;
    }
    const key = bytes.slice(engine.record.keyAt, engine.record.valueAt);
    const collection = engine.collectionOf(id);
    const details = collection && { items: visibleRanks(collection).count };
    entries.push({ key, ...metaOf(engine, id), ...details });
    return true;
  };
  const hasPrefix = (id: number): boolean => {
    const bytes = engine.read(id);
    return engine.record.keyBytes >= prefix!.length && equalAt(bytes, engine.record.keyAt, prefix!);
  };
  for (let hash = position, targetCount = 1.25 * limit + 16; hash < 2 ** 32; targetCount *= 4) {
    hash = engine.table.walkShard(hash, 0, visit, targetCount, prefix && hasPrefix);
    if (next !== 0) return { entries, next };
    if (prefix) return { entries, next: hash % 2 ** 32 };
  }
  return { entries, next: 0 };
}

/**
 * Encodes a cursor. It identifies the store, its engine, and a position: a key hash, with an entry ID to break ties.
 */
function cursorOf(engine: Engine, hash: number, id: number, generation: number): string {
  const tag = engine.local.hash(new Uint8Array(0), 0, 0);
  return [tag, hash, id, generation].map((part) => part.toString(36)).join('-');
}

function readCursor(engine: Engine, cursor: string | undefined, currentGeneration: number): [hash: number, id: number] {
  if (cursor === undefined) return [0, 0];
  const [, hash = Number.NaN, id = Number.NaN, generation] = cursor
    .split('-', 4)
    .map((part) => Number.parseInt(part, 36));
  if (generation === undefined || cursor !== cursorOf(engine, hash, id, generation) || hash >= 2 ** 32 || id >= 2 ** 32)
    throw new StoreError('bad-cursor', `the scan cursor '${cursor.slice(0, 64)}' was not issued by this store`);
  // Ids differ between engines. Repeat all keys with this hash: returning one twice is better than missing it.
  return [hash, generation === currentGeneration ? id : 0];
}

/** Returns an entry's metadata. */
export function metaOf(engine: Engine, id: number): EntryMeta {
  engine.read(id);
  const { flags, valueBytes } = engine.record;
  return { revision: engine.entries.revision(id), expiresAtMs: engine.expiresAtMs(id), flags, valueBytes };
}
