import type { Socket } from 'node:net';
import { type Clock, type Logger, SharedBudget, silentLogger, systemClock } from '#base';
import { KeepaliveWatch } from './keepalive.ts';
import { RelayedCall, type RelayedCallOrigin } from './relayed-call.ts';
import { type Implementation, type OtherHandler, Routes, type Service, type WrapHandler } from './service.ts';
import { type Authorize, type OnFailure, Session, type ShouldDismiss } from './session.ts';
import { SharedHeaders } from './shared-headers.ts';
import { Status, type StatusError } from './status.ts';

export interface GrpcServerOptions {
  /** Maximum size of a message in bytes. Default 4 MiB, as in other gRPC implementations. */
  readonly maxMessageBytes?: number;
  /** Maximum number of concurrent calls per connection. Clients queue any further calls. Default 1,000. */
  readonly maxCalls?: number;
  /** Maximum memory for incomplete messages across all connections, in bytes. Default 256 MiB. */
  readonly maxHeldBytes?: number;
  /** A budget for incomplete messages that is shared with other protocols. Overrides `maxHeldBytes`. */
  readonly requests?: SharedBudget;
  /** The budget for responses that clients have not read yet. Default 256 MiB across all connections. */
  readonly answers?: SharedBudget;
  /**
   * Idle time before the server sends a PING. Default 30,000. The client then has 10 seconds to respond, plus time to
   * read the data sent before the PING.
   */
  readonly keepaliveMs?: number;
  readonly authorize?: Authorize;
  /** Lets you replace an error before it is sent. Errors raised by the server itself have a `fault` property. */
  readonly onFailure?: OnFailure;
  /** By default, a failed call does not affect its connection. */
  readonly shouldDismiss?: ShouldDismiss;
  /**
   * Returns whether the method at `path` is free of side effects. If memory is short, a large response from such a
   * method is dropped, and the handler is called again later. By default, no method is repeatable.
   */
  readonly isRepeatable?: (path: string) => boolean;
  /** Handles calls to unregistered methods, which fail by default. */
  readonly otherwise?: OtherHandler;
  readonly logger?: Logger;
  readonly clock?: Clock;
}

/** Interval of the keepalive checks in milliseconds. A PING must be acknowledged within this time. */
const tickMs = 10_000;
const defaultBudgetBytes = 256 * 1_048_576;

/** A gRPC server for sockets that the caller has accepted. */
export class GrpcServer {
  readonly #routes: Routes;
  readonly #options: GrpcServerOptions;
  readonly #sessions = new Set<Session>();
  readonly #requestMemory: SharedBudget;
  readonly #responseMemory: SharedBudget;
  readonly #clock: Clock;
  readonly #headers: SharedHeaders;
  readonly #stopTicks: () => void;
  #isShuttingDown = false;

  constructor(options: GrpcServerOptions = {}) {
    this.#options = options;
    this.#routes = new Routes(options.isRepeatable, options.otherwise);
    const clock = options.clock ?? systemClock;
    this.#clock = clock;
    this.#requestMemory =
      options.requests ??
      new SharedBudget({ maxBytes: options.maxHeldBytes ?? defaultBudgetBytes, clock, pausesWaiting: true });
    this.#responseMemory = options.answers ?? new SharedBudget({ maxBytes: defaultBudgetBytes, clock });
    this.#headers = new SharedHeaders(this.#clock);
    this.#stopTicks = this.#clock.every(tickMs, () => {
      for (const session of this.#sessions) session.tick();
    });
  }

  /** Number of open connections. */
  get connections(): number {
    return this.#sessions.size;
  }

  /** Adds a service, like `addService` in grpc-js. Throws if a method has no implementation. */
  addService(service: Service, implementation: Implementation, wrap?: WrapHandler): void {
    this.#routes.add(service, implementation, wrap);
  }

  /** Takes over a socket from which nothing has been read. It may be paused. */
  accept(socket: Socket): void {
    const {
      maxMessageBytes = 4_194_304,
      maxCalls = 1_000,
      keepaliveMs = 30_000,
      authorize,
      onFailure,
      logger = silentLogger,
    } = this.#options;
    const idleTicksBeforePing = Math.max(1, Math.round(keepaliveMs / tickMs));
    const makeKeepalive = (): KeepaliveWatch => new KeepaliveWatch(tickMs, idleTicksBeforePing);
    const onClose = (session: Session): void => void this.#sessions.delete(session);
    const session = new Session(socket, {
      routes: this.#routes,
      authorize,
      shouldDismiss: this.#options.shouldDismiss,
      onFailure,
      maxMessageBytes,
      maxCalls,
      budget: this.#requestMemory,
      responseMemory: this.#responseMemory,
      sharedHeaders: this.#headers,
      clock: this.#clock,
      logger,
      makeKeepalive,
      onClose,
    });
    this.#sessions.add(session);
    if (this.#isShuttingDown) session.beginShutdown();
  }

  /**
   * Runs a call whose connection is handled by another thread. If the method does not exist, ends the call and returns
   * undefined.
   */
  run(path: string, origin: RelayedCallOrigin): RelayedCall | undefined {
    const { onFailure } = this.#options;
    const end = (error: StatusError | undefined): void => origin.end(error && (onFailure?.(error, path) ?? error));
    const route = this.#routes.get(path);
    if (route) return new RelayedCall(route, origin, end, this.#responseMemory);
    end({ code: Status.unimplemented, fault: 'no-method', details: `there is no method ${path}` });
    return undefined;
  }

  /**
   * Stops accepting new calls. Each connection closes once its calls have ended and its client has confirmed the
   * GOAWAY.
   */
  leave(): void {
    this.#isShuttingDown = true;
    for (const session of this.#sessions) session.beginShutdown();
  }

  /** Closes all connections that have no active calls. */
  closeIdle(): void {
    for (const session of this.#sessions) session.closeIfIdle();
  }

  /** Like `leave`, but closes all remaining connections after `graceMs`. */
  close(graceMs: number): void {
    this.#stopTicks();
    this.leave();
    this.#clock.after(graceMs, () => {
      for (const session of this.#sessions) session.destroy();
    });
  }
}
