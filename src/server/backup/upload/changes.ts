import type { Clock } from '#base';

/** A condition variable: the components of a backup wait here for each other, instead of polling. */
export class ChangeSignal {
  readonly #clock: Pick<Clock, 'after'>;
  readonly #listeners = new Set<() => void>();

  constructor(clock: Pick<Clock, 'after'>) {
    this.#clock = clock;
  }

  /** Wakes all waiters. Called after each task, state transition, leader change and gossip event, and at shutdown. */
  notify(): void {
    for (const listener of this.#listeners) listener();
  }

  listen(listener: () => void): void {
    this.#listeners.add(listener);
  }

  /** Resolves when the condition holds, or after the time limit. */
  until(condition: () => boolean, timeoutMs?: number): Promise<void> {
    return new Promise((resolve) => {
      const end = (): void => {
        cancel?.();
        this.#listeners.delete(check);
        resolve();
      };
      const check = (): void => {
        if (condition()) end();
      };
      const cancel = timeoutMs === undefined ? undefined : this.#clock.after(timeoutMs, end);
      this.listen(check);
      check();
    });
  }
}
