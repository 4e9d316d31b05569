import type { Clock } from '#base';
import type { RequestMetrics } from './metrics-requests.ts';

/** Counters since the start of the process. */
export interface RequestTotals {
  readonly reads: number;
  readonly writes: number;
  readonly hits: number;
  readonly misses: number;
  /** Total duration of all reads and writes, in seconds. */
  readonly seconds: number;
}

/** A snapshot of the counters, and the monotonic time at which it was taken. */
export interface RequestSample extends RequestTotals {
  readonly monotonicMs: number;
}

/** Sums the reads and writes of all protocols. Other requests, such as PING, are left out. */
export function requestTotals(metrics: RequestMetrics): RequestTotals {
  let reads = 0;
  let writes = 0;
  let seconds = 0;
  for (const series of metrics.series) {
    const effect = metrics.effectOf(series);
    if (effect === undefined) continue;
    if (effect === 'read') reads += series.count;
    else writes += series.count;
    seconds += series.sumSeconds;
  }
  return { reads, writes, hits: metrics.hits, misses: metrics.misses, seconds };
}

const sampleIntervalMs = 5_000;
const retentionMs = 3_600_000;

/** Keeps the last hour's counters for the web UI's charts. Its timer also expires the slow log. */
export class RequestHistory {
  readonly #metrics: RequestMetrics;
  readonly #clock: Clock;
  #stopTimer: (() => void) | undefined;
  readonly #samples: RequestSample[] = [];

  constructor(metrics: RequestMetrics, clock: Clock) {
    this.#metrics = metrics;
    this.#clock = clock;
  }

  start(): void {
    this.#stopTimer ??= this.#clock.every(sampleIntervalMs, () => {
      this.#takeSample();
      this.#metrics.slow.expire();
      this.#metrics.usage.collect();
    });
    this.#takeSample();
  }

  /** Oldest first. */
  get samples(): readonly RequestSample[] {
    return this.#samples;
  }

  close(): void {
    this.#stopTimer?.();
  }

  #takeSample(): void {
    const monotonicMs = this.#clock.monotonicMs();
    this.#samples.push({ monotonicMs, ...requestTotals(this.#metrics) });
    if (monotonicMs - this.#samples[0]!.monotonicMs > retentionMs) this.#samples.shift();
  }
}
