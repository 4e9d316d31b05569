import type { Socket } from 'node:net';
import type { Mux, MuxStats } from '@dcache/mux';
import { mainBytes } from '../api/client-resources.js';
import { makePort } from '../api/port.js';
import { IoThreads, type IoThreadsOptions } from './io-threads.js';
import { LoadMeter } from './load-meter.js';
import { Count } from './shared-state.js';
import { type Demand, nextDemand, noDemand, placeOf, withThreads } from './thread-demand.js';

/** Interval of the decisions, in milliseconds. */
const decideMs = 1_000;

/**
 * A port that the main thread binds and serves, as without I/O threads. While `nextDemand` wants threads, they get a share of the new
 * connections. The listening socket stays the same, so a switch loses no connection. A thread runs only while it is wanted or has
 * connections. The main thread has all memory for clients that no running thread has.
 */
export class DemandPort extends IoThreads {
  readonly #mux: Mux;
  readonly #maxThreads: number;
  readonly #meter = new LoadMeter();
  #demand: Demand = noDemand;
  /** The threads at the places below this number get new connections. They are wanted, and have started. */
  #serving = 0;
  /** Counts the new connections, which go to the threads in turn. */
  #turn = 0;
  /** The places that have got a connection since the last decision. It may have ended already. */
  readonly #given = new Set<number>();
  /** The number of threads that have a part of the memory for clients. It includes those that are about to end. */
  #withMemory = 0;
  #deciding: Promise<void> | undefined;
  #stopDeciding: (() => void) | undefined;

  constructor(options: IoThreadsOptions) {
    super(options);
    this.#maxThreads = Math.min(options.settings.ioThreads, options.cores - 1);
    const counts = this.state.countsOf(options.settings.ioThreads);
    this.#mux = makePort({ ...options.port, counts, divert: (socket) => this.#divert(socket) });
    this.#shareMemory(0);
  }

  async listen(host: string, port: number): Promise<{ readonly port: number }> {
    const bound = await this.#mux.listen(host, port);
    this.#stopDeciding ??= this.options.clock.every(decideMs, () => void this.decide());
    return bound;
  }

