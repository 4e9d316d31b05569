import { connect, isIP, type Socket } from 'node:net';
import { checkServerIdentity, connect as connectTls } from 'node:tls';
import { fromLatin1 } from '#base';
import {
  pipelineBytes,
  ReplyReader,
  type RequestArguments,
  requestBytes,
  ServerError,
  type ServerReply,
} from '#protocol';
import { ClientError } from '../errors/errors.ts';
import { splitAddress } from '../options/address.ts';
import { secureContext, type TlsOptions } from '../options/tls.ts';
import { type Stage, type TlsFlags, tlsAdvice } from './tls-advice.ts';

/** The connection settings for a source or target. */
export interface Access {
  readonly tls: TlsOptions | undefined;
  readonly tlsFlags: TlsFlags;
  /** The arguments of `AUTH`. Empty if there is no password. */
  readonly credentials: readonly string[];
  /** Advice on how to supply a password, appended to authentication errors. */
  readonly passwordAdvice: string;
  readonly timeoutMs: number;
}

/** The connection failed, or the server is temporarily unavailable. A retry may succeed. */
export class ConnectionLostError extends ClientError {
  constructor(message: string) {
    super('unavailable', message);
  }
}

/** Errors after which an idempotent command may be retried. */
const transientErrorPattern = /^(UNKNOWN|CLUSTERDOWN|LOADING|BUSY|TRYAGAIN|MASTERDOWN) /;
/** Errors that leave a new connection usable: the user may not run `PING`, or the server needs no password. */
const harmlessLoginErrorPattern = /^NOPERM|without any password|no password is set/;
const keepAliveDelayMs = 10_000;
/** The minimum reply timeout. It is generous because a large value can block the server. */
const minReplyTimeoutMs = 30_000;

/** A connection that speaks RESP2. */
export class Wire {
  readonly address: string;
  readonly #socket: Socket;
  readonly #reader = new ReplyReader();
  readonly #pendingPipelines: { count: number; replies: ServerReply[]; settle(error?: Error): void }[] = [];
  readonly #tlsFlags: TlsFlags;
  /** How far the connection has progressed, for TLS advice. Undefined after the first reply. */
  #stage: Stage | undefined = 'connecting';
  /** Set when the connection has ended. */
  failure: ConnectionLostError | undefined;
  /**
   * Receives each reply before it is matched to a command. Returns true to consume the reply, such as a push message.
   */
  interceptReply: ((reply: ServerReply) => boolean) | undefined;
  /** If set, it receives all bytes, and replies are not parsed. It can throw to close the connection. */
  onBytes: ((chunk: Buffer) => void) | undefined;
  /** Called by every `close`, so it can run more than once for one connection, always with the same `failure`. */
  onClose: ((failure: ConnectionLostError) => void) | undefined;

  /** Connects and authenticates. Rejects with a `ClientError`. `signal` ends the attempt. */
  static async open(address: string, access: Access, signal?: AbortSignal): Promise<Wire> {
    const wire = new Wire(address, access);
    const abort = (): void => wire.close();
    signal?.addEventListener('abort', abort);
    try {
      const { credentials, passwordAdvice, timeoutMs } = access;
      const [reply] = await wire.send([credentials.length > 0 ? ['AUTH', ...credentials] : ['PING']]);
      if (reply instanceof ServerError && !harmlessLoginErrorPattern.test(reply.message)) {
        // Strip the arguments that an unknown-command error echoes, because they include the password.
        const text = reply.message.replace(/, with args.*/s, '');
        if (text.includes('does not serve Redis')) throw new ClientError('unsupported', `${address} replied "${text}"`);
        throw new ClientError('unauthenticated', `${address} replied "${text}"; ${passwordAdvice}`);
      }
      wire.#socket.setTimeout(Math.max(timeoutMs, minReplyTimeoutMs));
      return wire;
    } catch (error) {
      wire.close();
      throw error;
    } finally {
      signal?.removeEventListener('abort', abort);
    }
  }

