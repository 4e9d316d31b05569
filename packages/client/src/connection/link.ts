import { setMaxListeners } from 'node:events';
import { addressesMetadata, adminService, cacheService, type GrpcMethod } from '@dcache/protocol';
import { connectivityState, Client as GrpcClient, Metadata, type ServiceError } from '@grpc/grpc-js';
import { type ConnectFault, noAnswer, speaksNoTls, wantsTls } from '../errors/connect-fault.js';
import { ClientError, type Failure, noConnection, toFailure } from '../errors/errors.js';
import { splitAddress } from '../options/address.js';
import type { TlsOptions } from '../options/tls.js';
import { LinkCredentials } from './credentials.js';
import { abortableTarget } from './dial.js';
import { answersHttp2, answersTls } from './probe.js';

export interface LinkOptions {
  readonly tls: TlsOptions | undefined;
  readonly token: string | undefined;
}

/** The limits of one attempt. */
export interface AttemptOptions {
  /** According to `performance.now()`. */
  readonly deadlineMs: number;
  readonly signal: AbortSignal | undefined;
  /**
   * Latest time for a connection, on the same clock. Without one, the attempt fails and nothing was sent. Default
   * `deadlineMs`.
   */
  readonly connectByMs?: number | undefined;
}

/** A failed attempt, and what to do next. */
export class AttemptError extends Error {
  readonly failure: Failure;

  constructor(failure: Failure) {
    super(failure.error.message, { cause: failure.error });
    this.failure = failure;
  }
}

/** How long an unreachable server is avoided. It doubles up to the second value. */
const firstDownMs = 250;
const lastDownMs = 5_000;
/** Time limit for the test connection to an address. */
const probeMs = 1_000;

/** The gRPC channel to one server. The first call connects. */
export class Link {
  readonly address: string;
  readonly #grpc: GrpcClient;
  readonly #token: string | undefined;
  readonly #credentials: LinkCredentials;
  readonly #closing = new AbortController();
  /** The result of the test connection, after a connection was closed without an answer. */
  #probing: Promise<ConnectFault | undefined> | undefined;
  readonly #calls = new Set<{ cancel(): void }>();
  #isRetired = false;
  #isClosed = false;
  #downMs = 0;
  #downUntilMs = 0;
  #period: symbol | undefined;

  constructor(address: string, options: LinkOptions) {
    this.address = address;
    this.#token = options.token;
    this.#credentials = new LinkCredentials(splitAddress(address).host, options.tls);
    // A name can have many addresses, and each connection adds a listener.
    setMaxListeners(0, this.#closing.signal);
    const dial = abortableTarget(address, this.#closing.signal);
    this.#grpc = new GrpcClient(dial.target, this.#credentials, {
      ...dial.options,
      'grpc.max_receive_message_length': -1,
      'grpc.max_send_message_length': -1,
      // The `Caller` decides what can be sent again.
      'grpc.enable_retries': 0,
      // Use a separate channel, so that closing it frees its connection.
      'grpc.use_local_subchannel_pool': 1,
      'grpc.initial_reconnect_backoff_ms': 100,
      'grpc.min_reconnect_backoff_ms': 100,
      'grpc.max_reconnect_backoff_ms': 2_000,
      'grpc.keepalive_time_ms': 15_000,
      'grpc.keepalive_timeout_ms': 5_000,
      ...(options.tls?.serverName === undefined
        ? {}
        : {
            'grpc.default_authority': options.tls.serverName,
          }),
    });
  }

  /** Whether it failed recently. Prefer other servers then. */
  get isDown(): boolean {
    return performance.now() < this.#downUntilMs;
  }

  /** Whether there is a connection now. */
  get isConnected(): boolean {
    return !this.#isClosed && this.#grpc.getChannel().getConnectivityState(false) === connectivityState.READY;
  }

  /** Identifies the present connection. Undefined without one. */
  get connection(): symbol | undefined {
    return this.#periodOf(connectivityState.READY);
  }

