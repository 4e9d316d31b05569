import type { Socket } from 'node:net';
import { type Clock, utf8 } from '#base';
import { ClientSession, requestHeaders, unaryCall } from '#grpc/client';

/** Sends requests on one shared connection. `send` resolves with whether the request has succeeded. */
export interface ModelClient {
  send(key: string, value: string | undefined): Promise<boolean>;
  /** How often it has given up on a connection or a call. */
  readonly timeouts: number;
}

export interface ClientOptions {
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly connect: () => Socket;
}

export function encodeCommand(...args: readonly string[]): string {
  return `*${args.length}\r\n${args.map((arg) => `$${arg.length}\r\n${arg}\r\n`).join('')}`;
}

interface Unanswered {
  readonly request: string;
  readonly resolve: (hasSucceeded: boolean) => void;
}

const reconnectMs = 50;

/**
 * Behaves like ioredis with a `socketTimeout`. If nothing arrives for that long, it reconnects, waits for the reply to
 * its handshake, and resends all unanswered commands. No value may start with `$`, `+` or `-`.
 */
export class RedisClient implements ModelClient {
  timeouts = 0;
  readonly #options: ClientOptions;
  readonly #unanswered: Unanswered[] = [];
  #socket!: Socket;
  #isReady = false;
  #cancelTimeout: (() => void) | undefined;

  constructor(options: ClientOptions) {
    this.#options = options;
    this.#connect();
  }

  send(key: string, value: string | undefined): Promise<boolean> {
    const request = value === undefined ? encodeCommand('GET', key) : encodeCommand('SET', key, value);
    if (this.#isReady) this.#write(request);
    return new Promise((resolve) => this.#unanswered.push({ request, resolve }));
  }

  #connect(): void {
    let rest = '';
    this.#socket = this.#options.connect().on('data', (chunk: Buffer) => {
      const lines = (rest + chunk.toString('latin1')).split('\r\n');
      rest = lines.pop()!;
      this.#cancelTimeout?.();
      this.#cancelTimeout = undefined;
      // Each reply has one line apart from the length of a value.
      for (const line of lines) if (line[0] !== '$' || line === '$-1') this.#receive(line);
      if (this.#unanswered.length > 0) this.#startTimeout();
    });
    this.#write(encodeCommand('PING'));
  }

  #receive(reply: string): void {
    if (this.#isReady) return this.#unanswered.shift()!.resolve(reply[0] !== '-');
    this.#isReady = true;
    if (this.#unanswered.length > 0) this.#write(this.#unanswered.map(({ request }) => request).join(''));
  }

  #write(requests: string): void {
    this.#socket.write(requests);
    this.#startTimeout();
  }

  #startTimeout(): void {
    const { clock, timeoutMs } = this.#options;
    this.#cancelTimeout ??= clock.after(timeoutMs, () => {
      this.timeouts++;
      this.#cancelTimeout = undefined;
      this.#isReady = false;
      this.#socket.destroy();
      clock.after(reconnectMs, () => this.#connect());
    });
  }
}

/** The request is a key, followed by a space and a value if it is a write. The response is empty. */
export const callPath = '/model.Cache/Call';
const method = { requestSerialize: utf8, responseDeserialize: (): void => {} };
const headers = requestHeaders('node', false)(callPath);

/** Gives each call a deadline, and repeats a failed call once. */
export class GrpcClient implements ModelClient {
  timeouts = 0;
  readonly #options: ClientOptions;
  readonly #session: ClientSession;

  constructor(options: ClientOptions) {
    this.#options = options;
    this.#session = new ClientSession(options.connect(), { clock: options.clock });
  }

  async send(key: string, value: string | undefined): Promise<boolean> {
    const request = value === undefined ? key : `${key} ${value}`;
    return (await this.#attempt(request)) || this.#attempt(request);
  }

  #attempt(request: string): Promise<boolean> {
    const { clock, timeoutMs } = this.#options;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    return unaryCall({ session: this.#session, method, headers, deadlineMs }, request).then(
      () => true,
      () => {
        this.timeouts++;
        return false;
      },
    );
  }
}
