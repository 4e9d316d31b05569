import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { Scheduler } from '../scheduler.ts';
import type { Gate } from './gate.ts';

const minPacketBytes = 1_500;
/** How much the operating system accepts from a socket before the link has carried it. */
const sendBufferBytes = 131_072;

/** One direction of the application's link. As with TCP, its connections get equal shares of the bandwidth. */
export class Bottleneck {
  bytesPerMs: number = Number.POSITIVE_INFINITY;
  carriedBytes = 0;
  readonly #scheduler: Scheduler;
  /** The pipes that have data, in round-robin order. */
  readonly #pipes = new Set<Pipe>();
  #isBusy = false;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  carry(pipe: Pipe): void {
    this.#pipes.add(pipe);
    if (!this.#isBusy) this.#carryNext();
  }

  #carryNext(): void {
    const [pipe] = this.#pipes;
    this.#isBusy = pipe !== undefined;
    if (!pipe) return;
    // A fast link carries two milliseconds of data in one step, which saves events.
    const packet = pipe.unsent.subarray(0, Math.max(minPacketBytes, 2 * this.bytesPerMs));
    this.#scheduler.after(packet.length / this.bytesPerMs, () => {
      this.carriedBytes += packet.length;
      pipe.onCarried(packet);
      this.#pipes.delete(pipe);
      if (pipe.unsent.length > 0) this.#pipes.add(pipe);
      this.#carryNext();
    });
  }
}

export interface Path {
  readonly bottleneck: Bottleneck;
  readonly delayMs: number;
  /** The gate of the receiving process. */
  readonly receiver: Gate;
}

/** One direction of a connection. */
class Pipe {
  unsent: Buffer = Buffer.alloc(0);
  readonly #scheduler: Scheduler;
  readonly #path: Path;
  readonly #receive: (packet: Buffer) => void;
  #onAccepted: (() => void) | undefined;

  constructor(scheduler: Scheduler, path: Path, receive: (packet: Buffer) => void) {
    this.#scheduler = scheduler;
    this.#path = path;
    this.#receive = receive;
  }

  write(chunks: readonly Buffer[], onAccepted: () => void): void {
    this.unsent = Buffer.concat([this.unsent, ...chunks]);
    this.#path.bottleneck.carry(this);
    if (this.unsent.length <= sendBufferBytes) onAccepted();
    else this.#onAccepted = onAccepted;
  }

  onCarried(packet: Buffer): void {
    this.unsent = this.unsent.subarray(packet.length);
    this.#scheduler.after(this.#path.delayMs, () => this.#path.receiver.pass(() => this.#receive(packet)));
    const onAccepted = this.#onAccepted;
    if (!onAccepted || this.unsent.length > sendBufferBytes) return;
    this.#onAccepted = undefined;
    onAccepted();
  }
}

/** Returns the client's and the server's socket of a new connection. Neither notices when the other is closed. */
export function socketPair(scheduler: Scheduler, up: Path, down: Path): [Socket, Socket] {
  const client: Socket = createSocket(scheduler, up, () => server);
  const server: Socket = createSocket(scheduler, down, () => client);
  scheduler.after(up.delayMs + down.delayMs, () => down.receiver.pass(() => client.emit('connect')));
  return [client, server];
}

function createSocket(scheduler: Scheduler, path: Path, peer: () => Socket): Socket {
  const pipe = new Pipe(scheduler, path, (packet) => {
    Object.assign(peer(), { bytesRead: peer().bytesRead + packet.length }).push(packet);
  });
  const socket = new Duplex({
    read: () => {},
    // The default differs between versions of Node.js.
    highWaterMark: 65_536,
    writev: (parts, done) =>
      pipe.write(
        parts.map(({ chunk }) => chunk),
        done,
      ),
  });
  const ignore = (): Duplex => socket;
  return Object.assign(socket, { bytesRead: 0, ref: ignore, unref: ignore, setTimeout: ignore }) as Duplex as Socket;
}
