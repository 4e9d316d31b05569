import type { Clock } from '#base';

/** CLIENT PAUSE: delays the commands of this node's clients. */
export class Pause {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'after'>;
  readonly #waiters = new Set<() => void>();
  #endsAtMs = 0;
  #stopTimer: () => void = () => {};
  /** Whether the pause applies to all commands. Otherwise it applies only to writes. */
  pausesAllCommands = false;
  isOn = false;
  /** Called when a pause begins or ends. */
  onChange: () => void = () => {};

  constructor(clock: Pick<Clock, 'monotonicMs' | 'after'>) {
    this.#clock = clock;
  }

  /** Starts or extends the pause. Never shortens an existing pause, or narrows it from all commands to writes. */
  begin(durationMs: number, pausesAllCommands: boolean): void {
    this.#endsAtMs = Math.max(this.#endsAtMs, this.#clock.monotonicMs() + durationMs);
    this.pausesAllCommands ||= pausesAllCommands;
    this.isOn = true;
    this.onChange();
    this.#stopTimer();
    this.#stopTimer = this.#clock.after(this.#endsAtMs - this.#clock.monotonicMs(), () => this.end());
  }

  end(): void {
    this.#stopTimer();
    this.#endsAtMs = 0;
    this.pausesAllCommands = false;
    this.isOn = false;
    this.onChange();
    const waiters = [...this.#waiters];
    this.#waiters.clear();
    for (const run of waiters) run();
  }

  /** Calls `run` when the pause ends. Call this only during a pause. A function that is passed twice runs only once. */
  runAfterEnd(run: () => void): void {
    this.#waiters.add(run);
  }
}
