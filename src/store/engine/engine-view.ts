import type { CollectionsView } from '../collection/collections.ts';
import type { Settings } from '../options.ts';
import type { EntriesView } from '../records/entries.ts';
import type { Engine } from './engine.ts';
import { stateHashOf } from './state-hash.ts';

/** An immutable point-in-time view of the state. Must be closed. */
export interface EngineView {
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
export function openView(engine: Engine): EngineView {
  const view = {
    settings: { ...engine.settings },
    nowMs: engine.nowMs,
    stateHash: stateHashOf(engine),
    hand: engine.eviction.hand,
    entries: engine.entries.view(),
    segments: engine.arena.view(),
    expiryTimeOf: engine.expiry.view(),
    ghostRange: engine.ghosts.range,
    ghostAt: engine.ghosts.view(),
    collections: engine.collections.openView(),
    hasCollections: engine.collectionCount > 0,
    hasExpiringFields: engine.fieldExpiry.size > 0,
  };
  // From here until `close`, writes copy the memory captured above instead of changing it.
  const epoch = engine.epochs.open();
  const close = (): void => {
    engine.epochs.close(epoch);
    view.collections.close();
  };
  return { ...view, close };
}
