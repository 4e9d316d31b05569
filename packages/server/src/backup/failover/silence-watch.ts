import type { BackupContext } from '../backup-context.js';

/** While a poll is overdue, this many timers in a row make up the interval between two checks. */
const timersPerInterval = 5;
const warningMs = 10_000;

type Context = Pick<BackupContext, 'chain' | 'node' | 'tasks' | 'timing' | 'clock' | 'logger'>;

/**
 * Detects an object store that drops packets. Its requests fail only after long retries, and an idle cluster has no lag.
 *
 * A poll needs several turns of the event loop, and a long script can fill each of them. So the silence is the sum of the
 * delays of short timers, and the time by which they are late does not count.
 */
export class SilenceWatch {
  /** For how long this leader has run without a successful poll. */
  silentMs = 0;
  readonly #context: Context;
  readonly #isSealed: () => boolean;
  #polls = 0;
  #cancel: (() => void) | undefined;

  constructor(context: Context, isSealed: () => boolean) {
    this.#context = context;
    this.#isSealed = isSealed;
  }

  /** Whether another member should lead. */
  get isOutage(): boolean {
    return this.silentMs >= this.#context.timing.stepDownMs && this.#isSilent();
  }

  get message(): string | undefined {
    if (this.silentMs < warningMs) return undefined;
    return `${this.#context.chain.archive.url} has not responded for ${Math.floor(this.silentMs / 1_000)} s`;
  }

  start(): void {
    const { chain, tasks, timing } = this.#context;
    if (tasks.signal.aborted) return;
    this.#polls = chain.polls;
    this.#checkAfter(1, timing.pollMs);
    tasks.signal.addEventListener('abort', () => this.#cancel?.());
  }

  #checkAfter(timers: number, delayMs: number): void {
    const next = (): void => (timers > 1 ? this.#checkAfter(timers - 1, delayMs) : this.#check());
    this.#cancel = this.#context.clock.after(delayMs, next);
  }

  #check(): void {
    const { chain, tasks, timing, logger } = this.#context;
    const hadMessage = this.message !== undefined;
    this.silentMs = this.#isSilent() ? this.silentMs + timing.pollMs : 0;
    this.#polls = chain.polls;
    const timers = this.silentMs > 0 ? timersPerInterval : 1;
    this.#checkAfter(timers, timing.pollMs / timers);
    if (this.isOutage) tasks.wake('access');
    if (this.message && !hadMessage && tasks.errors.size === 0)
      logger.warn({}, `the backup fails: ${this.message}; check the network and the object store`);
  }

  /** No poll runs on a follower, or during the last upload of a handover. */
  #isSilent(): boolean {
    const { chain, node } = this.#context;
    return chain.polls === this.#polls && node.leaderTerm() !== undefined && !this.#isSealed();
  }
}