  /** Sends a call once. Rejects with an `AttemptError`. */
  async call<Request, Response>(
    method: GrpcMethod<Request, Response>,
    request: Request,
    options: AttemptOptions,
  ): Promise<Response> {
    // The whole call is in the set, including its connection. Otherwise, a retired link would close between the two.
    const whole = { cancel: () => {} };
    this.#calls.add(whole);
    try {
      // A call that ends while it waits for a connection was not sent.
      if (!this.isConnected) await this.#connect(options, options.connectByMs ?? options.deadlineMs, whole);
      return await this.#attempt(options, (settle) =>
        this.#grpc.makeUnaryRequest(
          method.path,
          method.requestSerialize,
          method.responseDeserialize,
          request,
          this.#metadata(method.path),
          { deadline: toDeadline(options) },
          settle,
        ),
      );
    } finally {
      this.#settled(whole);
    }
  }

  /** Returns the messages of a response stream, as fast as the caller reads them. Rejects with an `AttemptError`. */
  async *download<Request, Response>(
    method: GrpcMethod<Request, Response>,
    request: Request,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<Response> {
    const call = this.#grpc.makeServerStreamRequest(
      method.path,
      method.requestSerialize,
      method.responseDeserialize,
      request,
      this.#metadata(),
    );
    const contentType = watchType(call);
    const abort = (): void => call.cancel();
    signal?.addEventListener('abort', abort, { once: true });
    if (signal?.aborted) abort();
    this.#calls.add(call);
    try {
      yield* call as AsyncIterable<Response>;
    } catch (error) {
      throw await this.#failed(
        error as ServiceError,
        { deadlineMs: performance.now() + probeMs, signal },
        contentType(),
      );
    } finally {
      signal?.removeEventListener('abort', abort);
      call.cancel();
      this.#settled(call);
    }
  }

  /**
   * Opens a stream in both directions and waits for its end. `begin` receives a function to send messages, and returns
   * one that receives them. Rejects with an `AttemptError`.
   */
  async talk<Request, Response>(
    method: GrpcMethod<Request, Response>,
    signal: AbortSignal,
    begin: (send: (request: Request) => void) => (response: Response) => void,
  ): Promise<void> {
    const call = this.#grpc.makeBidiStreamRequest(
      method.path,
      method.requestSerialize,
      method.responseDeserialize,
      this.#metadata(),
    );
    const contentType = watchType(call);
    const abort = (): void => call.cancel();
    signal.addEventListener('abort', abort, { once: true });
    if (signal.aborted) abort();
    this.#calls.add(call);
    try {
      await new Promise<void>((resolve, reject) => {
        call.on('error', reject);
        call.on('end', resolve);
        call.on(
          'data',
          begin((request) => void call.write(request)),
        );
      });
    } catch (error) {
      throw await this.#failed(
        error as ServiceError,
        { deadlineMs: performance.now() + probeMs, signal },
        contentType(),
      );
    } finally {
      signal.removeEventListener('abort', abort);
      call.cancel();
      this.#settled(call);
    }
  }

  /** Sends `requests` as a stream, as fast as the server reads them. Rejects with an `AttemptError`. */
  async upload<Request, Response>(
    method: GrpcMethod<Request, Response>,
    requests: AsyncIterable<Request>,
    options: AttemptOptions,
  ): Promise<Response> {
    let feed: Promise<void> = Promise.resolve();
    const response = this.#attempt<Response>(options, (settle) => {
      const call = this.#grpc.makeClientStreamRequest(
        method.path,
        method.requestSerialize,
        method.responseDeserialize,
        this.#metadata(),
        { deadline: toDeadline(options) },
        settle,
      );
      feed = sendAll(call, requests);
      return call;
    });
    // The server may refuse before it has received everything, and the source may fail before the server has the end.
    const [sent, answer] = await Promise.allSettled([feed, response]);
    if (sent.status === 'rejected' && !(sent.reason instanceof StreamEnded)) throw sent.reason;
    if (answer.status === 'rejected') throw answer.reason;
    return answer.value;
  }

  /** Accepts no new calls, and closes when the running ones have ended. */
  retire(): void {
    this.#isRetired = true;
    if (this.#calls.size === 0) this.close();
  }

  /** Ends all calls and closes the channel. */
  close(): void {
    this.#isClosed = true;
    // Closing the channel alone would not end the calls.
    for (const call of this.#calls) call.cancel();
    this.#grpc.close();
    this.#credentials.close();
    this.#closing.abort();
  }

  /**
   * Waits until there is a connection or the attempt has failed. A failure is reported by the call itself. If the time
   * is over, the connection attempt continues for a later call. `close` cancels `waiting`.
   */
  async #connect(options: AttemptOptions, byMs: number, waiting: { cancel(): void }): Promise<void> {
    const { signal } = options;
    const channel = this.#grpc.getChannel();
    const onAbort = (): void => waiting.cancel();
    signal?.addEventListener('abort', onAbort, { once: true });
    try {
      while (!this.#isClosed && !signal?.aborted) {
        const state = channel.getConnectivityState(true);
        if (state !== connectivityState.IDLE && state !== connectivityState.CONNECTING) return;
        const leftMs = Math.ceil(byMs - performance.now());
        if (leftMs <= 0) {
          const cause = new Error('no connection in time');
          throw await this.#down(
            noConnection(this.address, cause, this.#credentials.fault ?? noAnswer),
            cause,
            options,
          );
        }
        await new Promise<void>((resolve) => {
          waiting.cancel = resolve;
          channel.watchConnectivityState(state, new Date(Date.now() + leftMs), () => resolve());
        });
      }
    } finally {
      signal?.removeEventListener('abort', onAbort);
    }
  }

  #attempt<Response>(
    options: AttemptOptions,
    start: (settle: (error: ServiceError | null, response?: Response) => void) => StartedCall,
  ): Promise<Response> {
    return new Promise((resolve, reject) => {
      const { signal } = options;
      const rejectUnsent = (): void =>
        reject(new AttemptError({ kind: 'undone', isLinkDown: false, error: stopped(signal) }));
      if (this.#isClosed || signal?.aborted) {
        rejectUnsent();
        return;
      }
      const outage = this.#currentOutage();
      const call = start((error, response) => {
        signal?.removeEventListener('abort', abort);
        // An abort can overtake gRPC's report that there is no connection. Within one outage, nothing can have been sent.
        if (error && signal?.aborted && outage && outage === this.#currentOutage()) rejectUnsent();
        else if (error) this.#failed(error, options, contentType()).then(reject, reject);
        else {
          this.#probing = undefined;
          this.#downMs = 0;
          this.#downUntilMs = 0;
          resolve(response as Response);
        }
        this.#settled(call);
      });
      const contentType = watchType(call);
      this.#calls.add(call);
      const abort = (): void => call.cancel();
      signal?.addEventListener('abort', abort, { once: true });
    });
  }

  /** Identifies the period in which connections fail. Undefined outside of one. */
  #currentOutage(): symbol | undefined {
    return this.#periodOf(connectivityState.TRANSIENT_FAILURE);
  }

  /** Identifies the time since the channel has entered `state`. Undefined if it has another state. */
  #periodOf(state: connectivityState): symbol | undefined {
    const channel = this.#grpc.getChannel();
    if (channel.getConnectivityState(false) !== state) return undefined;
    if (!this.#period) {
      this.#period = Symbol('period');
      channel.watchConnectivityState(state, Number.POSITIVE_INFINITY, () => (this.#period = undefined));
    }
    return this.#period;
  }

  async #failed(error: ServiceError, options: AttemptOptions, contentType: string | undefined): Promise<AttemptError> {
    const { signal } = options;
    if (signal?.aborted || this.#isClosed)
      return new AttemptError({ kind: 'unknown', isLinkDown: false, error: stopped(signal) });
    return this.#down(toFailure(error, this.address, this.#credentials.fault, contentType), error, options);
  }

  /**
   * If the server could not be reached, avoids it for some time. If the reason is uncertain, makes a test connection.
   */
  async #down(failure: Failure, cause: Error, options: AttemptOptions): Promise<AttemptError> {
    if (failure.isLinkDown) {
      this.#downMs = Math.min(lastDownMs, Math.max(firstDownMs, this.#downMs * 2));
      this.#downUntilMs = performance.now() + this.#downMs;
    }
    if (failure.fault?.isGuess) {
      const known = await this.#probe(options);
      if (known) return new AttemptError(noConnection(this.address, cause, known));
    }
    return new AttemptError(failure);
  }

  /** Checks whether only one side uses TLS. Uses one test connection, and another only after a successful call. */
  #probe({ deadlineMs, signal }: AttemptOptions): Promise<ConnectFault | undefined> {
    const target = splitAddress(this.address);
    const ms = Math.min(probeMs, deadlineMs - performance.now());
    const ends = signal ? AbortSignal.any([signal, this.#closing.signal]) : this.#closing.signal;
    this.#probing ??= this.#credentials._isSecure()
      ? answersHttp2(target, ms, ends).then((does) => (does ? speaksNoTls : undefined))
      : answersTls(target, ms, ends).then((does) => (does ? wantsTls : undefined));
    return this.#probing;
  }

  #settled(call: { cancel(): void }): void {
    this.#calls.delete(call);
    if (this.#isRetired && this.#calls.size === 0) this.close();
  }

  #metadata(path?: string): Metadata {
    const metadata = new Metadata();
    if (path === cacheService.getServers.path) metadata.set(addressesMetadata, 'optional');
    if (this.#token !== undefined && path !== adminService.identify.path)
      metadata.set('authorization', `Bearer ${this.#token}`);
    return metadata;
  }
}

