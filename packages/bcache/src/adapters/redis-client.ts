import { ArgumentError } from '@dcache/base';

/** An ioredis or node-redis client. */
export interface RedisBusClient {
  duplicate(...options: never[]): unknown;
}

/** The parts of ioredis and node-redis that the bus uses. */
interface Client {
  readonly options?: { readonly socket?: object };
  duplicate(options: object): Client;
  on(event: string, listener: (...args: never[]) => void): unknown;
  connect(): Promise<unknown>;
  subscribe(...args: unknown[]): Promise<unknown>;
  publish(channel: string, message: Buffer): Promise<number>;
  disconnect(): unknown;
  destroy?(): unknown;
}

/** Throws an `ArgumentError` unless `client` is an ioredis or node-redis client for a single server. */
export function checkClient(client: unknown): void {
  const has = (name: string): boolean => typeof client === 'object' && client !== null && name in client;
  if (!['duplicate', 'publish', 'subscribe'].every(has))
    throw new ArgumentError(
      'the argument of redisBus must be an ioredis or node-redis client, such as new Redis(url) or createClient({ url })',
    );
  if (['nodes', 'masters', 'getMasterNode'].some(has))
    throw new ArgumentError(
      'redisBus does not support cluster clients or createSentinel. Pass a client for one server; Redis Cluster forwards messages to its other nodes',
    );
}

/**
 * Two connections with the settings of the application's client: one publishes, and one subscribes. They never
 * reconnect or queue commands, so that an outage has the same effect with every library and configuration.
 */
export class PubSub {
  readonly #isIoredis: boolean;
  readonly #publisher: Client;
  readonly #subscriber: Client;
  readonly #onFailure: (error: Error) => void;
  #isClosed = false;

  constructor(applicationClient: RedisBusClient, onFailure: (error: Error) => void) {
    const client = applicationClient as unknown as Client;
    this.#isIoredis = 'publishBuffer' in client;
    this.#onFailure = (error) => {
      if (!this.#isClosed) onFailure(error);
    };
    const options = this.#isIoredis
      ? {
          lazyConnect: true,
          enableOfflineQueue: false,
          retryStrategy: () => null,
          sentinelRetryStrategy: () => null,
          keyPrefix: '',
        }
      : {
          disableOfflineQueue: true,
          clientSideCache: undefined,
          socket: { ...client.options?.socket, reconnectStrategy: false },
        };
    this.#publisher = client.duplicate(options);
    this.#subscriber = client.duplicate(options);
    for (const connection of [this.#publisher, this.#subscriber]) {
      connection.on('error', this.#onFailure);
      connection.on('end', () => this.#onFailure(new Error('the connection was closed')));
      // node-redis cannot cancel a connection attempt, so close again if one succeeds after `close`.
      connection.on('connect', () => {
        if (this.#isClosed) this.close();
      });
    }
  }

  /** Connects and subscribes. Returns false after a failure or after `close`. */
  async open(channels: readonly string[], onMessage: (message: Buffer) => void): Promise<boolean> {
    const subscriber = this.#subscriber;
    const listener = (message: Buffer): void => {
      if (!this.#isClosed) onMessage(message);
    };
    try {
      await Promise.all([this.#publisher.connect(), subscriber.connect()]);
      if (this.#isIoredis) {
        subscriber.on('messageBuffer', (_channel: Buffer, message: Buffer) => listener(message));
        await subscriber.subscribe(...channels);
      } else {
        const bufferMode = true;
        await subscriber.subscribe(channels, listener, bufferMode);
      }
      return !this.#isClosed;
    } catch (error) {
      this.#onFailure(error as Error);
      return false;
    }
  }

  /** Publishes a message and returns the number of receivers, or 0 after a failure. Never rejects. */
  async publish(channel: string, message: Buffer): Promise<number> {
    try {
      return Number(await this.#publisher.publish(channel, message));
    } catch (error) {
      this.#onFailure(error as Error);
      return 0;
    }
  }

  close(): void {
    this.#isClosed = true;
    // node-redis throws or rejects if the connection is already closed.
    const end = async (connection: Client): Promise<unknown> =>
      connection.destroy ? connection.destroy() : connection.disconnect();
    for (const connection of [this.#publisher, this.#subscriber]) end(connection).catch(() => {});
  }
}
