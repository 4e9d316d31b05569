import type { Socket } from 'node:net';
import { alignedClock } from '#base';
import {
  FastPathConnection,
  type FastPathHost,
  type HttpFastPathOptions,
  idleCheckMs,
} from './fast-path-connection.ts';
import { PlainRequestParser } from './plain-request.ts';
import { keepAliveEndingOf } from './responses.ts';

/** A request that is still incomplete after this time moves to `node:http`, which has its own timeouts. */
const incompleteTimeoutMs = 1_000;
/** Interval of the check for incomplete requests, in milliseconds. */
const incompleteCheckMs = 1_000;

/**
 * Serves the most common HTTP/1.1 requests: those with a short head and a body of known length. Any other request moves
 * its connection to `node:http` permanently, so that the two parsers never read the same bytes differently. A request
 * costs about 60% of what it costs in `node:http`, and a pipelined read about 10%
 * (docs/design/protocols.md#http-and-grpc).
 */
export class HttpFastPath implements FastPathHost {
  readonly options: HttpFastPathOptions;
  readonly parser: PlainRequestParser = new PlainRequestParser();
  readonly waiting: Map<Pick<FastPathConnection, 'transferSocket'>, number> = new Map();
  isLeaving: boolean = false;
  readonly keepAliveEnding: string;
  readonly maxIdleChecks: number;
  readonly #connections = new Set<FastPathConnection>();
  /** Functions that stop the timers. Empty while there are no connections. */
  #timerCancellers: readonly (() => void)[] = [];

  constructor(options: HttpFastPathOptions) {
    this.options = options;
    this.keepAliveEnding = keepAliveEndingOf(options.idleMs);
    this.maxIdleChecks = Math.max(1, Math.ceil(options.idleMs / idleCheckMs));
  }

  /** The number of connections on the fast path. */
  get size(): number {
    return this.#connections.size;
  }

  accept(socket: Socket): void {
    this.#connections.add(new FastPathConnection(socket, this));
    if (this.#timerCancellers.length > 0) return;
    this.#timerCancellers = [
      alignedClock.every(incompleteCheckMs, () => this.#transferStalled()),
      alignedClock.every(idleCheckMs, () => this.checkIdle()),
    ];
  }

  /** From now on, closes each connection after its response. */
  leave(): void {
    this.isLeaving = true;
  }

  /** Closes connections that have no pending request. */
  closeIdle(): void {
    for (const connection of this.#connections) connection.closeIfIdle();
  }

  /**
   * Closes connections that have been idle for `idleMs`. Runs every `idleCheckMs`. Per-connection timers would account
   * for up to 10% of the cost of a small read.
   */
  checkIdle(): void {
    for (const connection of this.#connections) connection.countIdleCheck();
  }

  close(): void {
    this.#stopTimers();
    this.closeIdle();
  }

  #stopTimers(): void {
    for (const stop of this.#timerCancellers) stop();
    this.#timerCancellers = [];
  }

  forget(connection: FastPathConnection): void {
    this.#connections.delete(connection);
    this.waiting.delete(connection);
    if (this.#connections.size === 0) this.#stopTimers();
  }

  #transferStalled(): void {
    const nowMs = performance.now();
    for (const [connection, sinceMs] of this.waiting)
      if (nowMs - sinceMs >= incompleteTimeoutMs) connection.transferSocket();
  }
}