  announce(): void {
    this.options.logger.info(
      { threads: this.#maxThreads, cores: this.options.cores },
      'the main thread serves clients, and I/O threads join it while it is saturated and a core is free',
    );
  }

  /** Measures the load since the last call, and starts or ends threads. Never rejects. */
  decide(): Promise<void> {
    this.#deciding ??= this.#decide()
      .catch((error: Error) => this.options.logger.error({ err: error }, 'an I/O thread cannot start'))
      .finally(() => {
        this.#deciding = undefined;
      });
    return this.#deciding;
  }

  close(): void {
    this.#mux.close();
    this.#stopDeciding?.();
    this.#stopDeciding = undefined;
    this.#serving = 0;
  }

  override destroyConnections(): void {
    super.destroyConnections();
    this.#mux.destroyConnections();
  }

  protected get serving(): number {
    return this.#serving;
  }

  protected override counts(): readonly MuxStats[] {
    return [this.#mux.stats(), ...super.counts()];
  }

  protected failed(place: number): void {
    this.#demand = withThreads(this.#demand, place);
    this.#serve(Math.min(this.#serving, place));
  }

  protected override end(place: number): void {
    void this.threads
      .get(place)
      ?.end()
      .then(() => this.#shareMemory(this.#withMemory - 1));
    super.end(place);
  }

  /** Leaves memory for this number of threads. Returns false if that is not possible now. */
  #shareMemory(threads: number): boolean {
    const { resources, settings } = this.options;
    if (threads > this.#maxThreads || !resources.resize(mainBytes(settings, threads))) return false;
    this.#withMemory = threads;
    return true;
  }

  get #isClosed(): boolean {
    return this.#stopDeciding === undefined;
  }

  /** Returns false if the main thread serves the connection. */
  #divert(socket: Socket): boolean {
    if (this.threads.size === 0) return false;
    const place = this.#placeOfNext();
    const thread = this.threads.get(place);
    if (!thread) return false;
    // The connection is an open file on its way, too.
    const counts = [Count.open, Count.arriving].map((count) => this.state.countOf(place, count));
    for (const count of counts) count.change(1);
    try {
      thread.give(socket);
    } catch (error) {
      // For example, the process has no file left for the copy of the socket.
      for (const count of counts) count.change(-1);
      this.options.logger.debug({ err: error }, 'a connection could not be given to an I/O thread');
      return socket.destroyed;
    }
    this.#given.add(place);
    return true;
  }

  #placeOfNext(): number {
    const { state, options } = this;
    const main = options.settings.ioThreads;
    if (state.total(Count.open) < options.port.maxConnections)
      return placeOf(this.#turn++, this.#serving, this.#demand.reliefs) ?? main;
    // On a full port, a connection replaces an unknown one, which only the thread that has it can close. A thread gets one at a time,
    // so that a slow one does not collect open files.
    const unknownAt = (place: number): number => state.at(place, Count.open) - state.at(place, Count.clients);
    return [...this.threads.keys()]
      .filter((place) => state.at(place, Count.arriving) === 0)
      .reduce((best, place) => (unknownAt(place) > unknownAt(best) ? place : best), main);
  }

  async #decide(): Promise<void> {
    const { state } = this;
    const isUnused = (place: number): boolean =>
      place >= this.#serving && state.at(place, Count.arriving) + state.at(place, Count.open) === 0;
    const unused = [...this.threads.keys()].filter(isUnused);
    // Afterwards, this thread also has the last writes of the clients that have left the unused threads.
    await this.collect();
    if (this.#isClosed) return;
    for (const place of unused.filter(isUnused)) this.end(place);
    const last = this.#serving - 1;
    const isLastUsed = last >= 0 && (this.#given.has(last) || state.at(last, Count.clients) > 0);
    this.#given.clear();
    const requests = this.options.metrics.series.reduce((sum, { count }) => sum + count, 0);
    const load = { ...this.#meter.measure(requests), isLastUsed };
    const { reliefs } = this.#demand;
    this.#demand = nextDemand(this.#demand, load, this.#maxThreads);
    if (this.#demand.reliefs > reliefs) this.options.http?.reconnect();
    const wanted = this.#demand.ratesWithout.length;
    if (wanted > this.#serving && !this.threads.has(wanted - 1)) await this.#startThread(wanted - 1);
    // In the meantime, a thread can have failed.
    if (!this.#isClosed) this.#serve(this.#demand.ratesWithout.length, load);
  }

  /** Resolves when the thread can serve, or has failed. No thread starts while clients of the main thread hold its memory. */
  async #startThread(place: number): Promise<void> {
    if (!this.#shareMemory(this.#withMemory + 1)) return this.failed(place);
    try {
      await this.start(place).report();
    } catch (error) {
      if (!this.threads.has(place)) this.#shareMemory(this.#withMemory - 1);
      this.end(place);
      this.failed(place);
      throw error;
    }
  }

  /** From now on, this number of threads gets new connections. HTTP clients connect again, and so follow the change. */
  #serve(threads: number, load?: { readonly requestsPerSecond: number }): void {
    if (threads === this.#serving) return;
    const { logger, http } = this.options;
    const fields = { threads, ...(load && { requestsPerSecond: Math.round(load.requestsPerSecond) }) };
    if (threads > this.#serving) {
      logger.info(
        fields,
        'one more I/O thread gets connections, because the main thread is saturated and a core is free',
      );
      http?.reconnect();
      this.order('reconnect');
    } else {
      logger.info(fields, 'fewer I/O threads get connections, because they do not make the node faster');
      for (const [place, thread] of this.threads) if (place >= threads) thread.send(['reconnect']);
    }
    this.#serving = threads;
  }
}
