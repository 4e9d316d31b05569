import type { EvictReason, RemoveReason, ValueCodec } from '../record/entry.js';
import type { Limits } from './budget.js';
import type { Policy } from './policy.js';
import type { Slots } from './slots.js';
import type { Space } from './space.js';

/** What `Entries` needs from its store. */
export interface EntriesOptions extends Limits {
  /** `capacity` is the greatest number of entries that the policy sees. */
  readonly createPolicy: (slots: Slots, capacity: number) => Policy;
  readonly codec: ValueCodec;
  /**
   * Monotonic milliseconds. The time is exact if `deadlineMs` is near or over, and may be a millisecond old otherwise.
   */
  readonly now: (deadlineMs?: number) => number;
  readonly spaceOf: (id: number) => Space;
  /** Called when an entry, or a part of it, has expired. Returns whether the rest is fresh. */
  readonly renew: (slot: number) => boolean;
  /** Called before the first entry of a namespace is added. Throws if there are too many namespaces. */
  readonly onFirst: (space: Space) => void;
  /** Called after the last entry of a namespace was removed. */
  readonly onLast: (space: Space) => void;
  /** Called before the slot of an entry is freed. */
  readonly onRemove: (removal: Removal) => void;
}

export interface Removal {
  readonly slot: number;
  readonly space: Space;
  readonly key: string;
  readonly reason: RemoveReason;
  /** Of an eviction. */
  readonly cause: EvictReason | undefined;
  /** Nothing older than the entry may come back. */
  readonly keepsVersion: boolean;
}
