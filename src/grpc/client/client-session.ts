import type { Socket } from 'node:net';
import { type Clock, realClock, realTimers, SocketWriter } from '#base';
import { ClientConnection } from '../core/client-connection.ts';
import type { ClientEvents } from '../core/connection-events.ts';
import type { FixedHeader } from '../core/header-encoder.ts';
import { ErrorCode, errorName, type Http2Error } from '../core/http2-error.ts';
import { Deadlines } from '../deadlines.ts';
import { Status } from '../status.ts';
import { type CallLimits, type CallListener, ClientCall, type ClientCallHost } from './client-call.ts';
import { ClientKeepalive, type PingInterval } from './client-keepalive.ts';
import { UploadRate } from './upload-rate.ts';

export interface ClientSessionOptions {
  /** Maximum size of a received message in bytes. Default 4 MiB, as in other gRPC implementations. */
  readonly maxMessageBytes?: number;
  readonly clock?: Clock;
  /** The idle time before a PING. Share it between connections to one server, which may demand a longer interval. */
  readonly pingInterval?: PingInterval | undefined;
  /** The first stream ID. Tests set it near the maximum. Default 1. */
  readonly firstStream?: number;
  /** Called when the server's settings arrive, which confirms that it speaks HTTP/2. */
  readonly onReady?: () => void;
  /** Called once the socket is closed and all calls have ended. `violation` is set if the server violated HTTP/2. */
  readonly onClose?: (violation: Http2Error | undefined) => void;
}

/**
 * The connection is closed if the server sends more than this many PING and SETTINGS frames while the socket is full.
 * Each frame adds an acknowledgement to the output, which would otherwise grow without limit.
 */
const maxUnreadAcknowledgements = 10_000;
const pingFrameBytes = 17;
/** Large messages are written to the socket in bursts of this size, which bounds the delay for a new call. */
const burstBytes = 262_144;

/**
 * A client connection, which ties together the socket, the HTTP/2 state and the calls. It queues calls while no stream
 * is available, and enforces deadlines and keepalive. It never retries a call, and keeps the process alive only while
 * calls are active.
 */
export class ClientSession implements ClientCallHost {
  readonly connection: ClientConnection<ClientCall>;
  readonly maxMessageBytes: number;
  readonly #socket: Socket;
  readonly #options: ClientSessionOptions;
  readonly #clock: Clock;
  readonly #writer: SocketWriter;
  readonly #deadlines: Deadlines<ClientCall>;
  readonly #keepalive: ClientKeepalive;
  /** Calls waiting for a stream, in order, because the server has reached its stream limit or is not reading. */
  readonly #queuedCalls = new Set<ClientCall>();
  readonly #drainWaiters = new Set<ClientCall>();
  readonly #uploadRate = new UploadRate();
  #callCount = 0;
  #isFlushScheduled = false;
  /** How many PING and SETTINGS frames had been acknowledged when the socket filled up. Undefined while it has room. */
  #acksWhenSocketFilled: number | undefined;
  /** Why calls fail if the connection ends now. */
  #endReason = 'the connection was closed';
  #endStatus: number = Status.unavailable;

