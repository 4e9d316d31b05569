import { realClock, realTimers } from '#base';
import { type ClientSession, PingInterval } from '#grpc/client';
import {
  ConnectError,
  type ConnectFault,
  noAnswer,
  speaksNoTls,
  throughProxy,
  wantsTls,
} from '../errors/connect-fault.ts';
import { splitAddress } from '../options/address.ts';
import { secureContext, type TlsOptions } from '../options/tls.ts';
import { dial } from './dial.ts';
import type { Dialer, Route } from './handshake.ts';
import { speaksHttp2, speaksTls } from './probe.ts';
import { proxyFor } from './proxy.ts';
import { Resolver } from './resolver.ts';

/** The initial and maximum backoff after a failed connection, in milliseconds. */
const initialBackoffMs = 100;
const maxBackoffMs = 2_000;
const backoffFactor = 1.6;
/** The longest delay that `setTimeout` supports. */
const maxTimerMs = 2 ** 31 - 1;
/** Timeout for a probe, which is an extra connection that diagnoses a TLS mismatch. */
const probeTimeoutMs = 1_000;

/**
 * The connections to one server: one for new calls, and earlier ones whose calls are still running. The channel
 * connects on demand, backs off after a failure, and diagnoses a TLS mismatch if the reason for the failure is unclear.
 */
export class Channel {
  readonly #route: Route;
  readonly #closing = new AbortController();
  readonly #sessions = new Set<ClientSession>();
  /** Callbacks that wake the calls waiting for the current connection attempt. */
  readonly #dialWaiters = new Set<() => void>();
  #currentSession: ClientSession | undefined;
  #isDialing = false;
  /** The error from the last connection attempt, or undefined if it succeeded. */
  #lastDialError: ConnectError | undefined;
  #backoffMs = 0;
  #retryAtMs = 0;
  /** The cached probe result. A probe runs when the server closes a connection without responding. */
  #probeResult: Promise<ConnectFault | undefined> | undefined;

  /** Creates the channel without connecting. Throws OpenSSL's error for an invalid certificate or key. */
  constructor(address: string, tls: TlsOptions | undefined) {
    const target = splitAddress(address);
    const name = tls?.serverName ?? target.host;
    const proxy = proxyFor(target.host);
    this.#route = {
      target,
      proxy,
      pingInterval: new PingInterval(),
      resolver: new Resolver((proxy ?? target).host),
      tls: tls && { context: secureContext(tls), name, hasCertificate: tls.cert !== undefined },
    };
  }

  get isClosed(): boolean {
    return this.#closing.signal.aborted;
  }

  /** The connection for new calls, or undefined if none is usable. */
  get session(): ClientSession | undefined {
    return this.#currentSession?.isUsable ? this.#currentSession : undefined;
  }

  /**
   * Waits for a connection until `deadlineMs`, a `realClock` timestamp. Rejects with a `ConnectError`, and does
   * so immediately while backing off after a failure. If the deadline passes or `signal` is aborted, the connection
   * attempt continues in the background so that a later call can use it.
   */
  async connect(deadlineMs: number, signal: AbortSignal | undefined): Promise<ClientSession> {
    if (!this.isClosed && !signal?.aborted) {
      if (!this.#isDialing && realClock.monotonicMs() >= this.#retryAtMs) this.#dial();
      if (this.#isDialing) await this.#waitForDial(deadlineMs, signal);
    }
    // Return the session even if the server is already rejecting calls on it. The session reports that error itself.
    if (this.#currentSession) return this.#currentSession;
    const { fault, cause } = this.#lastDialError ?? new ConnectError(noAnswer);
    const { proxy } = this.#route;
    // Do not probe, because the probe would bypass the proxy.
    if (proxy) throw new ConnectError(throughProxy(fault, proxy), cause);
    // `isGuess` marks a fault for which a probe may find a more precise reason.
    const shouldProbe = fault.isGuess && !this.isClosed && !signal?.aborted;
    const probedFault = shouldProbe ? await this.#probeTlsMismatch(deadlineMs, signal) : undefined;
    throw new ConnectError(probedFault ?? fault, cause);
  }

  /** Cancels all calls and connection attempts, and closes all connections. */
  close(): void {
    this.#closing.abort();
    for (const session of this.#sessions) session.close();
  }

  #dial(): void {
    this.#isDialing = true;
    this.#currentSession = undefined;
    const onConnected = (session: ClientSession): void => {
      this.#sessions.add(session);
      this.#currentSession = session;
      this.#lastDialError = undefined;
      this.#probeResult = undefined;
      this.#backoffMs = 0;
      if (this.isClosed) session.close();
    };
    const onFailed = (error: ConnectError): void => {
      this.#lastDialError = error;
      this.#backoffMs = Math.min(maxBackoffMs, Math.max(initialBackoffMs, this.#backoffMs * backoffFactor));
      // Add jitter so that clients that lost their server at the same time do not all reconnect together.
      this.#retryAtMs = realClock.monotonicMs() + this.#backoffMs * (0.8 + 0.4 * Math.random());
    };
    const dialer: Dialer = {
      isAwaited: () => this.#dialWaiters.size > 0,
      onClose: (session) => this.#sessions.delete(session),
    };
    void dial(this.#route, this.#closing.signal, dialer)
      .then(onConnected, onFailed)
      .then(() => {
        this.#isDialing = false;
        for (const wake of this.#dialWaiters) wake();
      });
  }

  #waitForDial(deadlineMs: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      const wake = (): void => {
        realTimers.clearTimeout(timer);
        signal?.removeEventListener('abort', wake);
        this.#dialWaiters.delete(wake);
        resolve();
      };
      const remainingMs = Math.max(0, Math.ceil(deadlineMs - realClock.monotonicMs()));
      const timer = realTimers.setTimeout(wake, Math.min(remainingMs, maxTimerMs));
      signal?.addEventListener('abort', wake);
      this.#dialWaiters.add(wake);
    });
  }

  /**
   * Checks whether only one side uses TLS. The result is cached until a connection succeeds. If the deadline passes or
   * `signal` is aborted, the probe continues in the background, because an interrupted probe would cache no fault.
   */
  async #probeTlsMismatch(deadlineMs: number, signal: AbortSignal | undefined): Promise<ConnectFault | undefined> {
    const { target, tls } = this.#route;
    const remainingMs = Math.max(0, deadlineMs - realClock.monotonicMs());
    const closing = this.#closing.signal;
    if (remainingMs > 0)
      this.#probeResult ??= tls
        ? speaksHttp2(target, probeTimeoutMs, closing).then((isSupported) => (isSupported ? speaksNoTls : undefined))
        : speaksTls(target, probeTimeoutMs, closing).then((isSupported) => (isSupported ? wantsTls : undefined));
    const result = this.#probeResult;
    if (!result) return undefined;
    return new Promise((resolve) => {
      const settle = (fault: ConnectFault | undefined): void => {
        realTimers.clearTimeout(timer);
        signal?.removeEventListener('abort', stopWaiting);
        resolve(fault);
      };
      const stopWaiting = (): void => settle(undefined);
      const timer = realTimers.setTimeout(stopWaiting, Math.min(remainingMs, maxTimerMs));
      signal?.addEventListener('abort', stopWaiting);
      result.then(settle, stopWaiting);
    });
  }
}
