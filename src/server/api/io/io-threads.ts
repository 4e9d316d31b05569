import type { Socket } from 'node:net';
import { availableParallelism } from 'node:os';
import { Mux, type MuxStats } from '#mux';
import type { StoreSharing } from '#store';
import { type PortStats, sumOfPorts } from '../../observe/port-stats.ts';
import type { Replica } from '../../replica/replica.ts';
import type { ClientApis } from '../client-apis.ts';
import type { NodeContext } from '../context/node-context.ts';
import { type ClientPort, makePort, noClients, type PortOptions } from '../port.ts';
import type { ControlSignal, RelayedClient, ThreadReport } from './messages.ts';
import { ReadGate } from './read-gate.ts';
import type { RelayedSocket } from './relayed-socket.ts';
import { Count, SharedState, sharedMs } from './shared-state.ts';
import { ThreadHandle } from './thread-handle.ts';

/** Interval at which the main thread publishes log time to the I/O threads. */
const publishIntervalMs = 50;
/** Delay before a thread that has failed is replaced, in milliseconds. */
const restartDelayMs = 500;
/** The TCP keepalive delay, which matches the RPC port. */
const keepAliveMs = 15_000;

export interface IoThreadsOptions
  extends Pick<ClientApis, 'resp' | 'grpc'>,
    Pick<NodeContext, 'settings' | 'metrics' | 'clock' | 'logger'> {
  readonly sharing: StoreSharing;
  readonly replica: Pick<Replica, 'requests' | 'time' | 'stateMachine' | 'leaseTable' | 'log' | 'serving'>;
  readonly port: PortOptions;
}

/**
 * Starts a node's I/O threads, replaces any that fail, and collects their counters. It also publishes the state that
 * they read from shared memory, and passes the connections that they relay to the protocol servers. Each thread binds
 * the port itself, and the kernel distributes incoming connections among them.
 */
export class IoThreads implements ClientPort {
  readonly #options: IoThreadsOptions;
  /** Has a slot for each I/O thread, then one for the main thread's clients and one for the gossip port. */
  readonly #state: SharedState;
  /** The running threads, keyed by slot. */
  readonly #threads: Map<number, ThreadHandle> = new Map();
  /** Serves peer connections that arrive on the gossip port. */
  readonly #peerMux: Mux;
  /** The latest report from each running thread. */
  readonly #reports = new Map<number, ThreadReport>();
  /** The accumulated counters of threads that have exited. */
  #exitedThreadCounts: MuxStats = sumOfPorts([]);
  /** The addresses that the threads are listening on. Empty while the port is closed. */
  readonly #addresses: [host: string, port: number][] = [];
  readonly #gate: ReadGate;
  #stopPublishing: (() => void) | undefined;

  constructor(options: IoThreadsOptions) {
    this.#options = options;
    const { port, settings } = options;
    this.#gate = new ReadGate(options.replica.requests, options.clock);
    const gossipPortSlot = settings.ioThreads + 1;
    this.#state = SharedState.create(gossipPortSlot + 1);
    this.#peerMux = makePort({ ...port, ...noClients, counts: this.#state.countersFor(gossipPortSlot) });
    options.resp?.onMainThreadRequired((isRequired) => {
      this.#state.holdsCommands = isRequired;
    });
  }

  get mainCounts(): PortOptions['counts'] {
    return this.#state.countersFor(this.#options.settings.ioThreads);
  }

