import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads';
import { type Clock, hostLimits, type Logger } from '#base';
import type { GrpcServer } from '#grpc';
import { allows, type DcacheError, type RequestOptions, toDcacheError } from '#protocol/commands';
import type { StoreSharing } from '#store';
import type { Outcome } from '../../cluster/peers/forward-codec.ts';
import type { InputGuard } from '../../config/security/input-guard.ts';
import type { Requests } from '../../replica/requests.ts';
import { ValuesTooLargeError } from './main-link.ts';
import {
  type CallStart,
  dispatchMessage,
  type Handlers,
  type RelayEnd,
  type RelayedClient,
  type ThreadReport,
  type ThreadStart,
  type ToMain,
  type ToThread,
} from './messages.ts';
import { compact, Outbox } from './outbox.ts';
import type { ReadGate } from './read-gate.ts';
import { ThreadCall } from './relayed-call.ts';
import { RelayedSocket } from './relayed-socket.ts';
import { decodeWrites, encodeOutcomes } from './write-codec.ts';

export interface ThreadHandleOptions {
  readonly start: Omit<ThreadStart, 'store' | 'storePort'>;
  readonly sharing: StoreSharing;
  readonly requests: Pick<Requests, 'submit' | 'readMany'>;
  readonly gate: ReadGate;
  readonly renewLease: () => void;
  /** Serves a relayed connection on the main thread. */
  readonly accept: (client: RelayedClient, socket: RelayedSocket, onProven: () => void) => void;
  /** Undefined if gRPC is disabled. */
  readonly runCall: GrpcServer['run'] | undefined;
  readonly onReport: (report: ThreadReport) => void;
  /** Called once if the thread exits without `end` having been called. */
  readonly onFailure: (error: Error) => void;
  readonly guard: InputGuard;
  readonly clock: Clock;
  readonly logger: Logger;
}

/**
 * The main thread's end of one I/O thread. It starts the worker, runs the writes, reads and read barriers that the
 * thread requests, and serves the connections and gRPC calls that the thread relays.
 */
export class ThreadHandle {
  readonly #options: ThreadHandleOptions;
  readonly #worker: Worker;
  readonly #storePort: MessagePort;
  readonly #outbox: Outbox<ToThread>;
  /** The relayed connections and calls that the main thread is serving, by ID. */
  readonly #targets = new Map<number, RelayEnd>();
  /** One object per gRPC connection, which identifies the connection to its calls and counts them. */
  readonly #grpcConnections = new Map<number, { calls: number }>();
  /** RESP connections that were active during this event loop turn and may now be idle. */
  readonly #idleCandidates = new Set<RelayedSocket>();
  /** The clients of the thread's pending writes, by request ID. */
  readonly #callers = new Map<number, { sentAtMs: number; leftAtMs: number | undefined; checkedAtMs: number }>();
  #outcomes: [requestId: number, outcome: Outcome][] = [];
  #listenCallbacks: ((fault: string | undefined) => void)[] = [];
  #reportCallbacks: (() => void)[] = [];
  #hasEnded = false;
  /** The highest revision among the writes that the I/O thread has submitted directly. */
  #highestWriteRevision = 0;

