import { performance } from 'node:perf_hooks';
import type { Clock } from '../time/clock.ts';

/** How long a running request may take on average. The manual's client timeouts are three times as long. */
const targetMs = 500;
/** Requests on a healthy node take less time than this. */
const slowMs = 100;
/** The window is adjusted at most this often. */
const intervalMs = 250;
/** Below this utilization of the event loop, requests are slow for another reason, such as a disk or an election. */
const minUtilization = 0.25;
/** Fewer running requests on the whole node would make the batches inefficient. */
const minTotal = 64;
/**
 * A window grows by this factor if the node is idle or runs too few requests. It is small, because both can mislead: a follower
 * is idle while its leader is saturated, and few requests finish at the start of a spike.
 */
const cautiousGrowth = 1.1;
const minSize = 2;
/** A larger window is removed. */
const maxSize = 4_096;
/** A window without measurements for this long is removed. Local reads and an engine's commands are not measured. */
const maxAgeMs = 10_000;

/** Returns a function that reports the utilization of the event loop since its previous call, from 0 to 1. */
function utilizationMeter(): () => number {
  let previous = performance.eventLoopUtilization();
  return () => {
    const start = previous;
    previous = performance.eventLoopUtilization();
    return performance.eventLoopUtilization(previous, start).utilization;
  };
}

/**
 * Limits the running requests of each connection while a node is saturated (docs/design/protocols.md#overload).
 * Otherwise, all requests share the CPU until none finishes in time, and the clients' retries keep the node overloaded.
 *
 * On a saturated node, latency is proportional to the number of running requests (Little's law). The window therefore
 * scales the number that connections have used by the ratio of the target to the measured latency.
 */
export class RequestWindow {
  /** The number of requests that one connection may have running. */
  size: number = Number.POSITIVE_INFINITY;
  /** The mean latency of running requests in the last interval. */
  latencyMs = 0;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #utilization: () => number;
  #intervalStartMs: number;
  /** The number of requests that finished in this interval, and the sums of their latencies and `running` values. */
  #count = 0;
  #latencySumMs = 0;
  #runningSum = 0;

  constructor(clock: Pick<Clock, 'monotonicMs'>, utilization: () => number = utilizationMeter()) {
    this.#clock = clock;
    this.#utilization = utilization;
    this.#intervalStartMs = clock.monotonicMs();
  }

  /** Whether requests were slow in the last interval. */
  get isSlow(): boolean {
    return this.latencyMs >= slowMs;
  }

  /** Whether a connection that has `running` requests may start another. */
  allows(running: number): boolean {
    if (running < this.size) return true;
    if (this.#clock.monotonicMs() - this.#intervalStartMs < maxAgeMs) return false;
    this.size = Number.POSITIVE_INFINITY;
    return true;
  }

  /** Records that `count` requests have finished. `running` is the number that their connection had, including them. */
  record(startedAtMs: number, count: number, running: number): void {
    const nowMs = this.#clock.monotonicMs();
    this.#count += count;
    this.#latencySumMs += count * (nowMs - startedAtMs);
    this.#runningSum += count * running;
    if (nowMs - this.#intervalStartMs < intervalMs) return;
    this.latencyMs = this.#latencySumMs / this.#count;
    const elapsedMs = nowMs - this.#intervalStartMs;
    const meanRunning = this.#runningSum / this.#count;
    const meanTotal = this.#latencySumMs / elapsedMs;
    const isIdle = this.#utilization() < minUtilization;
    const usefulSize = isIdle ? Number.POSITIVE_INFINITY : (meanRunning * minTotal) / meanTotal;
    const lowestSize = Math.max(minSize, Math.min(usefulSize, cautiousGrowth * this.size));
    const size = Math.max(lowestSize, this.#sizeForTarget(meanRunning, elapsedMs));
    this.size = size > maxSize ? Number.POSITIVE_INFINITY : size;
    this.#intervalStartMs = nowMs;
    this.#count = 0;
    this.#latencySumMs = 0;
    this.#runningSum = 0;
  }

  #sizeForTarget(meanRunning: number, elapsedMs: number): number {
    const ratio = targetMs / this.latencyMs;
    const size = ratio * meanRunning;
    if (ratio < 1) return Math.min(size, this.size);
    // One connection may use all that the node has completed in the target time. A larger window is untested.
    const provenSize = Math.min(this.size, (targetMs * this.#count) / elapsedMs);
    // Grow gradually near the target, because a single interval can be fast by chance.
    return Math.min(Math.max(size, provenSize), this.size * Math.max(1.5, ratio / 4));
  }
}
