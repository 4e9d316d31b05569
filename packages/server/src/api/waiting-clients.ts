import type { Socket } from 'node:net';
import type { Clock } from '@dcache/base';

/** Further connections get errors instead. */
const maxWaiting = 1_024;

/**
 * New Redis connections during a failover. Nothing is read from them, so their clients stay in the handshake and queue
 * their commands, as when Redis is unreachable. It outlives a node that is replaced, and keeps that node's
 * connections for the next one.
 */
export class WaitingClients {
  readonly #clock: Pick<Clock, 'after'>;
  readonly #limitMs: number;
  /** Each with its listener for errors and for its end. */
  readonly #sockets = new Map<Socket, () => void>();
  /** Undefined between two nodes. */
  #serve: ((socket: Socket) => void) | undefined;
  #state: 'open' | 'holding' | 'timed-out' = 'open';
  #isClosed = false;
  #cancelLimit: (() => void) | undefined;

  /** After `limitMs` of one failover, the connections are served, and their commands fail. */
  constructor(clock: Pick<Clock, 'after'>, limitMs: number) {
    this.#clock = clock;
    this.#limitMs = limitMs;
  }

  /** Sets the function by which the present node takes a connection, or undefined when that node is replaced. */
  serveWith(serve: ((socket: Socket) => void) | undefined): void {
    this.#serve = serve;
    if (this.#state === 'timed-out') this.#flush();
  }

  get isHolding(): boolean {
    return this.#state === 'holding';
  }

  get sockets(): Iterable<Socket> {
    return this.#sockets.keys();
  }

  readonly accept = (socket: Socket): void => {
    if (this.#serve && (!this.isHolding || this.#sockets.size >= maxWaiting)) this.#serve(socket);
    else this.keep(socket);
  };

  /** Holds a connection until a node serves. A slow connection may leave its node when the next one already does. */
  readonly keep = (socket: Socket): void => {
    const drop = (): void => void this.#sockets.delete(socket.destroy());
    this.#sockets.set(socket.pause().on('error', drop).on('close', drop), drop);
    if (this.#isClosed) drop();
    else if (!this.isHolding) this.#flush();
  };

  hold(): void {
    if (this.#state !== 'open') return;
    this.#state = 'holding';
    this.#cancelLimit = this.#clock.after(this.#limitMs, () => {
      this.#state = 'timed-out';
      this.#flush();
    });
  }

  release(): void {
    this.#cancelLimit?.();
    this.#state = 'open';
    this.#flush();
  }

  close(): void {
    this.#isClosed = true;
    for (const socket of this.#sockets.keys()) socket.destroy();
    this.release();
  }

  #flush(): void {
    if (!this.#serve) return;
    for (const [socket, drop] of this.#sockets)
      if (!socket.destroyed) this.#serve(socket.off('error', drop).off('close', drop));
    this.#sockets.clear();
  }
}
