import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { pause, systemClock } from '@dcache/base';

/** Limit for connections that wait for a node. */
const maxWaiting = 1_024;
const lookMs = 10;

/**
 * The port for the clients of this process, on the loopback. It stays the same when another process takes the node over, and tells
 * these clients from all others, so that a stop can wait for them.
 */
export class ClientDoor {
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  readonly #waiting = new Set<Socket>();
  #serve: ((socket: Socket) => void) | undefined;

  constructor() {
    this.#server = createServer({ noDelay: true, allowHalfOpen: true, pauseOnConnect: true }, (socket) => {
      this.#sockets.add(socket);
      socket.on('error', () => socket.destroy());
      socket.once('close', () => {
        this.#sockets.delete(socket);
        this.#waiting.delete(socket);
      });
      if (this.#serve) this.#serve(socket);
      else if (this.#waiting.size < maxWaiting) this.#waiting.add(socket);
      else socket.destroy();
    });
  }

  /** Returns the port. */
  async open(): Promise<number> {
    await once(this.#server.listen({ host: '127.0.0.1', port: 0, exclusive: true }), 'listening');
    return (this.#server.address() as AddressInfo).port;
  }

  /** Gives the waiting and all new connections to `serve`. Without it, new connections wait. */
  leadTo(serve: ((socket: Socket) => void) | undefined): void {
    this.#serve = serve;
    if (!serve) return;
    for (const socket of this.#waiting) serve(socket);
    this.#waiting.clear();
  }

  /** Resolves when no client is connected, or after this time. */
  async drain(withinMs: number): Promise<void> {
    const untilMs = systemClock.monotonicMs() + withinMs;
    while (this.#sockets.size > 0 && systemClock.monotonicMs() < untilMs) await pause(systemClock, lookMs);
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }
}
