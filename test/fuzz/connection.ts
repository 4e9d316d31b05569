import { connect, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Words } from './words.ts';

/** A reply of RESP2 or RESP3. `type` is its first character. A missing value has the type and no text. */
export interface Reply {
  readonly type: string;
  readonly text?: string;
  readonly items?: readonly Reply[];
}

/** The connection has ended, or the server has sent something that is not RESP. */
export class ConnectionError extends Error {}

const lines: Readonly<Record<string, RegExp>> = {
  '+': /^[^\r\n]*$/,
  '-': /^[^\r\n]*$/,
  ':': /^-?\d{1,19}$/,
  '(': /^-?\d+$/,
  ',': /^-?(\d+(\.\d+)?(e[+-]?\d+)?|inf|nan)$/,
  '#': /^[tf]$/,
  _: /^$/,
};

/** A client that refuses replies which are not valid RESP, and reads large ones in linear time. */
export class Connection {
  readonly #socket: Socket;
  readonly #chunks: AsyncIterator<Buffer>;
  #held: Buffer = Buffer.alloc(0);
  #at = 0;
  /** The bytes of all requests and replies. */
  movedBytes = 0;

  constructor(port: number) {
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true }).on('error', () => {});
    this.#chunks = this.#socket[Symbol.asyncIterator]();
  }

  async send(words: Words): Promise<Reply> {
    return (await this.pipeline([words]))[0]!;
  }

  /** Sends the commands in one write. Only one call may wait for replies at a time. It reads nothing for `pauseMs`. */
  async pipeline(commands: readonly Words[], pauseMs = 0): Promise<Reply[]> {
    this.#write(commands);
    if (pauseMs > 0) await sleep(pauseMs);
    const replies: Reply[] = [];
    while (replies.length < commands.length) replies.push(await this.read());
    return replies;
  }

  /** Sends the commands, ends its side of the connection, and ignores all replies until the server ends its side. */
  async finish(commands: readonly Words[]): Promise<void> {
    this.#write(commands);
    this.#socket.end();
    while (await this.#nextChunk());
  }

  /** Sends only this share of the bytes of the commands, reads nothing, and disconnects after `afterMs`. */
  async vanish(commands: readonly Words[], share: number, afterMs: number): Promise<void> {
    this.#write(commands, share);
    await sleep(afterMs);
    this.close();
  }

  close(): void {
    this.#socket.destroy();
  }

  #write(commands: readonly Words[], share = 1): void {
    const text = commands
      .map((words) => `*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join('')}`)
      .join('');
    this.movedBytes += text.length;
    this.#socket.write(text.slice(0, share * text.length), 'latin1');
  }

  /** The next reply or message. */
  async read(): Promise<Reply> {
    while (this.#held.indexOf('\r\n', this.#at) === -1) await this.#fill(this.#held.length - this.#at + 1);
    const line = this.#take(this.#held.indexOf('\r\n', this.#at) - this.#at);
    const [type, text] = [line.charAt(0), line.slice(1)];
    if (lines[type]?.test(text)) return { type, text };
    if (!/^[$=*%~>](-1|\d+)$/.test(line)) throw new ConnectionError(`${JSON.stringify(line.slice(0, 80))} is not RESP`);
    const length = Number(text);
    if (length === -1) return { type };
    if (type === '$' || type === '=') {
      if (this.#held.length - this.#at < length + 2) await this.#fill(length + 2);
      return { type, text: this.#take(length) };
    }
    const items: Reply[] = [];
    while (items.length < (type === '%' ? 2 * length : length)) items.push(await this.read());
    return { type, items };
  }

  /** Takes a text and the line break after it. */
  #take(length: number): string {
    const end = this.#at + length;
    if (this.#held[end] !== 0x0d || this.#held[end + 1] !== 0x0a)
      throw new ConnectionError('a text has a wrong length');
    const text = this.#held.toString('latin1', this.#at, end);
    this.#at = end + 2;
    return text;
  }

  async #fill(bytes: number): Promise<void> {
    const parts = [this.#held.subarray(this.#at)];
    for (let held = parts[0]!.length; held < bytes; held += parts.at(-1)!.length) {
      const chunk = await this.#nextChunk();
      if (!chunk) throw new ConnectionError('the server has closed the connection');
      parts.push(chunk);
    }
    this.#held = Buffer.concat(parts);
    this.#at = 0;
  }

  async #nextChunk(): Promise<Buffer | undefined> {
    const { value } = await this.#chunks.next().catch(() => ({ value: undefined }));
    this.movedBytes += value?.length ?? 0;
    return value;
  }
}
