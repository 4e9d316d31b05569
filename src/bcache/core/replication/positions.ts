// A position records how many consecutive updates from one origin a node has seen. Example: b has received updates 1, 2
// and 4 from a. Its position for a is 2, and it remembers 4 as early. When 3 arrives, the position becomes 4.

/** How many updates of one origin this node has seen. An origin is one incarnation of a node: `node/incarnation`. */
export interface Position {
  readonly origin: string;
  /** The node that the origin is an incarnation of. */
  readonly node: string;
  /** Every update up to this sequence number has been seen. */
  seen: number;
  /** The dot (issue time) of update `seen`. All of the origin's records up to this dot have been seen. */
  dot: number;
  /**
   * Updates received after a gap, mapped to their dots. The size is bounded, and updates that do not fit are fetched
   * again.
   */
  readonly early: Map<number, number>;
  /** The highest sequence number known to exist. */
  latest: number;
  /** Whether a record came outside the sequence, before its update. Other nodes may not have it. */
  hasOutOfSequence: boolean;
  /** Monotonic time at which the origin departed, or -1 while it is live. */
  goneAtMs: number;
  /** Monotonic time until which a request for missing updates is in flight. */
  pullUntilMs: number;
  /** The last sequence number requested, and the number of reply bytes received so far. */
  pulledTo: number;
  pulledBytes: number;
}

/** The final position of a departed origin. */
export interface FinalPosition {
  readonly seen: number;
  readonly dot: number;
}

/** Maximum size of `Position.early`. */
const maxEarly = 65_536;
/** A placeholder for all origins that do not fit in `#outOfSequenceDots`. No node has seen any update from it. */
const otherOrigins = '/';

/** The node that an origin is an incarnation of. */
export function nodeOf(origin: string): string {
  return origin.slice(0, origin.lastIndexOf('/'));
}

type NamedPosition = FinalPosition & { readonly origin: string };

/** Whether a node with these positions has seen all updates that `requiredPositions` covers. */
export function coversPositions(
  positions: readonly NamedPosition[],
  requiredPositions: readonly NamedPosition[],
): boolean {
  const dots = new Map(positions.map(({ origin, dot }) => [origin, dot]));
  return requiredPositions.every(({ origin, seen, dot }) => seen === 0 || (dots.get(origin) ?? 0) >= dot);
}

/**
 * The positions of all origins. A departed origin is eventually removed from the table, but its final position is kept
 * in a bounded list, because peers may have seen more or fewer of its updates.
 */
export class Positions {
  readonly #table = new Map<string, Position>();
  readonly #finalPositions = new Map<string, FinalPosition>();
  readonly #outOfSequenceDots = new Map<string, number>();
  /** The size limit for each of `#finalPositions` and `#outOfSequenceDots`. */
  readonly #maxOrigins: number;
  /** The highest dot among the final positions dropped from `#finalPositions`. */
  #droppedDot = 0;

  constructor(maxOrigins = 1024) {
    this.#maxOrigins = maxOrigins;
  }

  all(): IterableIterator<Position> {
    return this.#table.values();
  }

  get size(): number {
    return this.#table.size;
  }

  /** Returns the final positions that are still remembered for departed origins. */
  last(): IterableIterator<[origin: string, last: FinalPosition]> {
    return this.#finalPositions.entries();
  }

  /** The number of updates of an origin that this node has seen. */
  seen(origin: string): number {
    return this.#find(origin)?.seen ?? 0;
  }

  /** The dot up to which this node has seen all records of an origin. */
  dot(origin: string): number {
    return this.#find(origin)?.dot ?? 0;
  }

  /** Whether this node has seen the record that `origin` issued at `dot`. */
  hasSeen(origin: string, dot: number): boolean {
    return dot <= this.dot(origin);
  }

  /** Whether this node has missed updates from a departed origin, given a peer's final position for it. */
  hasMissed({ origin, seen, dot }: NamedPosition): boolean {
    // An origin this old may have been dropped from `#finalPositions`, and would then only appear to be unseen.
    return seen > this.seen(origin) && dot > this.#droppedDot;
  }

  /** Returns an origin's position. Creates it if necessary, resuming from its final position if it had departed. */
  get(origin: string): Position {
    let position = this.#table.get(origin);
    if (position === undefined) {
      const { seen, dot } = this.#finalPositions.get(origin) ?? { seen: 0, dot: 0 };
      this.#finalPositions.delete(origin);
      position = {
        origin,
        node: nodeOf(origin),
        seen,
        dot,
        early: new Map(),
        latest: seen,
        hasOutOfSequence: false,
        goneAtMs: -1,
        pullUntilMs: 0,
        pulledTo: 0,
        pulledBytes: 0,
      };
      this.#table.set(origin, position);
    }
    return position;
  }

