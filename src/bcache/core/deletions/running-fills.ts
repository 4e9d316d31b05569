// A fill loads a missing value by calling the application's `getOrSet` callback, the filler. The value's stamp, the
// cluster time that orders writes, is the time at which the filler started, so the value is already old when it is
// stored. To accept it safely, the node tracks removals of the key during the fill.
//
// Example: a fills k for ten seconds, while a million other keys are evicted. The table of hashed tombstones has long
// forgotten the first of them. But none of them was k, so a keeps the result.

interface KeyWatch {
  /** The start stamps of the key's running fills, in ascending order. */
  readonly starts: number[];
  /** The highest stamp of any version of the key removed since tracking began. */
  removedStamp: number;
  /** The start stamp of the last fill that was running when a peer's deletion of the key arrived, or 0. */
  outdatedStart: number;
}

/** The keys that this node is filling or has locked for an update, indexed by tombstone hash. */
export class RunningFills {
  readonly #watches = new Map<number, KeyWatch>();

  /**
   * Starts watching a key. `stamp` must be higher than any stamp that this node has seen. Call the returned function
   * once, when the fill ends.
   */
  begin(hash: number, stamp: number): () => void {
    const earlierWatch = this.#watches.get(hash);
    earlierWatch?.starts.push(stamp);
    const watch = earlierWatch ?? { starts: [stamp], removedStamp: 0, outdatedStart: 0 };
    this.#watches.set(hash, watch);
    return () => {
      if (watch.starts.length === 1) this.#watches.delete(hash);
      else watch.starts.splice(watch.starts.indexOf(stamp), 1);
    };
  }

  /** Records that a version of a key was removed. */
  removed(hash: number, stamp: number): void {
    const watch = this.#watches.size === 0 ? undefined : this.#watches.get(hash);
    if (watch !== undefined) watch.removedStamp = Math.max(watch.removedStamp, stamp);
  }

  /** Records that a peer's deletion of a key has arrived, whatever its stamp. */
  deleted(hash: number): void {
    const watch = this.#watches.get(hash);
    if (watch !== undefined) watch.outdatedStart = watch.starts.at(-1)!;
  }

  /** Returns a function that tells whether a peer's deletion has arrived during the fill that began at `stamp`. */
  deletionCheck(hash: number, stamp: number): () => boolean {
    const watch = this.#watches.get(hash)!;
    return () => watch.outdatedStart >= stamp;
  }

  /** Whether the key has been watched since `stamp`, and no version with that or a later stamp was removed. */
  isUnchangedSince(hash: number, stamp: number): boolean {
    const watch = this.#watches.get(hash);
    return watch !== undefined && watch.starts[0]! <= stamp && watch.removedStamp < stamp;
  }

  /** The start of the oldest fill, or Infinity. */
  oldestStart(): number {
    let oldest = Number.POSITIVE_INFINITY;
    for (const { starts } of this.#watches.values()) oldest = Math.min(oldest, starts[0]!);
    return oldest;
  }
}
