import { ArgumentError } from '#base';

/** An ioredis or node-redis client for one server, for Sentinel or for Redis Cluster. */
export type RedisBusClient = { duplicate(...options: never[]): unknown } | { getMasterNode(): unknown };

/** The parts of an ioredis or node-redis client for one server that the bus uses. */
export interface Client {
  readonly options?: {
    readonly host?: string;
    readonly port?: number;
    /** The database, in ioredis and in node-redis. Both also set it from a URL. */
    readonly db?: number | string;
    readonly database?: number | string;
    readonly socket?: { readonly host?: string; readonly port?: number };
  };
  duplicate(options: object): Client;
  on(event: string, listener: (...args: never[]) => void): unknown;
  connect(): Promise<unknown>;
  subscribe(...args: unknown[]): Promise<unknown>;
  publish(channel: string, message: Buffer): Promise<number>;
  /** ioredis sends any command with `call`, and node-redis with `sendCommand`. */
  call(command: string): Promise<unknown>;
  sendCommand(command: readonly string[]): Promise<unknown>;
  disconnect(): unknown;
  destroy?(): unknown;
}

/** Throws an `ArgumentError` unless `client` is an ioredis or node-redis client. */
export function checkClient(client: unknown): void {
  const has = (name: string): boolean => typeof client === 'object' && client !== null && name in client;
  if (!['duplicate', 'getMasterNode'].some(has) || !['publish', 'subscribe'].every(has))
    throw new ArgumentError(
      'the argument of redisBus must be an ioredis or node-redis client, such as new Redis(url) or createClient({ url })',
    );
}

/** Returns the database with which a client was configured. */
export function databaseOf({ options }: Client): number {
  return Number(options?.db ?? options?.database ?? 0) >>> 0;
}

/** Closes a client immediately. */
export function closeClient(client: Pick<Client, 'destroy' | 'disconnect'>): void {
  // node-redis throws or rejects if the connection is already closed.
  const end = async (): Promise<unknown> => (client.destroy ? client.destroy() : client.disconnect());
  end().catch(() => {});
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
  #canAskRole = true;

  /** `overrides` replace options of `client`. */
  constructor(client: Client, overrides: object, onFailure: (error: Error) => void) {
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
          // The application's handler would close the connection after a harmless error, such as a denied ROLE.
          reconnectOnError: null,
          keyPrefix: '',
        }
      : {
          disableOfflineQueue: true,
          clientSideCache: undefined,
          socket: { ...client.options?.socket, reconnectStrategy: false },
        };
    this.#publisher = client.duplicate({ ...options, ...overrides });
    this.#subscriber = client.duplicate({ ...options, ...overrides });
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

  /** Whether the server says that it is a replica. Never rejects. */
  async isReplica(): Promise<boolean> {
    if (!this.#canAskRole) return false;
    try {
      const reply = await (this.#isIoredis ? this.#publisher.call('ROLE') : this.#publisher.sendCommand(['ROLE']));
      return Array.isArray(reply) && String(reply[0]) === 'slave';
    } catch {
      // An ACL or a proxy may reject the command.
      this.#canAskRole = false;
      return false;
    }
  }

  close(): void {
    this.#isClosed = true;
    closeClient(this.#publisher);
    closeClient(this.#subscriber);
  }
}
