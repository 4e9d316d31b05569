import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { pause, systemClock } from '@dcache/base';

/** Limit for connections that wait for a node. */
const maxWaiting = 1_024;
const lookMs = 10;
/** How long a fixed port may be in use, in milliseconds. A process that restarts can overlap with the one before. */
const takenMs = 2_000;

/**
 * The port for the clients of this process, on the loopback. It stays the same when another process takes the node over, and tells
 * these clients from all others, so that a stop can wait for them. A fixed port is open only in the process that runs the node.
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

  /** Returns the port, also if it is open already. With 0, the system chooses it. */
  async open(port: number): Promise<number> {
    const untilMs = systemClock.monotonicMs() + takenMs;
    while (!this.#server.listening) {
      try {
        await once(this.#server.listen({ host: '127.0.0.1', port, exclusive: true }), 'listening');
      } catch (error) {
        const { code, message } = error as NodeJS.ErrnoException;
        if (code !== 'EADDRINUSE') throw new Error(`port ${port} cannot be used: ${message}`);
        const taken = `127.0.0.1:${port} (port) is in use; stop the program that has it, or choose another port`;
        if (systemClock.monotonicMs() >= untilMs) throw Object.assign(new Error(taken), { code: 'address-in-use' });
        await pause(systemClock, 5 * lookMs);
      }
    }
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