  /**
   * Starts any threads that are not running, and binds the address in each thread. Binding a shared port succeeds even
   * if another process uses it, so this first binds the port exclusively to detect that conflict.
   */
  async listen(host: string, port: number): Promise<{ readonly port: number }> {
    const probe = new Mux({ routes: [] });
    const boundAddress = await probe.listen(host, port);
    probe.close();
    for (let slot = 0; slot < this.#options.settings.ioThreads; slot++)
      if (!this.#threads.has(slot)) this.#startThread(slot);
    this.#addresses.push([host, boundAddress.port]);
    await Promise.all([...this.#threads.values()].map((thread) => thread.listen(host, boundAddress.port)));
    return boundAddress;
  }

  logConfiguration(): void {
    const { settings, logger } = this.#options;
    const fields = { threads: settings.ioThreads, cores: availableParallelism() };
    logger.info(fields, 'started I/O threads for client connections');
    if (fields.threads >= fields.cores)
      logger.warn(
        fields,
        'running more threads than cores slows down requests; set --io-threads to at most the core count minus one',
      );
  }

  close(): void {
    this.#addresses.length = 0;
    this.#broadcast('stop listening');
  }

  /** The number of client connections in the I/O threads, as of their latest reports. */
  get connections(): number {
    return [...this.#reports.values()].reduce((sum, { connections }) => sum + connections, 0);
  }

  stats(): PortStats {
    const { ioThreads } = this.#options.settings;
    const serving = this.#addresses.length > 0 ? this.#threads.size : 0;
    // List the main thread first, then the I/O threads.
    const slots = [ioThreads, ...Array(ioThreads).keys()];
    return {
      ...sumOfPorts([
        this.#peerMux.stats(),
        this.#exitedThreadCounts,
        ...[...this.#reports.values()].map(({ port }) => port),
      ]),
      open: this.#state.total(Count.open),
      threads: { serving, clients: slots.map((slot) => this.#state.at(slot, Count.clients)) },
    };
  }

  acceptPeerSocket(socket: Socket): void {
    socket.setKeepAlive(true, keepAliveMs);
    this.#peerMux.take(socket);
  }

  /** Resolves when the metrics contain everything that the threads have counted. */
  async collect(): Promise<void> {
    await Promise.all([...this.#threads.values()].map((thread) => thread.report()));
  }

  /** Tells the threads to reload certificates and tokens. */
  reload(): void {
    this.#broadcast('reload');
  }

  /** Tells the threads to ask their clients to reconnect to another node. */
  leave(): void {
    this.#broadcast('leave');
  }

  closeIdle(): void {
    this.#broadcast('close idle');
  }

  destroyConnections(): void {
    this.close();
    this.#peerMux.destroyConnections();
    for (const slot of this.#threads.keys()) this.#stopThread(slot);
  }

  /** Sends a message to all threads. */
  #broadcast(signal: ControlSignal): void {
    for (const thread of this.#threads.values()) thread.send([signal]);
  }

  /** Terminates a thread and closes all of its connections. */
  #stopThread(slot: number): void {
    void this.#threads.get(slot)?.end();
    this.#threads.delete(slot);
    this.#state.clear(slot);
    const report = this.#reports.get(slot);
    if (report) this.#exitedThreadCounts = sumOfPorts([this.#exitedThreadCounts, report.port]);
    this.#reports.delete(slot);
    if (this.#threads.size > 0) return;
    this.#stopPublishing?.();
    this.#stopPublishing = undefined;
  }

  #startThread(slot: number): ThreadHandle {
    const { settings, sharing, replica, metrics, port, grpc, clock, logger } = this.#options;
    this.#publishState();
    this.#stopPublishing ??= this.#startPublishing();
    const thread = new ThreadHandle({
      start: {
        settings,
        slot,
        state: this.#state.buffer,
        lease: replica.leaseTable.memory,
        // Any delay between the two clock readings makes leases appear shorter to the I/O thread, never longer. Use the
        // best of three samples.
        originMs: Math.max(...[0, 1, 2].map(() => sharedMs() - clock.monotonicMs())),
        frequencies: metrics.frequencies.buffer,
        maxConnections: port.maxConnections,
        relaysAll: metrics.tracesRequests,
      },
      sharing,
      requests: replica.requests,
      gate: this.#gate,
      renewLease: () => replica.log.renewLease(),
      guard: port.guard,
      clock,
      logger,
      runCall: grpc?.run,
      accept: (client, socket, onProven) => this.#accept(client, socket, onProven),
      onReport: (report) => this.#onReport(slot, report),
      onFailure: (error) => this.#onThreadFailure(slot, error),
    });
    this.#threads.set(slot, thread);
    return thread;
  }

  /**
   * Passes a connection that an I/O thread has relayed to its protocol server. `onProven` reports that a peer has
   * authenticated.
   */
  #accept({ protocol }: RelayedClient, relayedSocket: RelayedSocket, onProven: () => void): void {
    const { port } = this.#options;
    const socket = port.guard.guardSocket(relayedSocket as unknown as Socket);
    if (protocol === 'peer') return port.peers(socket, onProven, /* isRelayed */ true);
    const accept = { grpc: port.grpc, http: port.http, resp: port.resp, long: port.longTarget }[protocol];
    if (accept) accept(socket);
    else socket.destroy();
  }

  #onReport(slot: number, report: ThreadReport): void {
    const { metrics, resp, replica } = this.#options;
    // A report can arrive after its thread has been terminated.
    if (this.#threads.has(slot)) this.#reports.set(slot, report);
    metrics.add(report.requests);
    for (const slow of report.slow) metrics.slow.add(slow);
    resp?.addThreadCounts(report.resp.commands, report.resp.errors);
    if (report.reads) replica.stateMachine.store.noteReads(report.reads);
    if (report.missedKeys) replica.stateMachine.store.noteMisses(report.missedKeys);
  }

  /** Returns a function that stops publishing. */
  #startPublishing(): () => void {
    const stopTimer = this.#options.clock.every(publishIntervalMs, () => this.#publishState());
    const stopListening = this.#options.replica.serving.listen(() => this.#publishState());
    return () => {
      stopTimer();
      stopListening();
    };
  }

  /** Publishes the state that the I/O threads read from shared memory. */
  #publishState(): void {
    const { replica, metrics } = this.#options;
    this.#state.nowMs = replica.time.nowMs();
    this.#state.slowFloorMs = metrics.slow.floorMs;
    this.#state.minDismissedAgeMs = replica.serving.minDismissedAgeMs(/* failsFast */ true);
    if (!replica.requests.tryAdmit()) {
      this.#state.hasData = false;
      return;
    }
    if (this.#state.hasData) return;
    const markHasData = (): void => {
      this.#state.hasData = true;
    };
    // A local read succeeds only once the node has data. If it fails, the next call tries again.
    replica.requests.readStore({ level: 'local' }, markHasData).catch(() => {});
  }

  /** Replaces a failed thread after a delay. Its clients reconnect to the other threads. */
  #onThreadFailure(slot: number, error: Error): void {
    const fields = { err: error, thread: slot + 1 };
    this.#options.logger.error(fields, 'an I/O thread has failed, and its clients were disconnected');
    this.#stopThread(slot);
    const { clock, logger } = this.#options;
    clock.after(restartDelayMs, () => {
      if (this.#addresses.length === 0 || this.#threads.has(slot)) return;
      const thread = this.#startThread(slot);
      for (const [host, port] of this.#addresses)
        thread
          .listen(host, port)
          .catch((fault: Error) => logger.error({ err: fault }, 'an I/O thread failed to listen'));
    });
  }
}
