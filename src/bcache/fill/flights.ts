import { AsyncResource } from 'node:async_hooks';
import { type Clock, redactKey } from '#base';
import { maxTimerMs } from '../arguments/duration.ts';
import { fullKey, type Space } from '../core/memory/space.ts';
import type { Stored } from '../core/record/entry.ts';
import { CacheError } from '../errors.ts';
import { Flight } from '../locks/flight.ts';
import type { Host } from '../node/host.ts';
import { withTimeout } from '../time/wait.ts';
import type { Fill, Sources, SourcesOptions } from './sources.ts';
import { FillSpan } from './span.ts';

/** How long a forced refresh waits for the previous one, which may hang. */
const maxRefreshDelayMs = 1_000;

/** The call whose filler a forced refresh will run when it is its turn. */
interface QueuedRefresh {
  readonly fill: Fill<unknown>;
  /** Starts the fill, in the asynchronous context of that call. */
  readonly start: () => void;
}

/**
 * The running fills of this process. Decides whether a caller joins one of them or starts another.
 *
 * A forced refresh joins only a forced refresh whose filler has not started. Example: a refresh of k is running, and ten
 * more calls arrive. They share a second fill, which starts when the first has ended, and runs the last call's filler.
 */
export class Flights {
  readonly #options: SourcesOptions;
  readonly #host: Host;
  readonly #clock: Clock;
  readonly #sources: Sources;
  /** The current flight for each key, which new callers join. */
  readonly #flights = new Map<string, Flight>();
  /** The forced refreshes that have not started yet. */
  readonly #queuedRefreshes = new Map<Flight, QueuedRefresh>();
  /** Number of running fills, including those that were replaced by a later fill for the same key. */
  count = 0;
  #isClosed = false;
  /** Makes unique keys for flights that no other caller may join. */
  #nextPrivateId = 0;

  constructor(options: SourcesOptions, sources: Sources) {
    this.#options = options;
    this.#host = options.host;
    this.#clock = options.clock;
    this.#sources = sources;
  }

  close(): void {
    this.#isClosed = true;
  }

