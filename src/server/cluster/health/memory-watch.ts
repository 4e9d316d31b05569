import type { Clock } from '#base';

export interface MemoryUsage {
  /** The bytes that the eviction policy never frees. */
  readonly keptBytes: number;
  readonly maxBytes: number;
  /** The number of log entries so far in which a write did not fit. */
  readonly refusals: number;
}

/** After a rejected write, the cache counts as full for as long as it uses this share of its limit. */
const fullShare = 0.95;
/** Large values are rejected earlier. Above this share, the cache counts as full for `recentMs` after a rejection. */
const nearlyFullShare = 0.5;
const recentMs = 60_000;

/** Detects a cache that rejects writes, because it is full of keys that it may not evict. */
export class MemoryWatch {
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  #refusals = 0;
  /** The time of the last rejection. Undefined once there is space again. */
  #refusedAtMs: number | undefined;

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock;
  }

  /** Records the usage, and returns whether the cache is full. Call this periodically on every node. */
  checkFull({ keptBytes, maxBytes, refusals }: MemoryUsage): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (refusals > this.#refusals) this.#refusedAtMs = nowMs;
    this.#refusals = refusals;
    if (this.#refusedAtMs === undefined) return false;
    const share = nowMs - this.#refusedAtMs < recentMs ? nearlyFullShare : fullShare;
    if (keptBytes < share * maxBytes) this.#refusedAtMs = undefined;
    return this.#refusedAtMs !== undefined;
  }
}
