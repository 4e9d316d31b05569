/**
 * Manages the hidden entry (`librariesKey`) that stores the libraries from Redis's `FUNCTION LOAD`. The same entry also
 * stores the settings from `CONFIG SET`.
 */

import { CommandType, ConditionType, ifAbsent, librariesKey, type TransactionCommand } from '#protocol/commands';
import type { Store } from '#store';

/**
 * Restores the function libraries after an eviction or a clear. Clients do not expect to lose functions, so this
 * succeeds even if the memory limit has been lowered below their size.
 */
export function restoreLibraries(store: Store, value: Uint8Array, revision: number): void {
  if (store.set(librariesKey, value, { revision }) === 'stored') return;
  const { maxBytes } = store.stats();
  store.setMaxBytes(Number.MAX_SAFE_INTEGER);
  store.set(librariesKey, value, { revision });
  // Restore the limit with a work budget of 0, so that nothing is evicted now.
  store.setMaxBytes(maxBytes, 0);
}

/** Whether the function libraries alone exceed the memory limit, which leaves no room for keys. */
export function isFilledByLibraries(store: Store): boolean {
  const bytes = store.sizeOf(librariesKey);
  return bytes > 0 && bytes > store.stats().maxBytes;
}

/** Reads the value of `librariesKey` without affecting the eviction order. */
export function librariesIn(store: Store): Uint8Array | undefined {
  return store.withoutTouches(() => store.get(librariesKey)?.value);
}

/** Builds a compare-and-set transaction for `librariesKey`. An undefined `revision` requires the key to be absent. */
export function replaceLibrariesCommand(value: Uint8Array, revision: number | undefined): TransactionCommand {
  // Without the condition, this write could undo another client's FUNCTION LOAD or CONFIG SET.
  const condition = revision === undefined ? ifAbsent : { type: ConditionType.revision, revision };
  return {
    type: CommandType.transaction,
    checks: [{ key: librariesKey, condition }],
    writes: [{ type: CommandType.set, key: librariesKey, value, ttlMs: 0, flags: 0 }],
    // Applications send CONFIG SET at startup, so a full cache must accept it, as Redis does.
    atomic: { mayExceed: true, receipts: [] },
  };
}
