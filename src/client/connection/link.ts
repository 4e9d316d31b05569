import { realClock } from '#base';
import {
  CallError,
  type CallLimits,
  type CallSetup,
  type ClientSession,
  clientStreamCall,
  duplexCall,
  type RequestHeaders,
  requestHeaders,
  Status,
  serverStreamCall,
  unaryCall,
} from '#grpc/client';
import {
  addressesMetadata,
  adminService,
  cacheService,
  cacheServiceV1,
  errorMetadata,
  type GrpcMethod,
  v1GetManyRequest,
} from '#protocol';
import { ConnectError } from '../errors/connect-fault.ts';
import { ClientError, connectionFailure, type Failure, toFailure } from '../errors/errors.ts';
import type { TlsOptions } from '../options/tls.ts';
import type { AttemptSpan } from './call-span.ts';
import { Channel } from './channel.ts';
import type { Activity, ProbeResult, StallDetector, WatchedServer } from './stall-detector.ts';

export interface LinkOptions {
  readonly tls: TlsOptions | undefined;
  readonly token: string | undefined;
}

/** The limits of one attempt. */
export interface AttemptOptions<Response = unknown> {
  /** The deadline, on `realClock`. */
  readonly deadlineMs: number;
  readonly signal: AbortSignal | undefined;
  /**
   * The deadline for connecting, on the same clock. If it passes, the attempt fails without sending anything. Defaults
   * to `deadlineMs`.
   */
  readonly connectByMs?: number | undefined;
  readonly span?: AttemptSpan | undefined;
  /** Whether the attempt may be ended early if the server stalls, because the caller then tries another server. */
  readonly isMovable?: boolean;
  readonly needsLeader?: boolean;
  readonly isWrite?: boolean;
  /** Whether an earlier attempt ended because the client moved its calls away from that server. */
  readonly hasMoved?: boolean | undefined;
  /** Whether an earlier attempt of this write may have been applied. */
  readonly isRepeat?: boolean | undefined;
  /** If set, an attempt that is moved keeps running on this server, and is passed to this function. */
  readonly onMoved?: ((attempt: MovedAttempt<Response>) => void) | undefined;
}

/** An attempt that may still get its response, although the call has continued on another server. */
export interface MovedAttempt<Response> {
  readonly response: Promise<Response>;
  readonly cancel: () => void;
}

/** Thrown when a single attempt fails. `failure` tells the caller whether it is safe to retry. */
export class AttemptError extends Error {
  readonly failure: Failure;

  constructor(failure: Failure) {
    super(failure.error.message, { cause: failure.error });
    this.failure = failure;
  }
}

/** The initial and maximum time between the probes of an avoided server. */
const initialBackoffMs = 250;
const maxBackoffMs = 5_000;
/** A probe may have to wait for an election. */
const probeTimeoutMs = 3_000;
/** A server that has completed a write within this time, plus the time for an upload, keeps its running writes. */
const recentReplyMs = 200;
const probeRequest = v1GetManyRequest([], 'linearizable');

/** Tells the server that this client accepts a server list without addresses. */
const optionalAddresses = { name: addressesMetadata, value: 'optional' };
const userAgent = { name: 'user-agent', value: 'dcache-client' };

/**
 * Sends calls to one server, connecting on first use, and tracks whether that server should be avoided. A link never
 * retries: that is left to the `Caller`, because a discovered address must be verified again after each reconnect.
 */
export class Link implements WatchedServer {
  readonly address: string;
  readonly #channel: Channel;
  readonly #makeHeaders: (path: string) => RequestHeaders;
  /** Keyed by method path. */
  readonly #headers = new Map<string, RequestHeaders>();
  /** The number of running calls, including those that are waiting for a connection. */
  #activeCallCount = 0;
  #isRetired = false;
  #backoffMs = 0;
  /** The `realClock` time of the next probe while the server is avoided. Infinite during that probe. */
  #probeAtMs: number | undefined;
  readonly #stalls: StallDetector<Link> | undefined;
  /** The number of streams whose next message is overdue. */
  #overdueCount = 0;
  /** The number of running calls that need a leader. */
  #leaderCallCount = 0;
  /** How many of those are reads, which also need an up-to-date replica. */
  #leaderReadCount = 0;
  /** When a write last completed while reads were waiting. */
  #writeReplyAtMs = Number.NEGATIVE_INFINITY;
  #replyMs = 0;
  #replyCount = 0;
  #progressCount = 0;
  #moving = new AbortController();

