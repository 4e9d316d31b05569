import { Mux } from '@dcache/mux';
import { IoThreads } from './io-threads.js';
import { hasEnoughCores } from './thread-demand.js';

/** Pause before a thread that has failed is replaced, in milliseconds. */
const restartMs = 500;

/** A port that each I/O thread binds itself. The system divides all connections between them. */
export class SharedPort extends IoThreads {
  /** Empty while the port is closed. */
  readonly #addresses: [host: string, port: number][] = [];

  /**
   * Binds the address in each thread. For a port that several sockets share, the system does not report that another process
   * uses it. So this method first binds the port alone, which fails in that case.
   */
  async listen(host: string, port: number): Promise<{ readonly port: number }> {
    const probe = new Mux({ routes: [] });
    const bound = await probe.listen(host, port);
    probe.close();
    for (let place = 0; place < this.options.settings.ioThreads; place++)
      if (!this.threads.has(place)) this.start(place);
    this.#addresses.push([host, bound.port]);
    await Promise.all([...this.threads.values()].map((thread) => thread.listen(host, bound.port)));
    return bound;
  }

  announce(): void {
    const { settings, cores, logger } = this.options;
    const threads = settings.ioThreads;
    logger.info({ threads, cores }, 'I/O threads serve all clients');
    if (settings.ioThreadsMode === 'auto' && !hasEnoughCores(cores, threads))
      logger.warn(
        { threads, cores, node: process.versions.node },
        'I/O threads can make a node with few cores slower: with the newest Node.js 24 or later, they serve only while they help',
      );
    else if (threads >= cores)
      logger.warn(
        { threads, cores },
        'more threads than cores make requests slower: give --io-threads at most one less than there are cores',
      );
  }

  close(): void {
    this.#addresses.length = 0;
    this.order('stop listening');
  }

  protected get serving(): number {
    return this.#addresses.length > 0 ? this.threads.size : 0;
  }

  protected failed(place: number): void {
    const { clock, logger } = this.options;
    clock.after(restartMs, () => {
      if (this.#addresses.length === 0 || this.threads.has(place)) return;
      const thread = this.start(place);
      for (const [host, port] of this.#addresses)
        thread.listen(host, port).catch((fault: Error) => logger.error({ err: fault }, 'an I/O thread cannot listen'));
    });
  }
}
