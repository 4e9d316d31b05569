import type { Clock } from '#base';

export interface BreakerOptions {
  readonly clock: Clock;
  readonly onOpen: (cause: Error) => void;
  readonly onClose: () => void;
}

/** Number of consecutive failures that open the breaker. */
const maxFailures = 5;
const initialPauseMs = 500;
const maxPauseMs = 10_000;

/**
 * A circuit breaker. After several consecutive failures, it rejects calls for a while. Then it allows a single trial
 * call. Each failed trial doubles the pause.
 *
 * (Nygard: Release It!, 2007, "Circuit Breaker")
 */
export class Breaker {
  readonly #options: BreakerOptions;
  #consecutiveFailures = 0;
  /** The current pause between trials, or 0 while the breaker is closed. */
  #pauseMs = 0;
  #openUntilMs = 0;
  #isTrialInFlight = false;

  constructor(options: BreakerOptions) {
    this.#options = options;
  }

  get isOpen(): boolean {
    return this.#pauseMs > 0;
  }

  get consecutiveFailures(): number {
    return this.#consecutiveFailures;
  }

  /** Time until the next call is allowed, in milliseconds. 0 if it is allowed now. */
  get waitMs(): number {
    return this.isOpen ? Math.max(0, this.#openUntilMs - this.#options.clock.monotonicMs()) : 0;
  }

  /**
   * Admits a normal call or starts the single trial call. Returns undefined if the call is rejected. The caller must
   * report the end of a trial with `recordSuccess` or `recordFailure`.
   */
  tryAdmit(): 'call' | 'trial' | undefined {
    if (!this.isOpen) return 'call';
    if (this.#isTrialInFlight || this.waitMs > 0) return undefined;
    this.#isTrialInFlight = true;
    return 'trial';
  }

  recordSuccess(): void {
    this.#consecutiveFailures = 0;
    this.#isTrialInFlight = false;
    if (!this.isOpen) return;
    this.#pauseMs = 0;
    this.#options.onClose();
  }

  /**
   * Records a failed call. `admission` is the result of `tryAdmit` for this call. `count` is the number of failures
   * that it stands for.
   */
  recordFailure(cause: Error, admission: 'call' | 'trial', count = 1): void {
    // A lost connection fails all pending calls. Ignore those failures once the breaker is open.
    if (admission === 'call' && this.isOpen) return;
    this.#isTrialInFlight = false;
    this.#consecutiveFailures += count;
    if (!this.isOpen && this.#consecutiveFailures < maxFailures) return;
    const wasOpen = this.isOpen;
    this.#pauseMs = wasOpen ? Math.min(maxPauseMs, this.#pauseMs * 2) : initialPauseMs;
    this.#openUntilMs = this.#options.clock.monotonicMs() + this.#pauseMs;
    if (!wasOpen) this.#options.onOpen(cause);
  }
}
