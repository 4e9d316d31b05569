import { type Clock, inTime } from '@dcache/base';
import { checkMs } from './disk-check.js';
import type { Timing } from './timing.js';

export interface PauseGuardOptions {
  readonly clock: Clock;
  readonly timing: Pick<Timing, 'pollMs' | 'takeoverMs'>;
  /** Whether another member may have failed over without the vote of this node. */
  readonly isAtRisk: () => boolean;
  /** Adds a record, which excludes a claim, or finds the successor. */
  readonly confirm: () => Promise<unknown>;
  readonly onChange: () => void;
}

/**
 * A paused process sees no probe, so it has no lease that could expire. As the only voter, it would wake up and
 * acknowledge all commands that have piled up, although its learner has replaced it. So these commands wait until the
 * object store has confirmed the writer. An outage of the object store delays them by `checkMs` at most.
 */
export class PauseGuard {
  isConfirming = false;
  readonly #options: PauseGuardOptions;
  /** Undefined unless the guard runs. */
  #checkedMs: number | undefined;

  constructor(options: PauseGuardOptions) {
    this.#options = options;
  }

  start(signal: AbortSignal): void {
    const { clock, timing } = this.#options;
    if (signal.aborted) return;
    this.#checkedMs = clock.monotonicMs();
    const cancel = clock.every(timing.pollMs, () => this.check());
    signal.addEventListener('abort', () => {
      cancel();
      this.#checkedMs = undefined;
    });
  }

  /** Call it when input arrives. After a pause, the event loop reads sockets before it runs timers. */
  check(): void {
    if (this.#checkedMs === undefined) return;
    const { clock, timing, isAtRisk } = this.#options;
    const nowMs = clock.monotonicMs();
    const wasPaused = nowMs - this.#checkedMs >= timing.takeoverMs / 2;
    this.#checkedMs = nowMs;
    if (wasPaused && !this.isConfirming && isAtRisk()) void this.#confirm();
  }

  async #confirm(): Promise<void> {
    const { clock, confirm, onChange } = this.#options;
    this.isConfirming = true;
    onChange();
    // The next upload reports an error.
    await inTime(clock, checkMs, confirm(), () => new Error('late')).catch(() => {});
    this.isConfirming = false;
    onChange();
  }
}
