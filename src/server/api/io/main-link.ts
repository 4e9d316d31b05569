import { ByteWriter, type Caller, type Clock, systemClock } from '#base';
import {
  type Command,
  checkCommand,
  DcacheError,
  type Found,
  maxLimits,
  type ReadLevel,
  type Reply,
} from '#protocol/commands';
import type { PlainState } from '#redis/thread';
import type {
  CallStart,
  CallStatus,
  Control,
  Handlers,
  RelayEnd,
  RelayedClient,
  ToMain,
  ToThread,
} from './messages.ts';
import { compact, Outbox } from './outbox.ts';
import { WaitingCallers } from './waiting-callers.ts';
import { decodeOutcomes, writeNumbered } from './write-codec.ts';

/** The I/O thread's end of a connection or call that the main thread serves. */
export interface RelayTarget extends RelayEnd {
  /** Called when a gRPC call has ended. `status` is undefined if it succeeded. */
  onFinished?(status: CallStatus | undefined): void;
  /** Called when the peer has authenticated. */
  onAuthenticated?(): void;
  /** Called when the main thread has replied to all commands in the first `receivedBytes` and is idle. */
  onIdle?(receivedBytes: number, state: PlainState): void;
}

interface PendingRequest {
  readonly resolve: (result: unknown) => void;
  readonly reject: (error: Error) => void;
}

/** The values of a read are larger than the caller allowed, so they were not copied. */
export class ValuesTooLargeError extends Error {
  readonly bytes: number;

  constructor(bytes: number) {
    super(`the values total ${bytes} bytes`);
    this.bytes = bytes;
  }
}

/**
 * The I/O thread's end of the channel to the main thread. It batches each turn's writes and read barriers, matches
 * responses to requests, and routes messages to relayed connections and calls.
 */
export class MainLink {
  readonly #outbox: Outbox<ToMain>;
  readonly #targets = new Map<number, RelayTarget>();
  /** Pending writes, reads and barriers, keyed by request ID. */
  readonly #pendingRequests = new Map<number, PendingRequest>();
  readonly #callers: WaitingCallers;
  /** The encoded writes of the current event loop turn. */
  #writeBatch: ByteWriter | undefined;
  /** The barrier shared by this turn's reads, its request ID, and the number of those reads. */
  #barrier: Promise<void> | undefined;
  #barrierId = 0;
  #barrierReads = 0;
  #lastId = 0;

  constructor(post: (messages: readonly ToMain[]) => void, clock: Clock = systemClock) {
    this.#callers = new WaitingCallers(clock, (requestId, waitedMs) => {
      // The write itself may still be in this turn's batch.
      this.#sendWrites();
      this.send(['left', requestId, waitedMs]);
    });
    this.#outbox = new Outbox(post, () => this.#sendBatches());
  }

  /** Adds this turn's writes and barrier request to the outbox, just before it is flushed. */
  #sendBatches(): void {
    this.#sendWrites();
    if (this.#barrier) this.send(['barrier', this.#barrierId, this.#barrierReads]);
    this.#barrier = undefined;
    this.#barrierReads = 0;
  }

  #sendWrites(): void {
    if (this.#writeBatch) this.send(['writes', compact(this.#writeBatch.finish())]);
    this.#writeBatch = undefined;
  }

  send(message: ToMain): void {
    this.#outbox.add(message);
  }

  /** Starts relaying a connection or call to the main thread, and returns its ID. */
  open(start: RelayedClient | CallStart, target: RelayTarget): number {
    const id = ++this.#lastId;
    this.#targets.set(id, target);
    this.send('protocol' in start ? ['open', id, start] : ['call', id, start]);
    return id;
  }

  sendBytes(id: number, bytes: Uint8Array): void {
    this.send(['data', id, compact(bytes)]);
  }

  /** Stops passing the main thread's messages to a relayed connection or call. */
  forget(id: number): void {
    this.#targets.delete(id);
  }

  /** Sends a write to the main thread with this turn's batch. `timeoutMs` is how long the client waits. */
  write(command: Command, timeoutMs: number = Number.POSITIVE_INFINITY, caller?: Caller): Promise<Reply> {
    try {
      checkCommand(command, maxLimits);
    } catch (error) {
      return Promise.reject(error);
    }
    const requestId = ++this.#lastId;
    this.#writeBatch ??= new ByteWriter(4_096);
    const checkAgeMs = caller ? this.#callers.add(requestId, caller) : 0;
    writeNumbered(this.#writeBatch, {
      requestId,
      timeoutMs,
      checkAgeMs,
      failsFast: caller?.failsFast ?? false,
      command,
    });
    this.#outbox.schedule();
    return this.#awaitResponse(requestId);
  }

  /** Resolves once the store reflects all writes completed before this turn. A turn's reads share one barrier. */
  barrier(): Promise<void> {
    this.#barrierReads++;
    if (this.#barrier) return this.#barrier;
    const requestId = ++this.#lastId;
    this.#barrierId = requestId;
    this.#outbox.schedule();
    this.#barrier = this.#awaitResponse(requestId);
    return this.#barrier;
  }

  /** Reads keys on the main thread. Rejects with a `ValuesTooLargeError` if the values exceed `maxBytes` in total. */
  read(
    keys: readonly Uint8Array[],
    level: ReadLevel | undefined,
    timeoutMs: number,
    maxBytes: number,
  ): Promise<readonly (Found | undefined)[]> {
    const requestId = ++this.#lastId;
    this.send(['read', requestId, keys.map(compact), level, timeoutMs, maxBytes]);
    return this.#awaitResponse(requestId);
  }

  #awaitResponse<Result>(requestId: number): Promise<Result> {
    return new Promise((resolve, reject) =>
      this.#pendingRequests.set(requestId, { resolve, reject } as PendingRequest),
    );
  }

  #settle(requestId: number, outcome: unknown): void {
    const request = this.#pendingRequests.get(requestId);
    this.#pendingRequests.delete(requestId);
    if (outcome instanceof Error) request?.reject(outcome);
    else request?.resolve(outcome);
  }

  /** The handlers for messages about requests or connections. */
  readonly handlers: Omit<Handlers<ToThread>, Control> = {
    outcomes: (bytes) => {
      for (const [requestId, outcome] of decodeOutcomes(bytes)) {
        this.#callers.end(requestId, !(outcome instanceof Error));
        this.#settle(requestId, outcome);
      }
    },
    barrierResult: (requestId, hasPassed) =>
      this.#settle(requestId, hasPassed ? undefined : new Error('this read must run on the main thread')),
    found: (requestId, found) => this.#settle(requestId, found),
    readFailed: (requestId, code, message) =>
      this.#settle(requestId, new DcacheError(code, message, { statesOutcome: true })),
    readTooLarge: (requestId, bytes) => this.#settle(requestId, new ValuesTooLargeError(bytes)),
    data: (id, bytes) => this.#targets.get(id)?.receive(bytes),
    accepted: (id, bytes) => this.#targets.get(id)?.onAcknowledged(bytes),
    end: (id) => this.#targets.get(id)?.receiveEnd(),
    close: (id) => this.#targets.get(id)?.receiveClose(),
    finished: (id, status) => this.#targets.get(id)?.onFinished?.(status),
    authenticated: (id) => this.#targets.get(id)?.onAuthenticated?.(),
    plain: (id, receivedBytes, state) => this.#targets.get(id)?.onIdle?.(receivedBytes, state),
  };
}
