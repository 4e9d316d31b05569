import type { Replicator } from '../core/replication/replicator.ts';

/** A moment in the life of one cache, from `mark()`. It holds no resources, and needs no cleanup. */
export class Mark {
  readonly #origin: string;
  /** @internal */
  readonly stamp: number;
  /** @internal */
  readonly atMs: number;
  /** @internal The number of updates so far, for `vouch`. */
  readonly updates: number;
  /** @internal The `sequence` of the last deletion that the node had learned of. */
  readonly sequence: number;

  /** @internal */
  constructor(replicator: Replicator, sequence: number) {
    this.#origin = replicator.origin;
    this.stamp = replicator.stamp();
    this.atMs = replicator.monotonicMs;
    this.updates = replicator.updates;
    this.sequence = sequence;
  }

  /** @internal */
  isFrom(replicator: Replicator): boolean {
    return this.#origin === replicator.origin;
  }
}
