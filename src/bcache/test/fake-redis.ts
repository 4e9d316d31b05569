import { EventEmitter } from 'node:events';

/** The pub/sub of one Redis server, in memory. */
export class FakeServer {
  /** A server that is `down` refuses connections. A `silent` server replies to nothing. */
  state: 'up' | 'down' | 'silent' = 'up';
  role: 'master' | 'slave' = 'master';
  readonly connections: Set<FakeClient> = new Set();
  /** The channel of each PUBLISH so far. */
  readonly published: string[] = [];
  /** The size of the messages that their subscribers have not read yet, and its maximum so far. */
  bufferedBytes = 0;
  peakBytes = 0;

  crash(): void {
    this.state = 'down';
    for (const connection of this.connections) connection.disconnect();
  }
}

export interface FakeOptions {
  readonly host?: string;
  readonly db?: number;
  readonly sentinels?: readonly { readonly host: string }[];
}

/** Behaves like an ioredis client. `route` chooses the server of each new connection. */
export class FakeClient extends EventEmitter {
  readonly options: FakeOptions;
  readonly publishBuffer = true;
  readonly status = 'ready';
  /** While set, the duplicates neither read nor send, as in a frozen process. */
  isFrozen = false;
  readonly #route: (options: FakeOptions) => FakeServer | Promise<FakeServer>;
  #original: FakeClient = this;
  #server: FakeServer | undefined;
  #channels: readonly string[] = [];
  #isClosed = false;

  constructor(route: (options: FakeOptions) => FakeServer | Promise<FakeServer>, options: FakeOptions = {}) {
    super();
    this.#route = route;
    this.options = options;
  }

  duplicate(overrides: FakeOptions): FakeClient {
    const copy = new FakeClient(this.#route, { ...this.options, ...overrides });
    copy.#original = this;
    return copy;
  }

  async connect(): Promise<void> {
    const server = await this.#route(this.options);
    if (server.state === 'down' || this.#isClosed) throw new Error('connection refused');
    this.#server = server;
    server.connections.add(this);
    await this.#reply(undefined);
  }

  subscribe(...channels: string[]): Promise<void> {
    this.#channels = channels;
    return this.#reply(undefined);
  }

  call(): Promise<unknown> {
    return this.#reply([this.#server!.role]);
  }

  publish(channel: string, message: Buffer): Promise<number> {
    const server = this.#server!;
    if (server.state !== 'up' || this.#original.isFrozen) return new Promise(() => {});
    server.published.push(channel);
    const subscribers = [...server.connections].filter((client) => client.#channels.includes(channel));
    for (const subscriber of subscribers) {
      server.bufferedBytes += message.length;
      server.peakBytes = Math.max(server.peakBytes, server.bufferedBytes);
      if (subscriber.#original.isFrozen) continue;
      queueMicrotask(() => {
        server.bufferedBytes -= message.length;
        subscriber.emit('messageBuffer', Buffer.from(channel), message);
      });
    }
    return this.#reply(subscribers.length);
  }

  disconnect(): void {
    this.#isClosed = true;
    if (this.#server?.connections.delete(this)) this.emit('end');
  }

  #reply<T>(value: T): Promise<T> {
    return this.#server!.state === 'up' ? Promise.resolve(value) : new Promise(() => {});
  }
}