  /**
   * Like `noteAhead`, but also flags the origin, so that the record is forwarded to the other nodes if the origin
   * departs. An unknown origin is not flagged, because all nodes already have its records.
   */
  receivedOutOfSequence(origin: string, dot: number): void {
    this.noteAhead(origin, dot);
    if (this.#find(origin) !== undefined && !this.hasSeen(origin, dot)) this.get(origin).hasOutOfSequence = true;
  }

  /**
   * Notes that a record was merged ahead of its origin's position. This happens if the record arrives outside the
   * sequence of updates: in a full state, in the reply to a lease request, or from the second tier.
   */
  noteAhead(origin: string, dot: number): void {
    if (this.hasSeen(origin, dot)) return;
    const fits = this.#outOfSequenceDots.size < this.#maxOrigins || this.#outOfSequenceDots.has(origin);
    const name = fits ? origin : otherOrigins;
    if (dot > (this.#outOfSequenceDots.get(name) ?? 0)) this.#outOfSequenceDots.set(name, dot);
  }

  /**
   * Returns, for each origin, the highest dot of the merged records that its position does not count yet. Calls
   * `pruneAhead` first.
   */
  ahead(): ReadonlyMap<string, number> {
    this.pruneAhead();
    return this.#outOfSequenceDots;
  }

  /** Forgets the out-of-sequence records that the positions have since caught up with. */
  pruneAhead(): void {
    for (const [origin, dot] of this.#outOfSequenceDots)
      if (this.hasSeen(origin, dot)) this.#outOfSequenceDots.delete(origin);
  }

  /** Marks one update as seen. Returns false if it was seen before, or if there is no room to remember it. */
  mark(position: Position, sequence: number, dot: number): boolean {
    if (sequence > position.latest) position.latest = sequence;
    if (sequence <= position.seen || position.early.has(sequence)) return false;
    if (sequence === position.seen + 1) {
      position.seen = sequence;
      position.dot = Math.max(position.dot, dot);
      this.#advanceThroughEarly(position);
      return true;
    }
    if (position.early.size >= maxEarly) return false;
    position.early.set(sequence, dot);
    return true;
  }

  /** Advances an origin's position to the value from a full state (a copy of all records of a peer). */
  raise(origin: string, seen: number, dot: number): void {
    const position = this.get(origin);
    position.latest = Math.max(position.latest, seen);
    if (seen <= position.seen) return;
    position.seen = seen;
    position.dot = Math.max(position.dot, dot);
    for (const sequence of position.early.keys()) if (sequence <= seen) position.early.delete(sequence);
    this.#advanceThroughEarly(position);
  }

  /** Like `raise`, for an origin that has departed: advances its final position. */
  raiseLast(origin: string, seen: number, dot: number): void {
    if (this.#table.has(origin)) this.raise(origin, seen, dot);
    else if (seen > this.seen(origin)) this.#storeFinalPosition(origin, { seen, dot });
  }

  /** Stops counting the updates after a gap as seen. */
  dropEarly({ origin, early }: Position): void {
    for (const dot of early.values()) this.noteAhead(origin, dot);
    early.clear();
  }

  /** Removes an origin and keeps its last position. */
  retire(position: Position): void {
    const { origin, seen, dot } = position;
    this.dropEarly(position);
    this.#table.delete(origin);
    this.#storeFinalPosition(origin, { seen, dot });
  }

  #find(origin: string): FinalPosition | undefined {
    return this.#table.get(origin) ?? this.#finalPositions.get(origin);
  }

  /**
   * Stores a departed origin's final position. If the list is full, drops the origin with the oldest write, so that all
   * nodes drop the same one.
   */
  #storeFinalPosition(origin: string, last: FinalPosition): void {
    this.#finalPositions.set(origin, last);
    if (this.#finalPositions.size <= this.#maxOrigins) return;
    let oldest = '';
    let lowestDot = Infinity;
    for (const [name, { dot }] of this.#finalPositions)
      if (dot < lowestDot) {
        oldest = name;
        lowestDot = dot;
      }
    this.#finalPositions.delete(oldest);
    this.#droppedDot = Math.max(this.#droppedDot, lowestDot);
  }

  /** Moves a position past the early updates that now follow it without a gap. */
  #advanceThroughEarly(position: Position): void {
    for (;;) {
      const dot = position.early.get(position.seen + 1);
      if (dot === undefined) return;
      position.early.delete(++position.seen);
      position.dot = Math.max(position.dot, dot);
    }
  }
}
