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
  /** Whether the application is using this namespace. If not, it is freed once it is empty. */
  isOpen = false;
  /** Whether this object has been freed. `Spaces.present` returns its replacement. */
  isFreed = false;
  mode: SpaceMode = 'replicate';
  /** The limits for its entries. Undefined before the first one, unless it has limits of its own. */
  budget: Budget | undefined;
  readonly index: KeyIndex;
  readonly tombstones: Map<string, Tombstone> = new Map();
  /** The last `clear`. It is kept permanently, because there is only one for each namespace. */
  cleared: Tombstone | undefined;
  /** The latest deletion from before the namespace was last freed. Older writes are rejected. */
  floor: Floor = { stamp: 0, rank: 0 };
  /** Tombstones by tag. Deleted prefixes are represented as tags too. */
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

/** Interns origin names as small numbers for entries to store. Unused numbers are recycled. */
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
