import type { EvictReason, RemoveReason, ValueCodec } from '../record/entry.ts';
import type { Limits } from './budget.ts';
import type { Policy } from './policy.ts';
import type { Slots } from './slots.ts';
import type { Space } from './space.ts';

/** What `Entries` needs from its store. */
export interface EntriesOptions extends Limits {
  /** The namespaces that have their own limits from the start, by name. */
  readonly namespaces?: ReadonlyMap<string, Limits> | undefined;
  /** Creates an eviction policy for up to `capacity` entries. */
  readonly createPolicy: (slots: Slots, capacity: number) => Policy;
  readonly codec: ValueCodec;
  /**
   * Returns monotonic milliseconds. The result is exact if `deadlineMs` is near or has passed, and may otherwise be a
   * millisecond old.
   */
  readonly now: (deadlineMs?: number) => number;
  /** Returns the namespace that has this numeric ID. */
  readonly spaceOf: (id: number) => Space;
  /** Called when an entry's deadline has passed. Drops a counter's expired parts, and returns whether any remain. */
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
  /** Why the entry was evicted. Undefined for other removals. */
  readonly cause: EvictReason | undefined;
  /** Whether to remember the entry's version, so that older writes are rejected. */
  readonly keepsVersion: boolean;
}
