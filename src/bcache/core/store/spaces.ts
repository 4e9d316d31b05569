// A node keeps a namespace while it has values or deletions, or while the application has it open.
//
// For example, an application on node A creates one namespace per tenant. Node B receives those namespaces through
// replication, and frees each of them when its last value expires.

import { ArgumentError, assert, show } from '#base';
import { freedNamespaceHash, type HashedTombstones } from '../deletions/hashed-tombstones.ts';
import type { KeyIndex } from '../memory/key-index.ts';
import { Space, type SpaceCounters } from '../memory/space.ts';
import { higherFloor } from '../record/counter.ts';
import { rankOf } from '../record/version.ts';

/** Each entry stores its namespace's ID in 12 bits. */
const maxSpaceIds = 4096;

/**
 * A node's namespaces. Each non-empty namespace is assigned an ID, which its entries use to refer to it. An empty
 * namespace is freed once the application is no longer using it.
 */
export class Spaces {
  readonly #byName = new Map<string, Space>();
  readonly #byId: (Space | undefined)[] = [];
  readonly #freeIds: number[] = [];
  /** A placeholder for `Namespace` objects that the application has closed. */
  readonly none: Space;
  readonly #hashedTombstones: HashedTombstones;
  readonly #createIndex: () => KeyIndex;
  /** The statistics of the namespaces that were freed. */
  readonly #freedCounters: SpaceCounters = { hits: 0, misses: 0, evictions: 0, expirations: 0 };

  constructor(hashedTombstones: HashedTombstones, createIndex: () => KeyIndex) {
    this.#hashedTombstones = hashedTombstones;
    this.#createIndex = createIndex;
    this.none = new Space('', createIndex());
    this.none.isFreed = true;
  }

  /** Iterates over all namespaces. They may be freed during iteration. */
  all(): IterableIterator<Space> {
    return this.#byName.values();
  }

  /** Returns the namespace with this name, creating it if necessary. */
  get(name: string): Space {
    let space = this.#byName.get(name);
    if (space === undefined) {
      space = new Space(name, this.#createIndex());
      space.floor = this.#hashedTombstones.versionOf(freedNamespaceHash(name));
      this.#byName.set(name, space);
    }
    return space;
  }

  /** Returns the namespace that currently has this ID. */
  numbered(id: number): Space {
    return this.#byId[id]!;
  }

  /** Whether a namespace has an ID or can get one, which it needs to hold values. */
  canHoldValues(space: Space): boolean {
    return space.id >= 0 || this.#freeIds.length > 0 || this.#byId.length < maxSpaceIds;
  }

  /** Returns the non-empty namespace with the fewest keys that the application does not have open, the oldest first. */
  smallestUnopened(): Space | undefined {
    let smallest: Space | undefined;
    for (const space of this.all()) {
      if (space.isOpen || space.id < 0) continue;
      if (space.index.size === 1) return space;
      if (space.index.size < (smallest?.index.size ?? Infinity)) smallest = space;
    }
    return smallest;
  }

  /** Assigns an ID to a namespace before its first value is stored. The caller has checked `canHoldValues`. */
  number(space: Space): void {
    if (space.id >= 0) return;
    assert(this.canHoldValues(space), 'a namespace ID must be free');
    space.id = this.#freeIds.pop() ?? this.#byId.length;
    this.#byId[space.id] = space;
  }

  /** Recycles a namespace's ID after its last value is removed. */
  emptied(space: Space): void {
    this.#byId[space.id] = undefined;
    this.#freeIds.push(space.id);
    space.id = -1;
  }

  /**
   * Frees a namespace if nothing is left of it but deletions from before the monotonic time `cutoffAtMs`. The latest of
   * them is kept as a hashed tombstone. If the namespace is created again, that version becomes its floor, below which
   * writes are rejected.
   */
  freeIfIdle(space: Space, cutoffAtMs: number): void {
    const { cleared, tombstones, invalidated, prefixes } = space;
    if (space.isOpen || space.id >= 0 || tombstones.size > 0 || invalidated.size > 0) return;
    if (cleared !== undefined && cleared.atMs > cutoffAtMs) return;
    let { floor } = space;
    if (cleared !== undefined) floor = higherFloor(floor, { stamp: cleared.stamp, rank: rankOf(cleared.origin) });
    for (const { stamp, origin } of prefixes.retired.values())
      floor = higherFloor(floor, { stamp, rank: rankOf(origin) });
    // This also rejects all writes older than the latest prefix deletion, even for other prefixes. Only very late
    // writes are affected.
    if (floor.stamp > 0) this.#hashedTombstones.addGroup(freedNamespaceHash(space.name), floor.stamp, floor.rank);
    this.#remove(space);
  }

  #remove(space: Space): void {
    for (const name of counterNames) this.#freedCounters[name] += space[name];
    space.isFreed = true;
    this.#byName.delete(space.name);
  }

  /** Frees all namespaces, even if they still hold data. */
  release(): void {
    for (const space of this.all()) {
      space.index.release();
      space.tagged.clear();
      space.bytes = 0;
      space.id = -1;
      space.budget = undefined;
      space.tombstones.clear();
      space.invalidated.clear();
      this.#remove(space);
    }
    this.#byId.length = 0;
    this.#freeIds.length = 0;
  }

  /**
   * Updates each namespace's floor, the version below which writes are rejected, after hashed tombstones have arrived
   * from a peer.
   */
  raiseFloors(): void {
    for (const space of this.all())
      space.floor = higherFloor(space.floor, this.#hashedTombstones.versionOf(freedNamespaceHash(space.name)));
  }

  /** Returns the statistics since startup, summed over all namespaces. */
  counters(): SpaceCounters {
    const sum = { ...this.#freedCounters };
    for (const space of this.all()) for (const name of counterNames) sum[name] += space[name];
    return sum;
  }
}

export function spaceLimitError(name: string): ArgumentError {
  return new ArgumentError(
    `cannot store a value in namespace ${show(name)}: reached the limit of ${maxSpaceIds} non-empty namespaces; close or clear unused namespaces`,
  );
}

const counterNames = ['hits', 'misses', 'evictions', 'expirations'] as const;