  constructor(address: string, { tls, token }: LinkOptions, stalls?: StallDetector<Link>) {
    this.#stalls = stalls;
    this.address = address;
    this.#channel = new Channel(address, tls);
    const headersOf = requestHeaders(tls?.serverName ?? address, tls !== undefined);
    const authorization = token === undefined ? [] : [{ name: 'authorization', value: `Bearer ${token}` }];
    this.#makeHeaders = (path) =>
      headersOf(path, [
        userAgent,
        ...(path === cacheService.getServers.path ? [optionalAddresses] : []),
        // `identify` goes to addresses that are not verified yet, so it must not reveal the token.
        ...(path === adminService.identify.path ? [] : authorization),
      ]);
  }

  /** Whether other servers should be preferred, because this one has not served a call or a probe since it failed. */
  get isDown(): boolean {
    return this.#probeAtMs !== undefined;
  }

  /** Aborted when the client next moves its calls away from this server. Streams should then move too. */
  get moving(): AbortSignal {
    return this.#moving.signal;
  }

  /** Whether the link currently has a usable connection. */
  get isConnected(): boolean {
    return this.#channel.session !== undefined;
  }

  /** An opaque identifier for the current connection, or undefined while disconnected. */
  get connection(): object | undefined {
    return this.#channel.session;
  }

