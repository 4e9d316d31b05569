import { AsyncLocalStorage } from 'node:async_hooks';
import type { CacheError } from '../errors.js';
import { inNextTurn } from '../time/turn.js';
import type { Flight } from './flight.js';

/**
 * The fillers and update functions that run in this process. A call within one of them belongs to it, so that functions
 * that wait for themselves are found. While any of them runs, each promise of the process costs a little more.
 */
export class Activities {
  readonly #storage = new AsyncLocalStorage<Flight>();
  readonly #running = new Set<Flight>();
  #isForgetting = false;

  /** The fill or update whose function makes the present call. */
  get current(): Flight | undefined {
    return this.#storage.getStore();
  }

  /** Calls a function of the application for a fill or an update. */
  run<T>(flight: Flight, call: () => T): T {
    return this.#storage.run(flight, call);
  }

  began(flight: Flight): void {
    this.#running.add(flight);
  }

  /** Returns false if the flight had ended before. */
  ended(flight: Flight): boolean {
    if (!this.#running.delete(flight)) return false;
    if (this.#running.size === 0 && !this.#isForgetting) this.#forget();
    return true;
  }

  close(reason: CacheError): void {
    for (const flight of this.#running) flight.abort(reason);
  }

  #forget(): void {
    this.#isForgetting = true;
    // At the end of the turn, because turning it off and on for each of many fills costs more.
    inNextTurn(() => {
      this.#isForgetting = false;
      if (this.#running.size === 0) this.#storage.disable();
    });
  }
}
