import { MessageChannel, type MessagePort } from 'node:worker_threads';
import type { RespApi } from '#redis';
import type { StoreSharing } from '#store';
import {
  type ApplicationReport,
  SharedIndex,
  type ToApplication,
  type ToNode,
} from '../replica/lease/application-messages.ts';
import { SharedNumbers } from '../replica/lease/shared-numbers.ts';
import type { Replica } from '../replica/replica.ts';
import type { NodeContext } from './context/node-context.ts';

/** Delay between an application's read and the node's request for its statistics, in milliseconds. */
const reportDelayMs = 50;
/** The ports whose application has asked for the store. It asks only once. */
const portsThatRequestedStore = new WeakSet<MessagePort>();

/** The latest link for each port. A port keeps a single listener, because Deno's ports have no `removeAllListeners`. */
const links = new WeakMap<MessagePort, ApplicationLink>();

export interface ApplicationLinkContext extends Pick<NodeContext, 'metrics' | 'clock'> {
  readonly port: MessagePort;
  readonly sharing: StoreSharing;
  readonly replica: Pick<Replica, 'leaseTable' | 'log' | 'time' | 'stateMachine'>;
  readonly resp: Pick<RespApi, 'addThreadCounts' | 'onMainThreadRequired'>;
}

/**
 * Lets an embedded node's application read the store from its own thread (docs/design/reads.md#accelerated-clients).
 * All timers run on the node's side, because the application's tests may use fake timers.
 */
export class ApplicationLink {
  readonly #context: ApplicationLinkContext;
  readonly #memory = new SharedArrayBuffer(Float64Array.BYTES_PER_ELEMENT * Object.keys(SharedIndex).length);
  readonly #numbers = new SharedNumbers(this.#memory);

  constructor(context: ApplicationLinkContext) {
    this.#context = context;
    // The offset between the two threads' clocks is unknown until the first message arrives.
    this.#numbers.store(SharedIndex.clockAhead, Number.POSITIVE_INFINITY);
    // While `needsAll` is set, the application must send every command to the node instead of reading locally.
    context.resp.onMainThreadRequired((isRequired) => this.#numbers.store(SharedIndex.needsAll, Number(isRequired)));
    // Take over the port from any earlier link, as when a promoted standby replaces the node and its store. The old
    // store's lease has ended permanently, so the application no longer reads from it.
    const { port } = context;
    if (!links.has(port)) ApplicationLink.#listen(port);
    links.set(port, this);
    port.unref();
    if (portsThatRequestedStore.has(port)) this.#shareStore();
  }

  /**
   * Passes the port's messages to its latest link. This method is static, so that the listener does not keep the first
   * link and its store alive.
   */
  static #listen(port: MessagePort): void {
    port.on('message', (message: ToNode) => links.get(port)!.#onMessage(message));
  }

  #onMessage(message: ToNode): void {
    const { clock, replica } = this.#context;
    this.#publishClockOffsets(message.atMs);
    if (message.kind === 'report') this.#recordReport(message.report);
    else if (message.kind === 'active') clock.after(reportDelayMs, () => this.#send({ kind: 'report' }));
    else if (message.kind === 'renew') replica.log.renewLease();
    else this.#shareStore();
  }

  /**
   * Updates the offsets with which the application converts its own clocks to the node's clock and to log time.
   * `sentAtMs` is when the application sent the current message, by its own clock.
   */
  #publishClockOffsets(sentAtMs: number): void {
    const { clock, replica } = this.#context;
    const numbers = this.#numbers;
    // Each sample includes the message's transit time, so it is an upper bound on the clock offset.
    numbers.store(
      SharedIndex.clockAhead,
      Math.min(numbers.load(SharedIndex.clockAhead), clock.monotonicMs() - sentAtMs),
    );
    numbers.store(SharedIndex.logAhead, replica.time.nowMs() - clock.monotonicMs());
    numbers.store(SharedIndex.logAheadOfWall, replica.time.nowMs() - clock.wallMs());
  }

  /** Sends the application the shared memory that it needs to read the store. */
  #shareStore(): void {
    const { sharing, replica, metrics } = this.#context;
    portsThatRequestedStore.add(this.#context.port);
    const { port1, port2: storePort } = new MessageChannel();
    const memory = { lease: replica.leaseTable.memory, numbers: this.#memory };
    const store = sharing.open(port1);
    this.#send({ kind: 'start', store, storePort, ...memory, frequencies: metrics.frequencies.buffer }, [storePort]);
  }

  #send(message: ToApplication, transferList: MessagePort[] = []): void {
    this.#context.port.postMessage(message, transferList);
  }

  /** Adds the application's reads to the node's metrics and the store's access statistics. */
  #recordReport({ calls, sent, hits, misses, reads, missedKeys }: ApplicationReport): void {
    const { metrics, resp, replica } = this.#context;
    for (const [name, count] of calls) {
      // Record zero latency. These reads are far below the first bucket, and timing them would slow them noticeably.
      metrics.seriesFor('resp', name).observe(0, count);
      metrics.accelerated.application += count;
      resp.addThreadCounts(count, []);
    }
    // `sent` counts the commands that the application sent to the node instead of running them itself.
    metrics.accelerated.node += sent;
    metrics.hits += hits;
    metrics.misses += misses;
    if (reads) replica.stateMachine.store.noteReads(reads);
    if (missedKeys) replica.stateMachine.store.noteMisses(missedKeys);
  }
}
