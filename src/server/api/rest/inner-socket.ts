import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import type { Share } from '#base';
import type { ClientResources } from '../client-resources.ts';
import type { HttpClient } from '../http/exchange.ts';

/** Input is delivered in chunks of this size, as on a real socket, so that other clients can run in between. */
const inputChunkBytes = 65_536;
/** Maximum chunk size for `onReplies`. Converting a reply to JSON is slow, and can make it six times larger. */
const replyPartBytes = 1_048_576;
/** Output below this size is delivered without yielding to other clients. */
const minYieldBytes = 65_536;

/**
 * An in-process socket for the Redis connection that serves one HTTP request. `send` supplies the commands, and
 * `onReplies` receives the output. Returning a promise from `onReplies` applies backpressure until it resolves.
 */
export class InnerSocket extends Duplex {
  readonly remoteAddress: string | undefined;
  readonly remotePort: number | undefined;
  /** While set, the statistics omit this connection's bytes, and its commands unless they change something. */
  isUncounted = true;
  bytesRead = 0;
  bytesWritten = 0;
  onReplies: (chunk: Buffer) => Promise<unknown> | undefined = () => undefined;
  readonly #resources: ClientResources;
  /** Accounts for the memory of `#unsent` when it is large. */
  #requestShare: Share | undefined;
  #unsent: Buffer = Buffer.alloc(0);

  constructor({ address, port }: HttpClient, resources: ClientResources) {
    super({ allowHalfOpen: true });
    this.remoteAddress = address;
    this.remotePort = port;
    this.#resources = resources;
    // An error also closes the socket, and the request is ended by the `close` event.
    this.on('error', () => {});
  }

  /** Sends commands encoded as Latin-1. All earlier commands must have received their replies. */
  send(text: string): void {
    this.#unsent = Buffer.from(text, 'latin1');
    if (text.length > inputChunkBytes) {
      this.#requestShare ??= this.#resources.requests.open(() => this.destroy());
      this.#requestShare.hold(text.length);
    }
    this.#pushNextChunk();
  }

  /** Does nothing, because the HTTP connection enforces the timeouts. */
  setTimeout(): this {
    return this;
  }

  destroySoon(): void {
    this.end();
  }

  override _read(): void {
    if (this.#unsent.length > 0) setImmediate(() => this.#pushNextChunk());
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, callback: (error?: Error) => void): void {
    this.#deliver(chunk).then(() => callback(), callback);
  }

  override _final(done: () => void): void {
    done();
    this.destroy();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    this.#requestShare?.close();
    done(error);
  }

  /** Passes replies to `onReplies` in parts. `moved()` tells the memory budgets that this client has not stalled. */
  async #deliver(replies: Buffer): Promise<void> {
    const responseShare = this.#resources.responseShareOf(this as unknown as Socket);
    const { slices } = this.#resources;
    for (let at = 0; at < replies.length && !this.destroyed; at += replyPartBytes) {
      const part = replies.subarray(at, at + replyPartBytes);
      this.bytesWritten += part.length;
      this.#requestShare?.moved();
      if (this.bytesWritten >= minYieldBytes && !slices.checkTimeLeft()) {
        // The server causes this delay, so the client must not be disconnected as a stalled reader.
        responseShare.isPaused = true;
        await slices.next();
        responseShare.isPaused = false;
      }
      const backpressure = this.destroyed ? undefined : this.onReplies(part);
      if (backpressure) await backpressure;
      responseShare.moved();
    }
  }

  #pushNextChunk(): void {
    if (this.destroyed || this.#unsent.length === 0) return;
    const chunk = this.#unsent.subarray(0, inputChunkBytes);
    this.#unsent = this.#unsent.subarray(chunk.length);
    this.bytesRead += chunk.length;
    this.#requestShare?.give(Math.min(chunk.length, this.#requestShare.bytes));
    this.#requestShare?.moved();
    this.push(chunk);
  }
}
