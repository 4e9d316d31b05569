import type { MeasuredCache } from '#testing';
import { ENTRY_OVERHEAD_BYTES } from '../options.ts';
import type { Store } from '../store.ts';

/** The size of an entry if its request has none. */
export const minEntryBytes: number = 4 + ENTRY_OVERHEAD_BYTES;
const callsPerBatch = 20;

/**
 * Uses a store as the server does: reads and misses count late, in batches. `firstKey` is added to all keys. Without
 * `adapts`, the small queue keeps its size.
 */
export function measuredStore(store: Store, firstKey = 0, adapts = true): MeasuredCache {
  const number = new Uint32Array(1);
  const keyBytes = new Uint8Array(number.buffer);
  const values: Uint8Array[] = [];
  let revision = firstKey;
  const begin = (key: number): Uint8Array => {
    if (++revision % callsPerBatch === 0) {
      for (const read of store.takeTouched()) store.touch(read);
      if (adapts) store.resizeSmallQueue(store.takeMissedBytes());
    }
    number[0] = firstKey + key;
    return keyBytes;
  };
  return {
    get(key) {
      const isHit = store.view(begin(key)) !== undefined;
      if (!isHit) store.noteMiss(keyBytes);
      return isHit;
    },
    set(key, bytes = minEntryBytes) {
      values[bytes] ??= new Uint8Array(bytes - minEntryBytes);
      store.set(begin(key), values[bytes], { revision, expiresAtMs: 1e9 + revision });
    },
    has: (key) => store.has(begin(key)),
    delete: (key) => store.delete(begin(key)),
  };
}
