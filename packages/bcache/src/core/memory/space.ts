// A namespace of one node: its keys, and what was deleted there.
//
// Example: a clears the namespace `users`. b removes its users, and remembers the deletion once for the namespace, not
// for each key.

import type { Floor } from '../record/counter.js';
import { rankOf, type Tombstone } from '../record/version.js';
import type { Budget } from './budget.js';
import type { KeyIndex } from './key-index.js';
import { Prefixes } from './prefixes.js';
import { Tagged } from './tagged.js';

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
  /** The number by which its entries refer to it; -1 while it has none. */
  id = -1;
  readonly name: string;
  hits = 0;
  misses = 0;
  evictions = 0;
  expirations = 0;
  /** Size of its keys, tags and encoded values. */
  bytes = 0;
  /** Whether a program uses it. If not, it is freed when it is empty. */
  isOpen = false;
  /** It is no longer in use: `Spaces.present` returns the one that replaces it. */
  isFreed = false;
  mode: SpaceMode = 'replicate';
  /** The limits for its entries. Undefined before the first one, unless it has limits of its own. */
  budget: Budget | undefined;
  readonly index: KeyIndex;
  readonly tombstones: Map<string, Tombstone> = new Map();
  /** The last `clear`. It is kept permanently, because there is only one for each namespace. */
  cleared: Tombstone | undefined;
  /** Older writes are refused: this is the last deletion from before the namespace was freed. */
  floor: Floor = { stamp: 0, rank: 0 };
  /** By tag. A deleted prefix is a tag too. */
  readonly invalidated: Map<string, Tombstone> = new Map();
  /** The prefixes among `invalidated`. */
  readonly prefixes: Prefixes = new Prefixes();
  readonly tagged: Tagged = new Tagged();

  constructor(name: string, index: KeyIndex) {
    this.name = name;
    this.index = index;
  }
}

/** Identifies a key among those of all namespaces. */
export function fullKey(space: string, key: string): string {
  return `${space}\0${key}`;
}

/** Maps the names of origins to small numbers, of which each entry holds one. Unused numbers are assigned again. */
export class Names {
  readonly #names: (string | undefined)[] = [];
  readonly #ranks: number[] = [];
  readonly #ids = new Map<string, number>();
  readonly #free: number[] = [];

  get size(): number {
    return this.#ids.size;
  }

  id(name: string): number {
    let id = this.#ids.get(name);
    if (id === undefined) {
      id = this.#free.pop() ?? this.#names.length;
      this.#names[id] = name;
      this.#ranks[id] = rankOf(name);
      this.#ids.set(name, id);
    }
    return id;
  }

  name(id: number): string {
    return this.#names[id]!;
  }

  rank(id: number): number {
    return this.#ranks[id]!;
  }

  /** Drops all names whose numbers are not in `used`. */
  retain(used: ReadonlySet<number>): void {
    for (const [name, id] of this.#ids) {
      if (used.has(id)) continue;
      this.#ids.delete(name);
      this.#names[id] = undefined;
      this.#free.push(id);
    }
  }
}