  private constructor(address: string, { tls, tlsFlags, timeoutMs }: Access) {
    this.#tlsFlags = tlsFlags;
    this.address = address;
    const { host, port } = splitAddress(address);
    const name = tls?.serverName ?? host;
    this.#socket = tls
      ? connectTls({
          host,
          port,
          secureContext: secureContext(tls),
          // SNI does not allow IP addresses.
          ...(isIP(name) === 0 ? { servername: name } : {}),
          checkServerIdentity: (_, certificate) => checkServerIdentity(name, certificate),
        })
      : connect(port, host);
    this.#socket.setNoDelay().setKeepAlive(true, keepAliveDelayMs).setTimeout(timeoutMs);
    this.#socket.on('connect', () => {
      this.#stage = tls ? 'handshake' : 'plain';
    });
    this.#socket.on('secureConnect', () => {
      this.#stage = 'secured';
    });
    this.#socket.on('timeout', () => {
      if (this.#pendingPipelines.length > 0) this.close('the server is not responding');
    });
    this.#socket.on('error', (error: NodeJS.ErrnoException & { reason?: string }) =>
      this.close(error.reason ?? (error.message || error.code), error.code),
    );
    this.#socket.on('close', () => this.close());
    this.#socket.on('data', (chunk: Buffer) => {
      try {
        if (this.onBytes) this.onBytes(chunk);
        else this.#read(chunk);
      } catch (error) {
        this.close((error as Error).message);
      }
    });
  }

  /**
   * Sends a pipeline, and returns error replies as values. Rejects with a `ConnectionLostError` after a connection
   * failure or a transient error.
   */
  async send(commands: readonly RequestArguments[]): Promise<ServerReply[]> {
    if (this.failure) throw this.failure;
    const replies: ServerReply[] = [];
    if (commands.length === 0) return replies;
    await new Promise<void>((resolve, reject) => {
      this.#pendingPipelines.push({
        count: commands.length,
        replies,
        settle: (error) => (error ? reject(error) : resolve()),
      });
      this.#socket.write(pipelineBytes(commands));
    });
    for (const reply of replies)
      if (reply instanceof ServerError && transientErrorPattern.test(reply.message))
        throw new ConnectionLostError(`${this.address}: ${reply.message}`);
    return replies;
  }

  /** Sends one command. Rejects with a `ClientError` for an error reply. */
  async call(...args: RequestArguments): Promise<ServerReply> {
    const [reply] = await this.send([args]);
    if (reply instanceof ServerError) throw rejectionError(this.address, String(args[0]), reply);
    return reply!;
  }

  /** Sends a command without waiting for a reply. Any reply must be consumed by `onBytes` or `interceptReply`. */
  post(...args: RequestArguments): void {
    this.#socket.write(requestBytes(args));
  }

  /** Closes the connection, and rejects pending pipelines. `code` is the socket error's code, used for TLS advice. */
  close(reason = 'the connection was closed', code = ''): void {
    const advice = this.#stage && tlsAdvice(this.#stage, code, this.#tlsFlags);
    this.failure ??= new ConnectionLostError(`${this.address}: ${reason}${advice ? `; ${advice}` : ''}`);
    this.#socket.destroy();
    for (const { settle } of this.#pendingPipelines.splice(0)) settle(this.failure);
    this.onClose?.(this.failure);
  }

  #read(chunk: Buffer): void {
    this.#reader.push(chunk);
    for (let reply = this.#reader.next(); reply !== undefined; reply = this.#reader.next()) {
      this.#stage = undefined;
      if (this.interceptReply?.(reply)) continue;
      const pipeline = this.#pendingPipelines[0];
      if (!pipeline)
        throw new Error(reply instanceof ServerError ? reply.message : 'the server sent an unsolicited reply');
      pipeline.replies.push(reply);
      if (pipeline.replies.length === pipeline.count) this.#pendingPipelines.shift()!.settle();
    }
  }
}

/** Converts a server's error reply to a `ClientError`. */
export function rejectionError(address: string, command: string, { message }: ServerError): ClientError {
  const codes: Record<string, ClientError['code']> = { NOPERM: 'forbidden', OOM: 'full', MISCONF: 'disk-full' };
  return new ClientError(codes[message.split(' ')[0]!] ?? 'unsupported', `${address} rejected ${command}: ${message}`);
}

/** Converts a string or number reply to text, decoding bytes as Latin-1. */
export function textOf(reply: ServerReply | undefined): string {
  return reply instanceof Uint8Array ? fromLatin1(reply) : String(reply);
}

/** Returns the items of an array reply, or an empty list for any other reply, including an error. */
export function listOf(reply: ServerReply | undefined): readonly ServerReply[] {
  return Array.isArray(reply) ? reply : [];
}

/** The value that follows this name in a list of names and values. */
export function fieldOf(row: readonly ServerReply[], name: string): ServerReply | undefined {
  return row.find((_, at) => at % 2 === 1 && textOf(row[at - 1]) === name);
}

/** Each library's code, keyed by name, from the reply to `FUNCTION LIST WITHCODE`. */
export function parseLibraries(reply: ServerReply | undefined): Map<string, Uint8Array> {
  const rows = listOf(reply).map(listOf);
  return new Map(rows.map((row) => [textOf(fieldOf(row, 'library_name')), fieldOf(row, 'library_code') as Uint8Array]));
}

export function sumOf(numbers: Iterable<number>): number {
  return [...numbers].reduce((sum, number) => sum + number, 0);
}

/** The fields of a reply to `INFO`. */
export type Info = ReadonlyMap<string, string>;

export function parseInfo(reply: ServerReply | undefined): Info {
  return new Map(Array.from(textOf(reply).matchAll(/^(\w+):(.*?)\r?$/gm), ([, name, value]) => [name!, value!]));
}

/** Returns the key count of each non-empty database. If `kind` is `expires`, counts only keys with a TTL. */
export function keyCounts(info: Info, kind: 'keys' | 'expires' = 'keys'): Map<number, number> {
  // A row looks like `db0:keys=5,expires=2,avg_ttl=0`.
  const rows = [...info].filter(([name]) => /^db\d+$/.test(name));
  return new Map(
    rows.map(([name, value]) => [Number(name.slice(2)), Number(new RegExp(`${kind}=(\\d+)`).exec(value)?.[1])]),
  );
}

/** Yields all keys in a database, one page at a time. `scan` must send the given command to that database. */
export async function* scanKeyPages(
  scan: (args: RequestArguments) => Promise<ServerReply>,
): AsyncGenerator<readonly Uint8Array[]> {
  let cursor = '0';
  do {
    const [next, keys] = listOf(await scan(['SCAN', cursor, 'COUNT', '1000']));
    cursor = textOf(next);
    yield listOf(keys) as readonly Uint8Array[];
  } while (cursor !== '0');
}