  /**
   * Returns the key's flight. Starts one if there is none, or if the data has changed since it began. If there is a
   * `stale` value to replace, a new flight is a background refresh, unless it is forced.
   */
  findOrStart<V>(fill: Fill<V>, stale?: Stored): Flight {
    const { space, key, batch, isForced = false } = fill;
    const isBackground = stale !== undefined && !isForced;
    const sharedKey = fullKey(space.name, key);
    const flightKey = fill.isAlone === true ? `${sharedKey}\0${this.#nextPrivateId++}` : sharedKey;
    const existingFlight = this.#flights.get(flightKey);
    if (existingFlight !== undefined && this.#canJoin(existingFlight, isForced)) {
      if (isForced && this.#queuedRefreshes.has(existingFlight)) this.#queue(existingFlight, fill, stale);
      else batch?.leave(key);
      return existingFlight;
    }
    if (this.#isClosed) throw new CacheError('closed', 'the cache was closed');
    // A fill that is not outdated still serves the nodes that wait for its lease.
    if (!isForced || existingFlight?.isOutdated === true) existingFlight?.onReplaced();
    const onEnd = (): void => {
      if (this.#flights.get(flightKey) === flight) this.#flights.delete(flightKey);
      if (this.#options.activities.unregister(flight)) this.count--;
    };
    const flight = new Flight(key, this.#clock, isBackground, onEnd);
    flight.isForced = isForced;
    if (fill.trace !== undefined) fill.trace.ownFlight = flight;
    if (isBackground) flight.isOverwritten = this.#watchReplacement(space, key);
    this.#flights.set(flightKey, flight);
    this.count++;
    this.#options.activities.register(flight);
    if (isForced) {
      this.#queue(flight, fill, stale);
      void this.#startAfter(this.#turnAfter(existingFlight, fill), flight);
    } else void this.#runFlight(flight, fill, stale);
    return flight;
  }

  #canJoin(flight: Flight, isForced: boolean): boolean {
    if (flight.isAborted) return false;
    const parent = this.#options.activities.current;
    // If a filler requests its own key, keep the same flight, so that the recursion is detected.
    if (parent !== undefined && flight.waitsFor(parent)) return true;
    return isForced ? flight.isForced && !flight.hasStarted : !flight.isOutdated;
  }

  /** Makes a queued refresh run this call's filler. It replaces that of an earlier call, which may return older data. */
  #queue<V>(flight: Flight, fill: Fill<V>, stale: Stored | undefined): void {
    const replaced = this.#queuedRefreshes.get(flight)?.fill;
    const start = AsyncResource.bind(() => void this.#runFlight(flight, fill, stale));
    this.#queuedRefreshes.set(flight, { fill: fill as Fill<unknown>, start });
    if (fill.trace !== undefined) fill.trace.ownFlight = flight;
    if (replaced?.trace !== undefined) replaced.trace.ownFlight = undefined;
    replaced?.batch?.leave(fill.key);
  }

  /** Starts a queued refresh once `turn` has resolved. If the flight is aborted first, `#runFlight` ends it. */
  async #startAfter(turn: Promise<unknown>, flight: Flight): Promise<void> {
    await flight.race(turn).catch(() => {});
    const { start } = this.#queuedRefreshes.get(flight)!;
    this.#queuedRefreshes.delete(flight);
    start();
  }

  /** Resolves when a forced refresh may start. That is never synchronous, so that simultaneous calls share it. */
  #turnAfter<V>(previous: Flight | undefined, { options }: Fill<V>): Promise<unknown> {
    if (previous?.isForced !== true) return Promise.resolve();
    const delayMs = Math.min(maxRefreshDelayMs, options.hardTimeoutMs / 10);
    return withTimeout(this.#clock, delayMs, previous.ended());
  }

  /** Fetches the value for a new flight, with tracing and error reporting. */
  async #runFlight<V>(flight: Flight, fill: Fill<V>, stale: Stored | undefined): Promise<void> {
    const { isBackground } = flight;
    const { space, key, options, batch } = fill;
    const staleEntry = isBackground ? this.#options.expiredOf(space.name, key) : undefined;
    // A background refresh has no caller to time it out, so it needs its own timer.
    const cancelTimeout = isBackground
      ? this.#clock.after(Math.min(options.hardTimeoutMs, maxTimerMs), () =>
          flight.abort(new CacheError('fill-timeout', `the refresh of '${redactKey(key)}' timed out`)),
        )
      : () => {};
    // A batch has one tracing span for all its keys, and has already wrapped its filler in it.
    let span = batch?.span;
    try {
      if (batch === undefined) span = FillSpan.ofCaller(this.#clock);
      if (span !== undefined && batch === undefined) fill = { ...fill, filler: span.around(fill.filler) };
      span?.begin(isBackground);
      flight.throwIfAborted();
      flight.resolve(await this.#sources.fetch(fill, stale, flight));
    } catch (error) {
      flight.reject(error);
      span?.fail(error);
      if (staleEntry !== undefined && !this.#isClosed) {
        const isRepeat = batch?.noteError(error);
        this.#sources.reportRefreshFailure(space.name, key, error, isRepeat, staleEntry);
      }
    } finally {
      batch?.leave(key);
      cancelTimeout();
      flight.onEnd();
      span?.end();
    }
  }

  /**
   * Returns a function that checks whether the key's current value has since been replaced or removed. If so, later
   * callers must not receive the expired value.
   */
  #watchReplacement(space: Space, key: string): () => boolean {
    const { entries } = this.#host.replica.store;
    const stamp = entries.stampAt(entries.find(space, key));
    return () => {
      const slot = entries.find(space, key);
      return slot < 0 || entries.stampAt(slot) !== stamp;
    };
  }
}
