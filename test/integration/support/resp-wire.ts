import { connect, type Socket } from 'node:net';

/** A connection that sends commands and returns the raw bytes of the replies. */
export class RespWire {
  readonly #socket: Socket;
  #held: Buffer = Buffer.alloc(0);
  /** Replies are read in the order of the calls of `next`. */
  #waiting: (() => void)[] = [];
  /** Whether the connection was established. */
  wasOpen = false;

  constructor(port: number, host = '127.0.0.1') {
    this.#socket = connect(port, host);
    this.#socket.on('data', (chunk: Buffer) => {
      this.#held = Buffer.concat([this.#held, chunk]);
      this.#wake();
    });
    this.#socket.on('connect', () => {
      this.wasOpen = true;
    });
    this.#socket.on('error', () => {});
    this.#socket.on('close', () => this.#wake());
  }

  #wake(): void {
    for (const wake of this.#waiting.splice(0)) wake();
  }

  /** Returns the reply. With RESP3, this can also be a push message that arrived before it. */
  send(...args: readonly (string | Buffer)[]): Promise<string> {
    this.#socket.write(encoded(args));
    return this.next();
  }

  /** Sends commands in one write, and returns their replies. */
  async pipeline(commands: readonly (readonly (string | Buffer)[])[]): Promise<string[]> {
    this.#socket.write(Buffer.concat(commands.map(encoded)));
    const replies: string[] = [];
    while (replies.length < commands.length) replies.push(await this.next());
    return replies;
  }

  /** Returns the next reply or push message. */
  async next(): Promise<string> {
    for (;;) {
      const end = replyEnd(this.#held, 0);
      if (end !== -1) {
        const reply = this.#held.subarray(0, end).toString('latin1');
        this.#held = this.#held.subarray(end);
        return reply;
      }
      if (this.#socket.destroyed) return '(closed)';
      await new Promise<void>((resolve) => {
        this.#waiting.push(resolve);
      });
    }
  }

  /** Ends the client's side of the connection. */
  end(): void {
    this.#socket.end();
  }

  close(): void {
    this.#socket.destroy();
  }
}

export function encoded(args: readonly (string | Buffer)[]): Buffer {
  const parts = args.flatMap((arg) => [`$${Buffer.byteLength(arg)}\r\n`, arg, '\r\n']);
  return Buffer.concat([`*${args.length}\r\n`, ...parts].map((part) => Buffer.from(part)));
}

/** Returns the end of the reply that begins at `at`, or -1 if it is incomplete. */
function replyEnd(bytes: Buffer, at: number): number {
  const line = bytes.indexOf('\r\n', at);
  if (line === -1) return -1;
  const [kind, count] = [bytes.toString('latin1', at, at + 1), Number(bytes.toString('latin1', at + 1, line))];
  let end = line + 2;
  if ('$='.includes(kind) && count >= 0) return bytes.length >= end + count + 2 ? end + count + 2 : -1;
  if (!'*%>~'.includes(kind)) return end;
  for (let left = kind === '%' ? 2 * count : count; left > 0; left--) {
    end = replyEnd(bytes, end);
    if (end === -1) return -1;
  }
  return end;
}