  constructor(options: ThreadHandleOptions) {
    this.#options = options;
    const { port1, port2 } = new MessageChannel();
    this.#storePort = port1;
    const workerData: ThreadStart = { ...options.start, store: options.sharing.open(port1), storePort: port2 };
    this.#worker = new Worker(new URL('./io-worker.ts', import.meta.url), {
      workerData,
      transferList: [port2],
      // Do not inherit --import and --require, whose modules would bind their ports again in each thread.
      execArgv: [],
      env: { ...process.env, NODE_OPTIONS: '' },
      resourceLimits: { maxYoungGenerationSizeMb: hostLimits().youngHeapBytes / 1_048_576 },
      name: `io-${options.start.slot + 1}`,
    });
    this.#outbox = new Outbox(
      (messages) => this.#worker.postMessage(messages),
      () => this.#beforeFlush(),
    );
    let failure: Error | undefined;
    this.#worker.on('message', (messages: readonly ToMain[]) => {
      for (const message of messages) options.guard.run('client', () => dispatchMessage(this.#handlers, message));
    });
    this.#worker.on('error', (error: Error) => {
      failure = error;
    });
    this.#worker.on('exit', (code) => this.#onExit(failure ?? new Error(`the thread exited with code ${code}`)));
  }

  readonly #handlers: Handlers<ToMain> = {
    open: (id, client) => this.#openConnection(id, client),
    call: (id, call) => this.#openCall(id, call),
    data: (id, bytes) => this.#updateTarget(id, (target) => this.#receive(target, bytes)),
    accepted: (id, bytes) => this.#updateTarget(id, (target) => target.onAcknowledged(bytes)),
    end: (id) => this.#targets.get(id)?.receiveEnd(),
    close: (id) => this.#targets.get(id)?.receiveClose(),
    failed: (id) => this.#updateTarget(id, (target) => respConnectionOf(target)?.failPipeline()),
    writes: (bytes) => this.#submitWrites(bytes),
    left: (requestId, waitedMs) => {
      const caller = this.#callers.get(requestId);
      if (caller) caller.leftAtMs = caller.sentAtMs + waitedMs;
    },
    barrier: (requestId, reads) =>
      this.#options.gate.waitForBarrier(reads, (hasPassed) => this.send(['barrierResult', requestId, hasPassed])),
    renew: () => this.#options.renewLease(),
    read: (...args) => void this.#read(...args),
    report: (report, wasRequested) => {
      this.#options.onReport(report);
      this.#recordClientActivity(report);
      // A periodic report does not complete a `report` call, because it may have been sent before that call.
      if (wasRequested) this.#reportCallbacks.shift()?.();
    },
    log: (level, fields, message) => this.#options.logger[level](fields, message),
    listening: (fault) => this.#listenCallbacks.shift()?.(fault),
  };

  /** Tells the thread to bind an address. Rejects if it cannot. */
  listen(host: string, port: number): Promise<void> {
    this.send(['listen', host, port]);
    return new Promise((resolve, reject) =>
      this.#listenCallbacks.push((fault) => (fault === undefined ? resolve() : reject(new Error(fault)))),
    );
  }

  /** Requests a report of the thread's counters, and resolves once it has arrived. */
  report(): Promise<void> {
    this.send(['report']);
    return new Promise((resolve) => this.#reportCallbacks.push(resolve));
  }

  send(message: ToThread): void {
    if (!this.#hasEnded) this.#outbox.add(message);
  }

  /** Terminates the thread and closes all of its connections. */
  async end(): Promise<void> {
    if (this.#hasEnded) return;
    this.#release();
    await this.#worker.terminate();
  }

  #onExit(error: Error): void {
    if (this.#hasEnded) return;
    this.#release();
    this.#options.onFailure(error);
  }

  #release(): void {
    this.#hasEnded = true;
    this.#options.sharing.close(this.#storePort);
    this.#storePort.close();
    for (const target of this.#targets.values()) target.receiveClose();
    for (const callback of this.#listenCallbacks.splice(0)) callback('the thread has exited');
    for (const callback of this.#reportCallbacks.splice(0)) callback();
  }

  #openConnection(id: number, client: RelayedClient): void {
    const socket: RelayedSocket = new RelayedSocket(id, client, (message) => {
      if (message[0] === 'data') this.#idleCandidates.add(socket);
      this.send(message);
    });
    this.#targets.set(id, socket);
    socket.once('close', () => this.#targets.delete(id));
    this.#idleCandidates.add(socket);
    this.#outbox.schedule();
    this.#options.accept(client, socket, () => this.send(['authenticated', id]));
  }

  /** Applies `change` to a connection or call, and schedules a check for whether the connection has become idle. */
  #updateTarget(id: number, change: (target: RelayEnd) => void): void {
    const target = this.#targets.get(id);
    if (!target) return;
    change(target);
    if (!(target instanceof RelayedSocket)) return;
    this.#idleCandidates.add(target);
    this.#outbox.schedule();
  }

  #receive(target: RelayEnd, bytes: Uint8Array): void {
    // A message that this client publishes must be ordered after the writes that the I/O thread submitted for it.
    const client = respConnectionOf(target)?.client;
    if (client) client.revision = Math.max(client.revision, this.#highestWriteRevision);
    target.receive(bytes);
  }

  #openCall(id: number, call: CallStart): void {
    const { runCall, clock } = this.#options;
    if (!runCall) return;
    const connection = this.#grpcConnections.get(call.connection) ?? { calls: 0 };
    this.#grpcConnections.set(call.connection, connection);
    connection.calls++;
    let isOpen = true;
    const onEnd = (): void => {
      if (!isOpen) return;
      isOpen = false;
      this.#targets.delete(id);
      if (--connection.calls === 0) this.#grpcConnections.delete(call.connection);
    };
    const target = new ThreadCall(id, call, connection, { run: runCall, onEnd, clock, send: this.send.bind(this) });
    // The call may already have ended inside the constructor.
    if (isOpen) this.#targets.set(id, target);
  }

  /** Submits a batch of encoded writes. Each outcome is sent back at the end of the turn in which it is known. */
  #submitWrites(bytes: Uint8Array): void {
    const nowMs = this.#options.clock.monotonicMs();
    for (const { requestId, timeoutMs, checkAgeMs, failsFast, command } of decodeWrites(bytes)) {
      const caller = { failsFast, sentAtMs: nowMs, leftAtMs: undefined, checkedAtMs: nowMs - checkAgeMs };
      this.#callers.set(requestId, caller);
      this.#options.requests.submit(
        command,
        {
          resolve: (reply) => {
            this.#highestWriteRevision = Math.max(this.#highestWriteRevision, reply.revision);
            this.#queueOutcome(requestId, reply);
          },
          reject: (error) => this.#queueOutcome(requestId, toDcacheError(error)),
        },
        { deadlineMs: nowMs + timeoutMs, caller },
      );
    }
  }

  #deadlineOf(timeoutMs: number): RequestOptions {
    return timeoutMs === Number.POSITIVE_INFINITY ? {} : { deadlineMs: this.#options.clock.monotonicMs() + timeoutMs };
  }

  #queueOutcome(requestId: number, outcome: Outcome): void {
    this.#callers.delete(requestId);
    this.#outcomes.push([requestId, outcome]);
    this.#outbox.schedule();
  }

  /** Sends the write outcomes and idle notifications at the end of a turn. */
  #beforeFlush(): void {
    if (this.#outcomes.length > 0) this.send(['outcomes', compact(encodeOutcomes(this.#outcomes))]);
    this.#outcomes = [];
    for (const socket of this.#idleCandidates) {
      const { id, receivedBytes, respConnection: connection } = socket;
      // A "plain" connection has no special state, such as a transaction, so the I/O thread can serve it again.
      if (!connection?.isPlainAndIdle) continue;
      const { access, hasPublished, usage, writer } = connection.client;
      // Only the main thread can order a write after its client's published messages.
      const canWrite = allows(access, 'write') && !hasPublished;
      this.send(['plain', id, receivedBytes, { version: writer.version, canWrite, tokenName: usage.token }]);
    }
    this.#idleCandidates.clear();
  }

  async #read(...[requestId, keys, level, timeoutMs, maxBytes]: Parameters<Handlers<ToMain>['read']>): Promise<void> {
    const admit = (bytes: number): void => {
      if (bytes > maxBytes) throw new ValuesTooLargeError(bytes);
    };
    try {
      const found = await this.#options.requests.readMany(keys, { level, admit, ...this.#deadlineOf(timeoutMs) });
      this.send(['found', requestId, found.map((entry) => entry && { ...entry, value: compact(entry.value) })]);
    } catch (thrown) {
      if (thrown instanceof ValuesTooLargeError) return this.send(['readTooLarge', requestId, thrown.bytes]);
      const error: DcacheError = toDcacheError(thrown);
      this.send(['readFailed', requestId, error.code, error.message]);
    }
  }

  /** Updates the last command and activity time of the Redis clients that the I/O thread has served itself. */
  #recordClientActivity({ resp }: ThreadReport): void {
    const nowMs = this.#options.clock.monotonicMs();
    for (const [id, command] of resp.active) {
      const client = respConnectionOf(this.#targets.get(id))?.client;
      if (!client) continue;
      client.lastCommand = command;
      client.lastActiveAtMs = nowMs;
    }
  }
}

function respConnectionOf(target: RelayEnd | undefined): RelayedSocket['respConnection'] {
  return target instanceof RelayedSocket ? target.respConnection : undefined;
}
