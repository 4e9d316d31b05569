import type { Socket } from 'node:net';
import type { Clock } from '@dcache/base';

/** Further connections get errors instead. */
const maxWaiting = 1_024;

/**
 * New Redis connections during a failover. Nothing is read from them, so their clients stay in the handshake and queue
 * their commands, as when Redis is unreachable. It outlives a node that is replaced.
 */
export class WaitingClients {
  readonly #clock: Pick<Clock, 'after'>;
  readonly #limitMs: number;
  readonly #sockets = new Set<Socket>();
  #serve: (socket: Socket) => void = (socket) => void socket.destroy();
  #state: 'open' | 'holding' | 'timed-out' = 'open';
  #cancelLimit: (() => void) | undefined;

  /** After `limitMs` of one failover, the connections are served, and their commands fail. */
  constructor(clock: Pick<Clock, 'after'>, limitMs: number) {
    this.#clock = clock;
    this.#limitMs = limitMs;
  }

  /** Sets the function by which the present node takes a connection. */
  serveWith(serve: (socket: Socket) => void): void {
    this.#serve = serve;
  }

  readonly accept = (socket: Socket): void => {
    if (this.#state !== 'holding' || this.#sockets.size >= maxWaiting) return this.#serve(socket);
    this.#sockets.add(socket.pause());
    socket.on('error', () => socket.destroy()).once('close', () => this.#sockets.delete(socket));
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
    for (const socket of this.#sockets) socket.destroy();
    this.release();
  }

  #flush(): void {
    for (const socket of this.#sockets) if (!socket.destroyed) this.#serve(socket);
    this.#sockets.clear();
  }
}