  /** Takes over a connected socket, which may be paused. Received chunks are not retained after their `data` event. */
  constructor(socket: Socket, options: ClientSessionOptions = {}) {
    this.#socket = socket;
    this.#options = options;
    this.#clock = options.clock ?? realClock;
    this.maxMessageBytes = options.maxMessageBytes ?? 4_194_304;
    this.#writer = new SocketWriter(socket);
    this.#deadlines = new Deadlines(this.#clock);
    this.connection = new ClientConnection(this.#createEventHandlers(), {}, options.firstStream);
    this.#keepalive = new ClientKeepalive(
      this.#clock,
      {
        hasCalls: () => this.#callCount > 0,
        ping: () => this.connection.ping(),
        onDead: () => this.#abandon('the server did not respond to a PING'),
        onUnused: () => this.close(),
      },
      options.pingInterval,
    );
    socket.on('data', (chunk: Buffer) => this.#onChunk(chunk));
    socket.on('drain', () => this.#onDrain());
    socket.on('error', (error) => this.#abandon(`the connection failed: ${error.message}`));
    socket.on('end', () => this.#abandon(this.#endReason));
    socket.on('close', () => {
      this.#abandon(this.#endReason);
      options.onClose?.(this.#violation);
    });
    socket.unref();
    socket.resume();
    this.#flush();
  }

  /**
   * Whether new calls can be sent. Once false after `onReady`, it stays false, and running calls may still complete.
   */
  get isUsable(): boolean {
    return this.connection.isReady && !this.connection.isDraining;
  }

  get receivedBytes(): number {
    return this.#socket.bytesRead;
  }

  /** The longest time that the oldest of `movableCalls` should need to reach the server. */
  get uploadMs(): number {
    return this.#uploadRate.estimateMs(this.movableCalls());
  }

  /** The running calls that have a deadline and `isMovable`, oldest first. `move` ends one before its deadline. */
  *movableCalls(): Generator<Pick<ClientCall, 'requestBytes' | 'isWrite' | 'hasMoved' | 'move'>, undefined> {
    for (const call of this.#deadlines.calls) if (call.isMovable) yield call;
  }

  /** Starts a call. `headers` is a result of `requestHeaders`. The listener may be called before this returns. */
  start(headers: readonly FixedHeader[], limits: CallLimits, listener: CallListener): ClientCall {
    const call = new ClientCall(this, headers, limits, listener);
    if (this.#callCount++ === 0 && !this.connection.isClosed) this.#socket.ref();
    if (limits.signal?.aborted) call.cancel();
    else if (this.connection.isDraining) this.#refuse(call);
    else {
      const nowMs = this.#clock.monotonicMs();
      this.#keepalive.onCall(nowMs);
      if (limits.deadlineMs !== undefined) this.#deadlines.add(call, nowMs);
      if (this.#queuedCalls.size === 0 && this.#canOpen) call.open(nowMs);
      else this.#queuedCalls.add(call);
    }
    return call;
  }

  /** Cancels all calls and closes the connection immediately. */
  close(): void {
    this.#endStatus = Status.cancelled;
    this.#endReason = 'the client closed the connection';
    this.connection.close(ErrorCode.noError, '');
    this.#flush();
  }

  /** Returns whether the socket is full. If so, `call.onDrain()` is called when it has room again. */
  waitForDrainIfFull(call: ClientCall): boolean {
    // Check pending output too, because a sender that never yields would not see the socket fill up.
    if (!this.#isSocketFull && this.connection.outputBytes < this.#socket.writableHighWaterMark) return false;
    this.#drainWaiters.add(call);
    return true;
  }

  onCallEnd(call: ClientCall): void {
    this.#deadlines.delete(call);
    if (call.isMovable && this.#uploadRate.isMeasurable(call.requestBytes))
      this.#uploadRate.record(call.requestBytes, this.#clock.monotonicMs() - call.openedAtMs, call.isSuccess);
    if (this.#drainWaiters.size > 0) this.#drainWaiters.delete(call);
    // On a closed socket, each `unref` would add a listener.
    if (--this.#callCount === 0 && !this.#socket.destroyed) this.#socket.unref();
    if (this.#queuedCalls.size === 0 && !this.connection.isDraining) return;
    this.#queuedCalls.delete(call);
    // The flush gives the free stream to a queued call, or closes a draining connection after its last call.
    this.#flushSoon();
  }

  #createEventHandlers(): ClientEvents<ClientCall> {
    return {
      response: (stream, status, headers, isEnd) => stream.owner!.onResponse(status, headers, isEnd),
      data: (stream, bytes, start, end, isEnd) => stream.owner!.onData(bytes, start, end, isEnd),
      trailers: (stream, headers) => stream.owner!.onTrailers(headers),
      reset: (stream, code, fault) =>
        this.connection.isClosed ? this.#failWithConnection(stream.owner!) : stream.owner!.onReset(code, fault),
      drained: (stream) => {
        if (!this.waitForDrainIfFull(stream.owner!)) stream.owner!.onDrain();
      },
      goAway: (code, reason) => {
        if (code === ErrorCode.noError) return;
        if (code === ErrorCode.enhanceYourCalm && reason === 'too_many_pings') this.#keepalive.onTooManyPings();
        this.#endReason = `the server closed the connection with ${errorName(code)}${reason && `: ${reason}`}`;
      },
      output: () => this.#flushSoon(),
    };
  }

  get #isSocketFull(): boolean {
    return this.#acksWhenSocketFilled !== undefined;
  }

  get #canOpen(): boolean {
    return !this.#isSocketFull && this.connection.canRequest;
  }

  /** The server's protocol violation that closed the connection, if any. A normal close is not a violation. */
  get #violation(): Http2Error | undefined {
    const { error } = this.connection;
    return error?.code === ErrorCode.noError ? undefined : error;
  }

  #refuse(call: ClientCall): void {
    if (this.connection.isClosed) this.#failWithConnection(call);
    else call.fail(Status.unavailable, 'the connection accepts no new calls');
  }

  #failWithConnection(call: ClientCall): void {
    const violation = this.#violation;
    if (violation) call.fail(Status.unavailable, `the server violated the HTTP/2 protocol: ${violation.message}`);
    else call.fail(this.#endStatus, this.#endReason);
  }

  #onChunk(chunk: Buffer): void {
    const { connection } = this;
    const { isReady: wasReady, acknowledgements: acksBefore } = connection;
    connection.receive(chunk);
    // A chunk that holds only the server's own PINGs does not prove that the server still receives our data.
    if (chunk.length > (connection.acknowledgements - acksBefore) * pingFrameBytes) this.#keepalive.onReply();
    if (
      this.#acksWhenSocketFilled !== undefined &&
      connection.acknowledgements - this.#acksWhenSocketFilled > maxUnreadAcknowledgements
    )
      connection.close(ErrorCode.enhanceYourCalm, 'too many PING or SETTINGS frames with unread acknowledgements');
    if (connection.isDraining) this.#flushSoon();
    if (!wasReady && connection.isReady && !connection.isClosed) this.#options.onReady?.();
  }

  /** Schedules a flush, so that all output from one event loop turn is written together. */
  #flushSoon(): void {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    realTimers.nextTick(this.#flush);
  }

  /**
   * Opens queued calls and writes the output to the socket. Then closes a finished connection, or lets blocked senders
   * continue if the socket has room.
   */
  readonly #flush = (): void => {
    const { connection } = this;
    if (this.#queuedCalls.size > 0) this.#openOrRefuseQueued();
    this.#isFlushScheduled = false;
    if (connection.isDraining && this.#callCount === 0) connection.close(ErrorCode.noError, '');
    const output = connection.takeOutput();
    if (output.length > 0 && !this.#socket.destroyed) {
      const hasRoom = this.#writer.write(output);
      if (!hasRoom) this.#acksWhenSocketFilled ??= connection.acknowledgements;
    }
    if (connection.isClosed) this.#abandon(this.#endReason);
    else if (!this.#isSocketFull) {
      if (this.#drainWaiters.size > 0) this.#wakeSenders();
      connection.allowBurst(burstBytes);
    }
  };

  /** Opens queued calls in order while streams are available. Fails them if the connection accepts no new calls. */
  #openOrRefuseQueued(): void {
    for (const call of this.#queuedCalls) {
      if (this.connection.isDraining) this.#refuse(call);
      else if (!this.#canOpen) return;
      else {
        this.#queuedCalls.delete(call);
        call.open(this.#clock.monotonicMs());
      }
    }
  }

  #onDrain(): void {
    if (!this.#writer.flush()) return;
    this.#acksWhenSocketFilled = undefined;
    this.#flushSoon();
  }

  #wakeSenders(): void {
    const waiters = [...this.#drainWaiters];
    this.#drainWaiters.clear();
    for (const call of waiters) call.onDrain();
  }

  /** Ends all calls and closes the socket, without waiting for the server. */
  #abandon(reason: string): void {
    if (!this.connection.isClosed) this.#endReason = reason;
    this.connection.abandon();
    this.#openOrRefuseQueued();
    this.#deadlines.close();
    this.#keepalive.stop();
    this.#socket.destroy();
  }
}
