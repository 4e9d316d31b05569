import type { Socket } from 'node:net';
import { receiveMessageOnPort } from 'node:worker_threads';
import { type Clock, type Logger, systemClock } from '#base';
import type { GrpcServer } from '#grpc';
import type { Mux } from '#mux';
import { defaultLimits, type Limits } from '#protocol/commands';
import { RespThread } from '#redis/thread';
import { SharedReader } from '#store';
import { ClientSecurity } from '../../config/security/client-security.ts';
import { InputGuard } from '../../config/security/input-guard.ts';
import { KeyFrequencies } from '../../observe/key-frequencies.ts';
import { RequestMetrics } from '../../observe/metrics-requests.ts';
import { LeaseView } from '../../replica/lease/lease-view.ts';
import { MemoryReturn } from '../../replica/memory-return.ts';
import { ClientResources, ioThreadBudgetBytes } from '../client-resources.ts';
import type { HttpFastPath } from '../http/fast-path.ts';
import { hostCheckFor } from '../http/origin.ts';
import { makePort } from '../port.ts';
import { ConnectionRelay, relayToMainThread } from './connection-relay.ts';
import { createThreadGrpcServer } from './grpc-clients.ts';
import { createThreadHttpServer } from './http-clients.ts';
import { MainLink } from './main-link.ts';
import {
  dispatchMessage,
  type Handlers,
  type RelayedProtocol,
  type ThreadReport,
  type ThreadStart,
  type ToMain,
  type ToThread,
} from './messages.ts';
import { SharedState, sharedMs } from './shared-state.ts';
import { ThreadCache } from './thread-cache.ts';
import type { ThreadContext } from './thread-context.ts';
import { ThreadSlowLog } from './thread-slow-log.ts';

/** The interval between statistics reports to the main thread, in milliseconds. */
const reportIntervalMs = 250;
/** Interval at which incomplete Redis commands are forwarded to the main thread, in milliseconds. */
const forwardIncompleteMs = 1_000;

/** The server inside an I/O thread. It either serves a client connection itself or relays it to the main thread. */
export class ThreadServer {
  readonly #link: MainLink;
  readonly #reader: SharedReader;
  readonly #memoryReturn = new MemoryReturn();
  readonly #state: SharedState;
  readonly #metrics: RequestMetrics;
  readonly #slowLog: ThreadSlowLog;
  readonly #guard: InputGuard;
  readonly #mux: Mux;
  readonly #resp: RespThread;
  readonly #http: HttpFastPath;
  readonly #grpc: GrpcServer;
  readonly #handlers: Handlers<ToThread>;

