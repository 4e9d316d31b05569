import type { Socket } from 'node:net';
import type { Clock } from '#base';
import type { ServingMonitor } from '#protocol/commands';

/**
 * Once this many connections are held, new connections are served, and their commands fail. The limit does not apply
 * while there is no node to serve them.
 */
const maxWaiting = 1_024;

/**
 * Holds new Redis connections during a failover. Nothing is read from them, so clients stay in their handshake and
 * queue commands, as if Redis were unreachable. This object outlives a replaced node, and passes that node's
 * connections to its replacement.
 */
export class WaitingClients {
  readonly #clock: Pick<Clock, 'after'>;
  readonly #limitMs: number;
  /** The held sockets, each with its `error` and `close` listener. */
  readonly #sockets = new Map<Socket, () => void>();
  /** Undefined while the node is being replaced. */
  #serve: ((socket: Socket) => void) | undefined;
  /** In `timed-out`, connections are served as in `open`, but `hold` has no effect until `release` is called. */
  #state: 'open' | 'holding' | 'timed-out' = 'open';
  #isClosed = false;
  #cancelTimeout: (() => void) | undefined;

  /** If a failover takes longer than `limitMs`, the connections are released and their commands fail. */
  constructor(clock: Pick<Clock, 'after'>, limitMs: number) {
    this.#clock = clock;
    this.#limitMs = limitMs;
  }

  /** Sets the current node's connection handler. Pass undefined when that node is being replaced. */
  serveWith(serve: ((socket: Socket) => void) | undefined): void {
    this.#serve = serve;
    if (this.#state === 'timed-out') this.#serveHeldSockets();
  }

  get isHolding(): boolean {
    return this.#state === 'holding';
  }

  get sockets(): Iterable<Socket> {
    return this.#sockets.keys();
  }

  /** Serves a new connection, or holds it during a failover or while there is no node to serve it. */
  readonly accept = (socket: Socket): void => {
    if (this.#serve && (!this.isHolding || this.#sockets.size >= maxWaiting)) this.#serve(socket);
    else this.keep(socket);
  };

  /**
   * Holds a connection until a node can serve it. If the failover has already ended and the replacement node is
   * serving, the connection is passed to that node immediately.
   */
  readonly keep = (socket: Socket): void => {
    const drop = (): void => {
      socket.destroy();
      this.#sockets.delete(socket);
    };
    socket.pause().on('error', drop).on('close', drop);
    this.#sockets.set(socket, drop);
    if (this.#isClosed) drop();
    else if (!this.isHolding) this.#serveHeldSockets();
  };

  /** Holds connections whenever the current node's `admission` says that they must wait. */
  follow(serving: ServingMonitor): void {
    const apply = (): void => (serving.admit('connection', 'failover') === 'wait' ? this.hold() : this.release());
    serving.listen(apply);
    apply();
  }

  /** Starts holding new connections, until `release` is called or the time limit expires. */
  hold(): void {
    if (this.#state !== 'open' || this.#isClosed) return;
    this.#state = 'holding';
    this.#cancelTimeout = this.#clock.after(this.#limitMs, () => {
      this.#state = 'timed-out';
      this.#serveHeldSockets();
    });
  }

  /** Stops holding connections, and passes the held connections to the current node. */
  release(): void {
    this.#cancelTimeout?.();
    this.#state = 'open';
    this.#serveHeldSockets();
  }

  close(): void {
    this.#isClosed = true;
    for (const socket of this.#sockets.keys()) socket.destroy();
    this.release();
  }

  #serveHeldSockets(): void {
    if (!this.#serve) return;
    for (const [socket, drop] of this.#sockets) {
      if (socket.destroyed) continue;
      socket.off('error', drop).off('close', drop);
      this.#serve(socket);
    }
    this.#sockets.clear();
  }
}
