import type { IndexPool } from '../memory/index-pool.ts';
import { ExpiryTimes } from './expiry-times.ts';

const FAN_SHIFT = 5;
const FAN_OUT = 1 << FAN_SHIFT;
const CHUNK_SHIFT = 8;
const CHUNK_NODES = 1 << CHUNK_SHIFT;
/** A node holds a 64-bit time and a 32-bit ID. */
const NODE_BYTES = 12;
const NEVER: number = Number.POSITIVE_INFINITY;

/** One level of the tree. Each node holds the earliest-expiring entry among its 32 children, and its expiry time. */
class Level {
  readonly times: Float64Array[] = [];
  readonly winners: Uint32Array[] = [];

  growTo(node: number): void {
    while (this.times.length <= node >>> CHUNK_SHIFT) {
      this.times.push(new Float64Array(CHUNK_NODES).fill(NEVER));
      this.winners.push(new Uint32Array(CHUNK_NODES));
    }
  }
}

/**
 * Finds the entry that expires next: a tournament tree (Knuth, TAOCP 3, §5.4.1) over the ids, with 32 children per
 * node. Each node contains the winner of its children, so the root contains the entry that expires next.
 *
 * ```
 * level 2   one node: the winner of all, by time, then by `isBefore`
 * level 1   a node for each 1,024 ids
 * level 0   a node for each 32 ids
 * times     4 bytes per id (`ExpiryTimes`)
 * ```
 *
 * The order is total, so it does not depend on the ids or on earlier operations. An entry needs 4.4 bytes.
 *
 * A change that does not affect the winner of its 32 ids ends at level 0 after one comparison. This is the usual case,
 * for example if all entries have the same TTL. In the worst case, a change needs 32 comparisons on each level, with 7
 * levels for 2^32 ids.
 *
 * Rejected (docs/design/store.md#expiry): a hierarchical timer wheel and a heap.
 */
export class ExpiryTree {
  readonly #times: ExpiryTimes;
  readonly #isBefore: (a: number, b: number) => boolean;
  /** Invariant: the last level has one node in use, number 0. */
  readonly #levels: Level[] = [new Level()];
  #size = 0;
  /** The root covers the ids below this one. */
  #capacity = 0;

  /** `isBefore` orders two entries with the same time. The order must be total. */
  constructor(pool: IndexPool, isBefore: (a: number, b: number) => boolean) {
    this.#times = new ExpiryTimes(pool);
    this.#isBefore = isBefore;
    this.#levels[0]!.growTo(0);
  }

  /** The number of entries with an expiry time. */
  get size(): number {
    return this.#size;
  }

  get allocatedBytes(): number {
    const chunks = this.#levels.reduce((sum, level) => sum + level.times.length, 0);
    return this.#times.allocatedBytes + chunks * CHUNK_NODES * NODE_BYTES;
  }

  /** The ID of the entry that expires next, or 0 if no entry expires. No entry has the ID 0. */
  get first(): number {
    return this.#levels.at(-1)!.winners[0]![0]!;
  }

  /** The earliest expiry time, or Infinity. */
  get firstMs(): number {
    return this.#levels.at(-1)!.times[0]![0]!;
  }

  /** The expiry time of an entry, or Infinity. */
  timeMs(id: number): number {
    return this.#times.read(id);
  }

