import type { MessagePort } from 'node:worker_threads';
import { type Clock, realClock } from '#base';
import { type ApplicationRead, applicationReads } from '#redis/thread';
import type { ToApplication, ToNode } from '#server/embedding/application';
import type { Acceleration } from './accelerated-client.ts';
import { ApplicationCache } from './application-cache.ts';
import { accelerateIoredis, isIoredis } from './ioredis.ts';
import { accelerateNodeRedis, isNodeRedis } from './node-redis.ts';

/**
 * Lets Redis clients serve cache reads in the application's thread, directly from the embedded node's store
 * (docs/design/reads.md#accelerated-clients).
 */
export class Accelerator implements Acceleration {
  readonly reads: ReadonlyMap<string, ApplicationRead> = applicationReads();
  readonly address: string;
  cache: ApplicationCache | undefined;
  readonly #nodePort: MessagePort;
  readonly #warn: (message: string) => void;
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'> = realClock;
  readonly #clients = new WeakSet<object>();
  readonly #warnedReasons = new Set<string>();

  /**
   * `node` is the port to the worker thread's `ApplicationLink`. If another process is hosting the node, the port stays
   * silent until this process takes over.
   */
  constructor(node: MessagePort, address: string, warn: (message: string) => void) {
    this.#nodePort = node;
    this.address = address;
    this.#warn = warn;
    node.on('message', (message: ToApplication) => this.#onMessage(message));
    node.on('close', () => {
      this.cache = undefined;
    });
    node.unref();
    this.#notify('open');
  }

  accelerate(client: object): void {
    // A node-redis client and the variants derived from it all inherit from `_self`, so patch that object once.
    const base = isNodeRedis(client) ? client._self : client;
    if (this.#clients.has(base)) return;
    this.#clients.add(base);
    if (isNodeRedis(base)) accelerateNodeRedis(base, this);
    else if (isIoredis(base)) accelerateIoredis(base, this);
    else this.warnUnsupported('is not a standalone ioredis 5 or 6 or node-redis 5 or 6 client');
  }

  warnUnsupported(reason: string): void {
    if (!this.#warnedReasons.has(reason))
      this.#warn(`the client passed to accelerate() ${reason}; it still works, but its reads are not accelerated`);
    this.#warnedReasons.add(reason);
  }

  /** Handles a message from the node, which either shares a new store or requests the read statistics. */
  #onMessage(message: ToApplication): void {
    if (message.kind === 'start') {
      this.cache?.close();
      this.cache = new ApplicationCache(message, this.clock, (kind) => this.#notify(kind));
    } else if (this.cache)
      this.#send({ kind: 'report', atMs: this.clock.monotonicMs(), report: this.cache.takeReport() });
  }

  /**
   * Asks the node to share its store (`open`) or renew its read lease (`renew`), or signals reads to report (`active`).
   */
  #notify(kind: 'open' | 'renew' | 'active'): void {
    this.#send({ kind, atMs: this.clock.monotonicMs() });
  }

  #send(message: ToNode): void {
    this.#nodePort.postMessage(message);
  }
}
