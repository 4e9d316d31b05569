const minuteMs = 60_000;
/** Recent samples are a second apart. Older ones are thinned to the interval of the node's own samples. */
const recentMs = 5 * minuteMs;
const sampleMs = 5_000;
const retentionMs = 60 * minuteMs;
/** After a longer pause, the samples of the node fill the gap. */
const gapMs = 2 * sampleMs;

/** The rates between two readings of the node's counters. */
function ratesBetween(before, after, atMs) {
  const seconds = (after.monotonicMs - before.monotonicMs) / 1_000;
  const reads = after.reads - before.reads;
  const writes = after.writes - before.writes;
  const hits = after.hits - before.hits;
  return {
    atMs,
    values: [reads / seconds, writes / seconds],
    hits,
    reads: hits + after.misses - before.misses,
    done: reads + writes,
    seconds: after.seconds - before.seconds,
  };
}

/** The rates of one node during the last hour, oldest first. Times use the page's clock. */
export class History {
  points = [];
  #last;

  /** Whether the samples of the node are needed before the next `add`. */
  needsSamples({ id, monotonicMs }) {
    const pausedMs = monotonicMs - (this.#last?.monotonicMs ?? 0);
    // The clock of a node that has restarted begins at 0.
    return !this.#last || this.#last.id !== id || pausedMs < 0 || pausedMs > gapMs;
  }

  /** Replaces all points since the first sample of the node. The second argument is the reading received at `atMs`. */
  load(samples, { id, monotonicMs }, atMs) {
    const timeOf = (sample) => atMs - (monotonicMs - sample.monotonicMs);
    this.points = samples.length === 0 ? [] : this.points.filter((point) => point.atMs < timeOf(samples[0]));
    this.#last = undefined;
    for (const sample of samples) {
      if (this.#last) this.points.push(ratesBetween(this.#last, sample, timeOf(sample)));
      this.#last = { ...sample, id };
    }
  }

  /** Adds a reading of the counters. They reset to 0 when the node restarts. */
  add(now, atMs) {
    const last = this.#last;
    if (last && last.id === now.id && now.monotonicMs > last.monotonicMs)
      this.points.push(ratesBetween(last, now, atMs));
    this.#last = now;
    this.points = this.points.filter((point, at, all) => {
      const ageMs = atMs - point.atMs;
      if (ageMs <= recentMs) return true;
      return (
        ageMs <= retentionMs &&
        (at === 0 || Math.floor(point.atMs / sampleMs) !== Math.floor(all[at - 1].atMs / sampleMs))
      );
    });
  }

  /** The sum of a field over the last minute. */
  sum(name, atMs) {
    return this.points.reduce((total, point) => total + (atMs - point.atMs <= minuteMs ? point[name] : 0), 0);
  }
}