  /**
   * Sets the expiry time of an entry. Infinity removes it. Must also be called when the data that `isBefore` compares
   * has changed.
   */
  set(id: number, timeMs: number): void {
    const oldTimeMs = this.#times.write(id, timeMs);
    if (oldTimeMs === NEVER && timeMs === NEVER) return;
    this.#size += Number(oldTimeMs === NEVER) - Number(timeMs === NEVER);
    if (id >= this.#capacity) this.#growTo(id);
    this.#updateAncestors(id, oldTimeMs, timeMs);
  }

  /** Captures the current expiry times for a snapshot. Returns a function that looks them up by ID. */
  view(): (id: number) => number {
    return this.#times.view();
  }

  /** Adds nodes and levels for all ids up to this one. Nodes are allocated in chunks. */
  #growTo(id: number): void {
    // Round up to the last ID that the same chunk of level 0 covers.
    const last = (id | (FAN_OUT * CHUNK_NODES - 1)) >>> 0;
    let node = last >>> FAN_SHIFT;
    for (let height = 0; ; height++, node >>>= FAN_SHIFT) {
      if (height === this.#levels.length) {
        // Add a new root, which starts with the old root's winner.
        const level = new Level();
        level.growTo(0);
        level.winners[0]![0] = this.first;
        level.times[0]![0] = this.firstMs;
        this.#levels.push(level);
      }
      this.#levels[height]!.growTo(node);
      if (node === 0 && height === this.#levels.length - 1) break;
    }
    this.#capacity = last + 1;
  }

  /** Updates the nodes above an id whose time has changed, up to the first one that stays the same. */
  #updateAncestors(id: number, oldTimeMs: number, timeMs: number): void {
    let node = id >>> FAN_SHIFT;
    // The challenger is the winner of the changed subtree, or 0 if it has none. It competes at each level in turn.
    let challenger = timeMs === NEVER ? 0 : id;
    let challengerMs = timeMs;
    for (let height = 0; height < this.#levels.length; height++, node >>>= FAN_SHIFT) {
      const level = this.#levels[height]!;
      const times = level.times[node >>> CHUNK_SHIFT]!;
      const at = node & (CHUNK_NODES - 1);
      const winnerMs = times[at]!;
      // This node is unaffected if both the old and new times are later than its winner's.
      if (oldTimeMs > winnerMs && challengerMs > winnerMs) return;
      const winners = level.winners[node >>> CHUNK_SHIFT]!;
      const winner = winners[at]!;
      const hasBecomeEarlier = challenger === id && challengerMs < winnerMs;
      // If the changed entry was the winner and has not become earlier, any child may win, so compare them all.
      if (winner === id && !hasBecomeEarlier) {
        challenger = height === 0 ? this.#winnerOfIds(node) : this.#winnerOfNodes(this.#levels[height - 1]!, node);
        challengerMs = challenger === 0 ? NEVER : this.#times.read(challenger);
      } else if (winner !== id && winner !== 0 && !this.#goesFirst(challenger, challengerMs, winner, winnerMs)) {
        // Another entry remains the winner, so the higher levels do not change.
        return;
      }
      winners[at] = challenger;
      times[at] = challengerMs;
    }
  }

  /** Returns the earliest-expiring ID under a level 0 node, or 0 if there is none. */
  #winnerOfIds(node: number): number {
    let best = 0;
    let bestMs = NEVER;
    const end = (node + 1) * FAN_OUT;
    for (let id = node * FAN_OUT; id < end; id++) {
      const timeMs = this.#times.read(id);
      if (timeMs > bestMs || timeMs === NEVER || !this.#goesFirst(id, timeMs, best, bestMs)) continue;
      best = id;
      bestMs = timeMs;
    }
    return best;
  }

  /** Returns the earliest-expiring ID under a higher-level node, or 0 if there is none. */
  #winnerOfNodes(below: Level, node: number): number {
    const from = (node * FAN_OUT) & (CHUNK_NODES - 1);
    const times = below.times[(node * FAN_OUT) >>> CHUNK_SHIFT]!;
    const winners = below.winners[(node * FAN_OUT) >>> CHUNK_SHIFT]!;
    let best = 0;
    let bestMs = NEVER;
    for (let at = from; at < from + FAN_OUT; at++) {
      const timeMs = times[at]!;
      if (timeMs > bestMs || timeMs === NEVER || !this.#goesFirst(winners[at]!, timeMs, best, bestMs)) continue;
      best = winners[at]!;
      bestMs = timeMs;
    }
    return best;
  }

  /** Whether entry `a` expires before entry `b`, given their times. `#isBefore` breaks ties. */
  #goesFirst(a: number, aMs: number, b: number, bMs: number): boolean {
    return aMs < bMs || (aMs === bMs && a !== b && this.#isBefore(a, b));
  }
}
