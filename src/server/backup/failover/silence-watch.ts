import type { BackupContext } from '../backup-context.ts';

/** While a poll is overdue, the interval between checks is split into this many consecutive timers. */
const timersPerInterval = 5;
const warnAfterMs = 10_000;

interface Context extends Pick<BackupContext, 'timing' | 'clock' | 'logger'> {
  readonly chain: { readonly pollCount: number; readonly archive: { readonly url: string } };
  readonly node: Pick<BackupContext['node'], 'leaderTerm'>;
  readonly tasks: Pick<BackupContext['tasks'], 'signal' | 'errors' | 'wake'>;
}

/**
 * Detects an object store that drops packets. Nothing else shows this promptly: requests fail only after long retries,
 * and an idle cluster has no backup lag.
 *
 * The leader regularly polls the object store for a handover request. Silence is the time without a successful poll.
 * A poll takes several event loop turns, and a long script can block each of them. To exclude that time, silence is
 * measured by adding up the nominal delays of short timers.
 */
export class SilenceWatch {
  /** How long this leader has run without a successful poll. */
  silentMs = 0;
  readonly #context: Context;
  readonly #isSealed: () => boolean;
  #lastPollCount = 0;
  #cancelTimer: (() => void) | undefined;

  /** `isSealed` returns whether the cluster has stopped accepting writes for a handover. */
  constructor(context: Context, isSealed: () => boolean) {
    this.#context = context;
    this.#isSealed = isSealed;
  }

  /** Whether the object store has been silent for so long that another member should take over as leader. */
  get isOutage(): boolean {
    return this.silentMs >= this.#context.timing.stepDownMs && this.#isSilent();
  }

  /** A warning about the unresponsive object store. Undefined until the silence has lasted for `warnAfterMs`. */
  get message(): string | undefined {
    if (this.silentMs < warnAfterMs) return undefined;
    return `${this.#context.chain.archive.url} has not responded for ${Math.floor(this.silentMs / 1_000)} s`;
  }

  start(): void {
    const { chain, tasks, timing } = this.#context;
    if (tasks.signal.aborted) return;
    this.#lastPollCount = chain.pollCount;
    this.#checkAfter(1, timing.pollMs);
    tasks.signal.addEventListener('abort', () => this.#cancelTimer?.());
  }

  /** Runs the next check after `timerCount` consecutive timers of `delayMs` each. */
  #checkAfter(timerCount: number, delayMs: number): void {
    const next = (): void => (timerCount > 1 ? this.#checkAfter(timerCount - 1, delayMs) : this.#check());
    this.#cancelTimer = this.#context.clock.after(delayMs, next);
  }

  #check(): void {
    const { chain, tasks, timing, logger } = this.#context;
    const hadMessage = this.message !== undefined;
    this.silentMs = this.#isSilent() ? this.silentMs + timing.pollMs : 0;
    this.#lastPollCount = chain.pollCount;
    const timerCount = this.silentMs > 0 ? timersPerInterval : 1;
    this.#checkAfter(timerCount, timing.pollMs / timerCount);
    if (this.isOutage) tasks.wake('access');
    if (this.message && !hadMessage && tasks.errors.size === 0)
      logger.warn({}, `the backup fails: ${this.message}; check the network and the object store`);
  }

  /** Whether an expected poll is missing. None is expected on a follower or during a handover's final upload. */
  #isSilent(): boolean {
    const { chain, node } = this.#context;
    return chain.pollCount === this.#lastPollCount && node.leaderTerm() !== undefined && !this.#isSealed();
  }
}