interface StartedCall {
  cancel(): void;
  once(event: 'metadata', listener: (head: Metadata) => void): unknown;
}

/** Records the content type of the response headers, because an error contains only the trailers. */
function watchType(call: StartedCall): () => string | undefined {
  let type: string | undefined;
  call.once('metadata', (head) => {
    type = head.get('content-type')[0]?.toString();
  });
  return () => type;
}

/** The server answered or disconnected before everything was sent. */
class StreamEnded extends Error {}

async function sendAll<Request>(
  call: NodeJS.EventEmitter & { write(message: Request): boolean; end(): void; cancel(): void },
  requests: AsyncIterable<Request>,
): Promise<void> {
  // The source may wait for a person, so stop waiting when the call is over.
  const over = new Promise<undefined>((resolve) => call.once('status', () => resolve(undefined)));
  const source = requests[Symbol.asyncIterator]();
  try {
    for (;;) {
      const next = await Promise.race([over, source.next()]);
      if (next === undefined) {
        source.return?.().catch(() => {});
        throw new StreamEnded();
      }
      if (next.done) break;
      if (!call.write(next.value)) await drainedOrOver(call);
    }
    call.end();
  } catch (error) {
    call.cancel();
    throw error;
  }
}

function drainedOrOver(call: NodeJS.EventEmitter): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      call.off('drain', done);
      call.off('status', done);
      resolve();
    };
    call.on('drain', done);
    call.on('status', done);
  });
}

/** The error of a call that its signal or `close` has ended. */
export function stopped(signal: AbortSignal | undefined): ClientError {
  return signal?.aborted
    ? new ClientError('aborted', 'the call was aborted', { cause: signal.reason })
    : new ClientError('closed', 'the client was closed');
}

/** gRPC uses the wall clock, but the remaining time is measured with the monotonic clock. */
function toDeadline(options: AttemptOptions): number {
  return Date.now() + Math.max(1, options.deadlineMs - performance.now());
}
