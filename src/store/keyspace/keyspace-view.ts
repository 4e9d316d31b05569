import type { CollectionsView } from '../collection/collections.ts';
import type { Settings } from '../options.ts';
import type { EntriesView } from '../records/entries.ts';
import type { Keyspace } from './keyspace.ts';
import { stateHashOf } from './state-hash.ts';

/** An immutable point-in-time view of the state. Must be closed. */
export interface KeyspaceView {
  readonly settings: Readonly<Settings>;
  readonly nowMs: number;
  readonly stateHash: string;
  /** The ID of the entry that SIEVE eviction checks next, or 0 for the oldest. */
  readonly hand: number;
  readonly entries: EntriesView;
  readonly segments: readonly Uint8Array[];
  /** Returns an entry's expiry time, or Infinity if it has none. */
  readonly expiryTimeOf: (id: number) => number;
  /** The slots of the ghosts, which are fingerprints of recently evicted keys. The end is exclusive. */
  readonly ghostRange: readonly [number, number];
  /** Returns the two words of the fingerprint in a slot. */
  readonly ghostAt: (slot: number) => readonly [number, number];
  readonly collections: CollectionsView;
  /** Whether the store has any collection. */
  readonly hasCollections: boolean;
  readonly hasExpiringFields: boolean;
  close(): void;
}

/** Opens a view of the current state. */
export function openView(keyspace: Keyspace): KeyspaceView {
  const view = {
    settings: { ...keyspace.settings },
    nowMs: keyspace.nowMs,
    stateHash: stateHashOf(keyspace),
    hand: keyspace.eviction.hand,
    entries: keyspace.entries.view(),
    segments: keyspace.arena.view(),
    expiryTimeOf: keyspace.expiry.view(),
    ghostRange: keyspace.ghosts.range,
    ghostAt: keyspace.ghosts.view(),
    collections: keyspace.collections.openView(),
    hasCollections: keyspace.collectionCount > 0,
    hasExpiringFields: keyspace.fieldExpiry.size > 0,
  };
  // From here until `close`, writes copy the memory captured above instead of changing it.
  const epoch = keyspace.epochs.open();
  const close = (): void => {
    keyspace.epochs.close(epoch);
    view.collections.close();
  };
  return { ...view, close };
}
