import { librariesKey } from '@dcache/protocol/commands';
import type { Store } from '@dcache/store';

/**
 * Writes the libraries of functions again. Clients do not expect to lose functions, so they are stored even if they are larger
 * than the whole cache, because its limit was lowered.
 */
export function keepLibraries(store: Store, value: Uint8Array, revision: number): void {
  if (store.set(librariesKey, value, { revision }) === 'stored') return;
  const { maxBytes } = store.stats();
  store.setMaxBytes(Number.MAX_SAFE_INTEGER);
  store.set(librariesKey, value, { revision });
  store.setMaxBytes(maxBytes, 0);
}

/** Whether the libraries alone exceed the limit. Then each eviction would take them, so the store has no room for keys. */
export function isFilledByLibraries(store: Store): boolean {
  const bytes = store.sizeOf(librariesKey);
  return bytes > 0 && bytes > store.stats().maxBytes;
}

/** The value of `librariesKey`. The read does not count for eviction. */
export function librariesIn(store: Store): Uint8Array | undefined {
  return store.withoutTouches(() => store.get(librariesKey)?.value);
}