  constructor(start: ThreadStart, post: (messages: readonly ToMain[]) => void) {
    const { settings, slot } = start;
    const link = new MainLink(post);
    this.#link = link;
    const logger = createRelayLogger(link);
    const guard = new InputGuard(logger, systemClock);
    this.#guard = guard;
    const clock = guard.guardClock(systemClock);
    const state = new SharedState(start.state);
    this.#state = state;
    this.#reader = new SharedReader(start.store, () => receiveMessageOnPort(start.storePort)?.message);
    this.#slowLog = new ThreadSlowLog(settings.slowRequestMs, clock);
    const metrics = new RequestMetrics(this.#slowLog, { logger, frequencies: new KeyFrequencies(start.frequencies) });
    this.#metrics = metrics;
    const cache = this.#createCache(start, clock);
    const limits: Limits = { ...defaultLimits, maxValueBytes: settings.maxValueBytes };
    const security = new ClientSecurity(settings, clock.wallMs());
    const { tokens, tls } = security;
    const resources = new ClientResources({ maxBytes: ioThreadBudgetBytes(settings), clock });
    const authorize = tokens?.check;
    const minDismissedAgeMs = (): number => state.minDismissedAgeMs;
    const context: ThreadContext = {
      minDismissedAgeMs,
      link,
      cache,
      state,
      limits,
      metrics,
      resources,
      authorize,
      clock,
      logger,
    };
    this.#resp = new RespThread({
      ...context,
      guard,
      relay: (socket, events) => new ConnectionRelay(link, socket, 'resp', events),
    });
    const relayAs = (protocol: RelayedProtocol) => (socket: Socket) => relayToMainThread(link, socket, protocol);
    this.#grpc = createThreadGrpcServer(context);
    this.#http = createThreadHttpServer({
      ...context,
      idleMs: settings.httpIdleTimeoutMs,
      transferSocket: relayAs('http'),
      checkHost: hostCheckFor(settings, security),
    });
    const handlerFor = (protocol: 'grpc' | 'http' | 'resp', localServer: { accept(socket: Socket): void }) => {
      if (!settings[protocol]) return undefined;
      return start.relaysAll ? relayAs(protocol) : (socket: Socket) => localServer.accept(socket);
    };
    this.#mux = makePort({
      peers: (socket, onProven) => relayToMainThread(link, socket, 'peer', onProven),
      grpc: handlerFor('grpc', this.#grpc),
      http: handlerFor('http', this.#http),
      resp: handlerFor('resp', this.#resp),
      longTarget: settings.http ? relayAs('long') : undefined,
      tls,
      guard,
      maxKeyBytes: limits.maxKeyBytes,
      maxConnections: start.maxConnections,
      counts: state.countersFor(slot),
      logger,
    });
    this.#handlers = this.#createHandlers(security);
    clock.every(reportIntervalMs, () => this.#syncAndReport(/* wasRequested */ false));
    clock.every(forwardIncompleteMs, () => this.#resp.forwardIncompleteCommands());
  }

  /** Handles a message from the main thread. */
  receive(message: ToThread): void {
    this.#guard.run('client', () => dispatchMessage(this.#handlers, message));
  }

  #createCache(start: ThreadStart, clock: Clock): ThreadCache {
    const link = this.#link;
    const nodeClock = { monotonicMs: () => sharedMs() - start.originMs, wallMs: () => clock.wallMs() };
    return new ThreadCache({
      link,
      lease: new LeaseView(start.lease, nodeClock, () => link.send(['renew'])),
      reader: this.#reader,
      state: this.#state,
      readConsistency: start.settings.readConsistency,
      clock,
      observeRead: (isHit) => this.#metrics.observeRead(isHit),
    });
  }

  #createHandlers(security: ClientSecurity): Handlers<ToThread> {
    return {
      ...this.#link.handlers,
      listen: (host, port) => void this.#listen(host, port),
      // The main thread finds the same errors, and reports them.
      reload: () => void security.reload(Date.now()),
      report: () => this.#syncAndReport(/* wasRequested */ true),
      'stop listening': () => this.#mux.close(),
      leave: () => {
        this.#mux.close();
        this.#http.leave();
        this.#grpc.leave();
      },
      'close idle': () => {
        this.#http.closeIdle();
        this.#grpc.closeIdle();
      },
    };
  }

  async #listen(host: string, port: number): Promise<void> {
    try {
      await this.#mux.listen(host, port, { isShared: true });
      this.#link.send(['listening', undefined]);
    } catch (error) {
      this.#link.send(['listening', (error as Error).message]);
    }
  }

  /**
   * Catches up with the shared store and the slow log threshold, then sends this thread's statistics to the main
   * thread.
   */
  #syncAndReport(wasRequested: boolean): void {
    this.#reader.update();
    this.#memoryReturn.pollDroppedBytes(this.#reader.droppedBytes);
    this.#slowLog.floorMs = this.#state.slowFloorMs;

    const report: ThreadReport = {
      requests: this.#metrics.take(),
      slow: this.#slowLog.take(),
      resp: this.#resp.takeCounts(),
      reads: this.#reader.takeReads(),
      missedKeys: this.#reader.takeMisses(),
      port: this.#mux.stats(),
      connections: this.#http.size + this.#grpc.connections + this.#resp.connections,
    };
    this.#link.send(['report', report, wasRequested]);
  }
}

/** Returns a logger that passes its lines to the main thread. Debug lines are dropped. */
function createRelayLogger(link: MainLink): Logger {
  const logAt =
    (level: 'debug' | 'info' | 'warn' | 'error') =>
    (fields: object, message: string): void =>
      link.send(['log', level, Object.fromEntries(Object.entries(fields).map(toCloneableField)), message]);
  return { debug: () => {}, info: logAt('info'), warn: logAt('warn'), error: logAt('error') };
}

/**
 * Makes a log field safe to post to another thread. An error's properties may include objects that cannot be cloned.
 */
function toCloneableField([name, value]: [string, unknown]): [string, unknown] {
  if (value instanceof Error)
    return [name, Object.assign(new Error(value.message), { name: value.name, stack: value.stack })];
  return [name, typeof value === 'object' || typeof value === 'function' ? String(value) : value];
}
