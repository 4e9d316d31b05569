/**
 * Local health and suspicions (Dadgar, Phillips, Currey: Lifeguard: Local Health Awareness for More Accurate Failure
 * Detection, 2018). A member that misses acks or nacks, or runs late, may have a problem itself, so it probes more
 * slowly. A suspicion starts with a long timeout, which each independent confirmation shortens.
 */

/** Local health: 0 is healthy, `maxMultiplier - 1` is the worst value (Lifeguard §IV-A). */
export class Awareness {
  readonly #maxMultiplier: number;
  #score = 0;

  constructor(maxMultiplier: number) {
    this.#maxMultiplier = maxMultiplier;
  }

  get score(): number {
    return this.#score;
  }

  /** Adds `delta`, and keeps the result between 0 and the maximum. */
  apply(delta: number): void {
    this.#score = Math.max(0, Math.min(this.#maxMultiplier - 1, this.#score + delta));
  }

  /** Multiplies a duration according to the local health. */
  scale(durationMs: number): number {
    return durationMs * (this.#score + 1);
  }
}

/**
 * Duration of a suspicion. It starts at `maxMs`, and decreases logarithmically to `minMs` with `expected` independent
 * confirmations (Lifeguard §IV-B):
 *
 *     max(min, max - (max - min) · ln(confirmations + 1) / ln(expected + 1))
 */
export function suspicionTimeoutMs(confirmations: number, expected: number, minMs: number, maxMs: number): number {
  if (expected < 1) return minMs;
  const fraction = Math.log(confirmations + 1) / Math.log(expected + 1);
  return Math.max(minMs, Math.floor(maxMs - (maxMs - minMs) * fraction));
}

/**
 * Minimum duration of a suspicion: `mult · max(1, log10 n) · interval`. The logarithm is truncated to three decimals.
 */
export function minSuspicionMs(suspicionMult: number, nodeCount: number, intervalMs: number): number {
  const scale = Math.max(1, Math.log10(Math.max(1, nodeCount)));
  return (suspicionMult * Math.floor(scale * 1000) * intervalMs) / 1000;
}

/** Number of confirmations that reduce a suspicion to its minimum. 0 if the pool is too small to provide them. */
export function expectedConfirmations(suspicionMult: number, nodeCount: number): number {
  // The formula is memberlist's. Two members cannot confirm a suspicion: the suspect and the first accuser.
  const confirmationCount = suspicionMult - 2;
  return nodeCount - 2 < confirmationCount ? 0 : confirmationCount;
}

/** An active suspicion: its accusers and its deadline. */
export class Suspicion {
  /** The first accuser and the members that confirmed. With so few, a list is faster than a set. */
  readonly #accusers: string[];
  readonly #expectedConfirmations: number;
  readonly #minMs: number;
  readonly #maxMs: number;
  #startedAtMs: number;
  /** When the suspect first responded to a ping, or when `restart` last returned true. */
  #respondingSinceMs: number | undefined;

  constructor(accuser: string, startedAtMs: number, expected: number, minMs: number, maxMs: number) {
    this.#accusers = [accuser];
    this.#startedAtMs = startedAtMs;
    this.#expectedConfirmations = expected;
    this.#minMs = minMs;
    this.#maxMs = maxMs;
  }

  /** Number of confirmations by members other than the first accuser. */
  get confirmations(): number {
    return this.#accusers.length - 1;
  }

  /** When the suspected member will be declared dead, with the current confirmations. */
  get deadlineMs(): number {
    return (
      this.#startedAtMs + suspicionTimeoutMs(this.confirmations, this.#expectedConfirmations, this.#minMs, this.#maxMs)
    );
  }

  /** Adds an accuser. Returns false if it is already known or if there are enough confirmations. */
  confirm(accuser: string): boolean {
    if (this.confirmations >= this.#expectedConfirmations || this.#accusers.includes(accuser)) return false;
    this.#accusers.push(accuser);
    return true;
  }

  /** Whether a refutation should have arrived by now, so that it is worth asking the suspected member directly. */
  isOverdue(nowMs: number): boolean {
    return nowMs - this.#startedAtMs >= this.#minMs / 2;
  }

  /**
   * Restarts the timeout because the suspect has responded. Returns true if it has been responding for at least
   * `minRespondingMs` and no refutation has arrived. In that case, the caller must fetch the refutation.
   */
  restart(nowMs: number, minRespondingMs: number): boolean {
    this.#startedAtMs = nowMs;
    this.#respondingSinceMs ??= nowMs;
    if (nowMs - this.#respondingSinceMs < minRespondingMs) return false;
    this.#respondingSinceMs = nowMs;
    return true;
  }

  /** Extends the suspicion by the length of a process pause, during which no refutation could be received. */
  postpone(durationMs: number): void {
    this.#startedAtMs += durationMs;
  }
}
