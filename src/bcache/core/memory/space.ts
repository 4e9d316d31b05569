// A node's local state for one namespace: its keys and tombstones. The core calls a namespace a space, because
// `Namespace` is the public class through which the application uses it.
//
// Example: in a cluster of the nodes a and b, a clears the namespace `users`. When that change arrives, b removes its
// keys of `users`, and keeps one tombstone for the whole namespace instead of one for each key.

import type { Floor } from '../record/counter.ts';
import type { Tombstone } from '../record/version.ts';
import type { Budget } from './budget.ts';
import type { KeyIndex } from './key-index.ts';
import { Prefixes } from './prefixes.ts';
import { Tagged } from './tagged.ts';

/** Whether the values of a namespace are replicated, or stay on the node that loaded them. */
export type SpaceMode = 'replicate' | 'invalidate';

/** Counters since startup. */
export interface SpaceCounters {
  hits: number;
  misses: number;
  evictions: number;
  expirations: number;
}

/** A namespace: its keys, and its deletions. */
export class Space implements SpaceCounters {
  /** The ID that entries use to refer to this namespace, or -1 while it is empty. */
  id = -1;
  readonly name: string;
  hits = 0;
  misses = 0;
  evictions = 0;
  expirations = 0;
  /** Size of its keys and tags, plus the estimated memory of its values. */
  bytes = 0;
  /** Whether the application is using this namespace. If not, it is freed once it is empty. */
  isOpen = false;
  /** Whether this object has been freed. `LocalStore.reopen` returns its replacement. */
  isFreed = false;
  mode: SpaceMode = 'replicate';
  /** Whether a joining peer gets its values before all others. Only for a small namespace with its own limits. */
  isSentFirst = false;
  /** The budget that its entries count against. Undefined until the first insert, unless it has its own limits. */
  budget: Budget | undefined;
  readonly index: KeyIndex;
  /** Tombstones by key, oldest first. */
  readonly tombstones: Map<string, Tombstone> = new Map();
  /** The last `clear`. Unlike other tombstones, it is kept until the namespace is freed, which costs little memory. */
  cleared: Tombstone | undefined;
  /** The latest deletion from before the namespace was last freed. Older writes are rejected. */
  floor: Floor = { stamp: 0, rank: 0 };
  /** Tombstones by tag. Deleted prefixes are represented as tags too. */
  readonly invalidated: Map<string, Tombstone> = new Map();
  /** The deleted prefixes, including those that have aged out of `invalidated`. */
  readonly prefixes: Prefixes = new Prefixes();
  /** The slots of the entries that have each tag. */
  readonly tagged: Tagged = new Tagged();

  constructor(name: string, index: KeyIndex) {
    this.name = name;
    this.index = index;
  }
}

/** Returns an identifier for a key that is unique across namespaces. */
export function fullKey(space: string, key: string): string {
  return `${space}\0${key}`;
}
