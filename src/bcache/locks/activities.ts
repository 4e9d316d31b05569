import { AsyncLocalStorage } from 'node:async_hooks';
import type { CacheError } from '../errors.ts';
import { inNextTurn } from '../time/turn.ts';
import type { Flight } from './flight.ts';

/**
 * Tracks which filler (`getOrSet` callback) or updater (`update` callback) is making the current call, in order to
 * detect functions that wait for themselves. A `Flight` represents each running fill or update.
 *
 * Tracking slightly slows down every promise in the process, so it is enabled only while such a function is running.
 */
export class Activities {
  readonly #storage = new AsyncLocalStorage<Flight>();
  readonly #activeFlights = new Set<Flight>();
  #isDisableScheduled = false;

  /** The fill or update whose function is making the current call. */
  get current(): Flight | undefined {
    return this.#storage.getStore();
  }

  /** Calls an application function in the context of `flight`. */
  run<T>(flight: Flight, call: () => T): T {
    return this.#storage.run(flight, call);
  }

  register(flight: Flight): void {
    this.#activeFlights.add(flight);
  }

  /** Records that a flight has ended. Returns false if that was already recorded. */
  unregister(flight: Flight): boolean {
    if (!this.#activeFlights.delete(flight)) return false;
    if (this.#activeFlights.size === 0 && !this.#isDisableScheduled) this.#scheduleDisable();
    return true;
  }

  close(reason: CacheError): void {
    for (const flight of this.#activeFlights) flight.abort(reason);
  }

  #scheduleDisable(): void {
    this.#isDisableScheduled = true;
    // Disable tracking in the next turn, because toggling it for each of many fills is more expensive.
    inNextTurn(() => {
      this.#isDisableScheduled = false;
      if (this.#activeFlights.size === 0) this.#storage.disable();
    });
  }
}
