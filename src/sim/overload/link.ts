import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { VirtualProcess } from '../platform/process.ts';
import type { Scheduler } from '../scheduler.ts';

/** A node measures the work for larger chunks in real time, which would make runs differ. */
const maxChunkBytes = 16_384;

/** One end of a connection. */
export interface Endpoint {
  readonly process: VirtualProcess;
  /** Spends the CPU time for a read, or for a write of these bytes. */
  readonly charge?: (written?: Buffer) => void;
}

/**
 * A TCP socket. As in Node.js, a paused socket does not see the end of its input, and a write to a closed peer succeeds
 * once and provokes the reset that fails a later write.
 */
class ModelSocket extends Duplex {
  readonly remoteAddress = '127.0.0.1';
  readonly remotePort = 1;
  bytesRead = 0;
  peer!: ModelSocket;
  readonly #scheduler: Scheduler;
  readonly #endpoint: Endpoint;
  readonly #delayMs: number;
  /** What the operating system has received. Null is the end of the input. */
  readonly #unread: (Buffer | null)[] = [];
  #wantsInput = false;
  #isReadPosted = false;
  #isReset = false;

  constructor(scheduler: Scheduler, endpoint: Endpoint, delayMs: number) {
    super({ highWaterMark: 65_536 });
    this.#scheduler = scheduler;
    this.#endpoint = endpoint;
    this.#delayMs = delayMs;
  }

  ref = (): this => this;
  unref = (): this => this;
  setTimeout = (): this => this;

  destroySoon(): void {
    this.end(() => this.destroy());
  }

  override _read(): void {
    this.#wantsInput = true;
    this.#postRead();
  }

  override _writev(parts: { chunk: Buffer }[], done: (error?: Error) => void): void {
    if (this.#isReset) return done(Object.assign(new Error('write EPIPE'), { code: 'EPIPE' }));
    const bytes = Buffer.concat(parts.map(({ chunk }) => chunk));
    this.#endpoint.charge?.(bytes);
    this.#send(bytes);
    done();
  }

  override _final(done: () => void): void {
    this.#send(null);
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    if (!this.writableFinished) this.#send(null);
    done(error);
  }

  #send(bytes: Buffer | null): void {
    const busyMs = this.#endpoint.process.clock.monotonicMs() - this.#scheduler.nowMs;
    this.#scheduler.after(Math.max(0, busyMs) + this.#delayMs, () => this.peer.#receive(bytes));
  }

  #receive(bytes: Buffer | null): void {
    if (!this.destroyed) {
      this.#unread.push(bytes);
      this.#postRead();
    } else if (bytes)
      this.#scheduler.after(this.#delayMs, () => {
        this.peer.#isReset = true;
      });
  }

  #postRead(): void {
    if (this.#isReadPosted || !this.#wantsInput || this.#unread.length === 0) return;
    this.#isReadPosted = true;
    this.#endpoint.process.defer(() => {
      this.#isReadPosted = false;
      if (!this.destroyed) this.#wantsInput = this.push(this.#takeChunk());
      if (!this.destroyed) this.#postRead();
    });
  }

  #takeChunk(): Buffer | null {
    const unread = this.#unread;
    if (!unread[0]) return unread.shift()!;
    const parts: Buffer[] = [];
    for (let room = maxChunkBytes; room > 0 && unread[0]; room -= parts.at(-1)!.length) {
      const next: Buffer = unread[0];
      parts.push(next.subarray(0, room));
      if (next.length > room) unread[0] = next.subarray(room);
      else unread.shift();
    }
    const chunk = Buffer.concat(parts);
    this.bytesRead += chunk.length;
    this.#endpoint.charge?.();
    return chunk;
  }
}

/** Returns the client's and the server's socket of a new connection, with a one-way delay of `delayMs`. */
export function connect(scheduler: Scheduler, from: Endpoint, to: Endpoint, delayMs: number): [Socket, Socket] {
  const client = new ModelSocket(scheduler, from, delayMs);
  const server = new ModelSocket(scheduler, to, delayMs);
  client.peer = server;
  server.peer = client;
  scheduler.after(0, () => client.emit('connect'));
  return [client as Duplex as Socket, server as Duplex as Socket];
}
