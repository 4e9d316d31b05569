export interface RedisOptions {
  /** Default: a free port. */
  readonly port?: number;
  /** Default 127.0.0.1. An address that others can reach needs a password. */
  readonly host?: string;
  /** Clients must send it, with any user name. With `http` or `grpc`, visible ASCII characters without spaces. Default: none. */
  readonly password?: string;
  /** Memory limit of all entries, in bytes. Entries are evicted then. Default: 1 GiB without eviction, which queues ask for. */
  readonly maxBytes?: number;
  /** Number of nodes with the same data, each on a port of its own. Default 1. */
  readonly nodes?: number;
  /** Also serves HTTP on the same port, with Redis commands under `/-/redis`. Default false. */
  readonly http?: boolean;
  /** Also serves gRPC on the same port, which the dcache client uses. Default false. */
  readonly grpc?: boolean;
  /** The data is loaded from this file, and saved there. Default: the data is lost at the end. */
  readonly file?: string;
  /** Whether the process stays alive until `stop`. Default false: a forgotten `stop` does not delay the end of the tests. */
  readonly keepsAlive?: boolean;
}

/** For which commands a fault counts. */
export interface FaultOptions {
  /** How many commands get it. Default 1. */
  readonly count?: number;
  /** Only this command, such as `get`. Default: all, except those that clients send when they connect. */
  readonly command?: string;
}

/** A Redis server in this process, for tests and development. */
export interface TestRedis {
  /** The address for clients, such as `redis://127.0.0.1:41234`. */
  readonly url: string;
  readonly host: string;
  readonly port: number;
  /** The nodes, which can be stopped and started one by one. */
  readonly nodes: readonly RedisNode[];
  /**
   * Moves the clock of the server ahead, such as by `1h` or 500 milliseconds. Values expire, and commands that wait for this
   * time end. Commands that were sent before the call run before the clock moves.
   */
  advance(time: string | number): Promise<void>;
  /**
   * Deletes all data, functions, scripts and ordered faults, restores the settings and the clock, and ends the waits of clients.
   * Connections and their subscriptions stay.
   */
  reset(): Promise<void>;
  /** The next command fails with this error: a code such as `LOADING` or `READONLY`, or a whole message. */
  fail(error: string, options?: FaultOptions): void;
  /** The next command runs after this time. `advance` ends the wait. */
  delay(time: string | number, options?: FaultOptions): void;
  /** The next command is not executed, and its client loses the connection. */
  disconnect(options?: FaultOptions): void;
  /** Closes all connections and ports. Saves the data if there is a file. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** One port of a `TestRedis`. */
export interface RedisNode {
  readonly url: string;
  readonly host: string;
  readonly port: number;
  readonly isRunning: boolean;
  /** Accepts clients, on the same port as before. */
  start(): Promise<void>;
  /** Closes the port and all of its connections. The data stays. */
  stop(): Promise<void>;
}