  /** Sends a call once. Rejects with an `AttemptError`. */
  async call<Request, Response>(
    method: GrpcMethod<Request, Response>,
    request: Request,
    options: AttemptOptions<Response>,
  ): Promise<Response> {
    const { isMovable, needsLeader, isWrite } = options;
    const isLeaderRead = needsLeader && !isWrite;
    const moving = this.#moving;
    const startMs = realClock.monotonicMs();
    options.span?.onAttempt(this.address);
    this.#activeCallCount++;
    if (needsLeader) this.#leaderCallCount++;
    if (isLeaderRead) this.#leaderReadCount++;
    try {
      const session = this.#channel.session ?? (await this.#connect(options));
      if (isMovable) this.#stalls?.watch(this);
      const setup = this.#createCallSetup(session, method, options);
      const response = await (options.onMoved
        ? callUntilMoved(setup, request, options.onMoved)
        : unaryCall(setup, request));
      if (isMovable) this.#countReply(options, startMs);
      // A server that is cut off or stuck still lists the members and identifies itself. It may also complete the writes
      // that stayed when its other calls moved.
      if (this.isDown && isMovable && moving === this.#moving && method.path !== cacheService.getServers.path)
        this.#markUp();
      return response;
    } catch (thrown) {
      const error = this.#recordFailure(thrown, options.signal);
      if (isMovable && error instanceof AttemptError) {
        // A rejected condition, for example, is a reply like any other.
        if (error.failure.kind === 'final') this.#countReply(options, startMs);
        // The bytes of a server's other errors must not look like a large response in transit.
        else if (thrown instanceof CallError && thrown.metadata.get(errorMetadata).length > 0) this.#replyCount++;
      }
      throw error;
    } finally {
      if (needsLeader) this.#leaderCallCount--;
      if (isLeaderRead) this.#leaderReadCount--;
      this.#endCall();
    }
  }

  /** Reports that a stream's next message is overdue, until you call the result. */
  expectMessage(): () => void {
    this.#overdueCount++;
    this.#stalls?.watch(this);
    return () => void this.#overdueCount--;
  }

  activity(): Activity {
    const { session } = this.#channel;
    const oldest = session?.movableCalls().next().value;
    return {
      // Without a connection, a probe would reconnect, and send the token to an address that is no longer verified.
      isWaiting: session !== undefined && (oldest !== undefined || this.#overdueCount > 0),
      uploadMs: session?.uploadMs ?? 0,
      replyMs: this.#replyMs,
      replies: this.#replyCount,
      progress: this.#progressCount,
      receivedBytes: session?.receivedBytes ?? 0,
    };
  }

  async probe(): Promise<ProbeResult> {
    const options = { deadlineMs: realClock.monotonicMs() + probeTimeoutMs, signal: undefined };
    try {
      const session = this.#channel.session ?? (await this.#connect(options));
      await unaryCall(this.#createCallSetup(session, cacheServiceV1.getMany, options), probeRequest);
      return 'ok';
    } catch (error) {
      // Even a rejection, for example of the token, shows that the server responds.
      return error instanceof CallError && toFailure(error, this.address).kind === 'final' ? 'rejected' : 'failed';
    }
  }

  /** If the server is avoided and a probe is due, finds out in the background whether it has recovered. */
  probeIfDue(): void {
    if (this.#probeAtMs === undefined) return;
    const startMs = realClock.monotonicMs();
    if (startMs < this.#probeAtMs) return;
    this.#probeAtMs = Number.POSITIVE_INFINITY;
    void this.probe().then((result) => {
      if (!this.isDown) return;
      if (result === 'failed') return this.#markDown();
      this.#markUp();
      this.#stalls?.onRecovery(this, realClock.monotonicMs() - startMs);
    });
  }

  moveCalls(): void {
    this.#markDown();
    // The reads may merely be queued behind many writes. Repeating those would add to an overload.
    const { session } = this.#channel;
    const completesWrites = realClock.monotonicMs() - this.#writeReplyAtMs < recentReplyMs + (session?.uploadMs ?? 0);
    for (const call of [...(session?.movableCalls() ?? [])]) if (!(call.isWrite && completesWrites)) call.move();
    const moving = this.#moving;
    this.#moving = new AbortController();
    moving.abort(new Error('the server stopped responding'));
  }

  /** Returns the messages of a response stream, as fast as the caller reads them. Rejects with an `AttemptError`. */
  async *download<Request, Response>(
    method: GrpcMethod<Request, Response>,
    request: Request,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<Response> {
    this.#activeCallCount++;
    try {
      const session = this.#channel.session ?? (await this.#connect({ signal }));
      yield* serverStreamCall(this.#createCallSetup(session, method, { signal }), request);
    } catch (error) {
      throw this.#recordFailure(error, signal);
    } finally {
      this.#endCall();
    }
  }

  /**
   * Opens a bidirectional stream and waits for it to end. `begin` receives a function that sends requests, and returns
   * the response handler. Rejects with an `AttemptError`.
   */
  duplexStream<Request, Response>(
    method: GrpcMethod<Request, Response>,
    signal: AbortSignal,
    begin: (send: (request: Request) => void) => (response: Response) => void,
  ): Promise<void> {
    return this.#stream(method, { signal }, (setup) => duplexCall(setup, begin));
  }

  /**
   * Streams `requests` to the server, with backpressure. Rejects with an `AttemptError`, or with any error that
   * `requests` throws.
   */
  upload<Request, Response>(
    method: GrpcMethod<Request, Response>,
    requests: AsyncIterable<Request>,
    options: AttemptOptions,
  ): Promise<Response> {
    options.span?.onAttempt(this.address);
    return this.#stream(method, options, (setup) => clientStreamCall(setup, requests));
  }

  /** Closes the link once its pending calls have finished. The caller must not start new calls on it. */
  retire(): void {
    this.#isRetired = true;
    if (this.#activeCallCount === 0) this.close();
  }

  /** Cancels all calls and closes all connections. */
  close(): void {
    this.#channel.close();
  }

  async #stream<Request, Response, Result>(
    method: GrpcMethod<Request, Response>,
    limits: CallLimits,
    run: (setup: CallSetup<Request, Response>) => Promise<Result>,
  ): Promise<Result> {
    this.#activeCallCount++;
    try {
      return await run(this.#createCallSetup(this.#channel.session ?? (await this.#connect(limits)), method, limits));
    } catch (error) {
      throw this.#recordFailure(error, limits.signal);
    } finally {
      this.#endCall();
    }
  }

  #connect({
    connectByMs,
    deadlineMs,
    signal,
  }: CallLimits & Pick<AttemptOptions, 'connectByMs'>): Promise<ClientSession> {
    return this.#channel.connect(connectByMs ?? deadlineMs ?? Number.POSITIVE_INFINITY, signal);
  }

  #createCallSetup<Request, Response>(
    session: ClientSession,
    method: GrpcMethod<Request, Response>,
    {
      deadlineMs,
      signal,
      span,
      isMovable,
      isWrite,
      hasMoved,
      isRepeat,
    }: CallLimits & Pick<AttemptOptions, 'span' | 'isRepeat'>,
  ): CallSetup<Request, Response> {
    let headers = this.#headers.get(method.path);
    if (!headers) {
      headers = this.#makeHeaders(method.path);
      this.#headers.set(method.path, headers);
    }
    const metadata = isRepeat ? [...(span?.metadata ?? []), 'dcache-repeat', '1'] : span?.metadata;
    return { session, method, headers, deadlineMs, signal, metadata, isMovable, isWrite, hasMoved };
  }

  /**
   * Marks an unreachable server as down, and returns the error to throw: an `AttemptError` for a call or connection
   * error, and any other error unchanged.
   */
  #recordFailure(error: unknown, signal: AbortSignal | undefined): unknown {
    if (!(error instanceof CallError || error instanceof ConnectError)) return error;
    if (signal?.aborted || this.#channel.isClosed) {
      const kind = error instanceof ConnectError || error.isUnprocessed ? 'undone' : 'unknown';
      return new AttemptError({ kind, isLinkDown: false, error: cancellationError(signal) });
    }
    const failure =
      error instanceof CallError ? toFailure(error, this.address) : connectionFailure(this.address, error, error.fault);
    // All calls on a connection fail together, which counts as one failure.
    if (failure.isLinkDown && !this.isDown) this.#markDown();
    return new AttemptError(failure);
  }

  #markDown(): void {
    this.#backoffMs = Math.min(maxBackoffMs, Math.max(initialBackoffMs, this.#backoffMs * 2));
    this.#probeAtMs = realClock.monotonicMs() + this.#backoffMs;
  }

  #markUp(): void {
    this.#backoffMs = 0;
    this.#probeAtMs = undefined;
  }

  /**
   * A reply that needs no leader shows nothing about the calls that do. A write shows nothing about reads, because a
   * follower with a hung disk still forwards writes.
   */
  #countReply({ needsLeader, isWrite }: Pick<AttemptOptions, 'needsLeader' | 'isWrite'>, startMs: number): void {
    const nowMs = realClock.monotonicMs();
    this.#replyCount++;
    if (needsLeader) this.#replyMs = nowMs - startMs;
    if (isWrite && this.#leaderReadCount > 0) this.#writeReplyAtMs = nowMs;
    else if (needsLeader || this.#leaderCallCount === 0) this.#progressCount++;
  }

  #endCall(): void {
    if (--this.#activeCallCount === 0 && this.#isRetired) this.close();
  }
}

/** Returns the error for a call that was cancelled by its signal or by `close`. */
export function cancellationError(signal: AbortSignal | undefined): ClientError {
  return signal?.aborted
    ? new ClientError('aborted', 'the call was aborted', { cause: signal.reason })
    : new ClientError('closed', 'the client was closed');
}

/** Like `unaryCall`, but passes a moved attempt to `onMoved` instead of cancelling it. */
function callUntilMoved<Request, Response>(
  setup: CallSetup<Request, Response>,
  request: Request,
  onMoved: (attempt: MovedAttempt<Response>) => void,
): Promise<Response> {
  return new Promise((resolve, reject) => {
    const onMove = (cancel: () => void): void => {
      onMoved({ response, cancel });
      reject(new CallError(Status.deadlineExceeded, 'the server stopped responding'));
    };
    const response = unaryCall({ ...setup, onMove }, request);
    response.then(resolve, reject);
  });
}
