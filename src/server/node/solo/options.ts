export interface RedisOptions {
  /** Port to listen on. Defaults to a free port. */
  readonly port?: number;
  /** Address to listen on. If other machines can reach it, you must set a password. Default 127.0.0.1. */
  readonly host?: string;
  /**
   * Password that clients must send; any user name is accepted. If `http` or `grpc` is enabled, it must consist of
   * visible ASCII characters without spaces. Default none.
   */
  readonly password?: string;
  /**
   * Memory limit in bytes, above which entries are evicted. By default, nothing is evicted, as job queues require, and
   * writes fail above 1 GiB.
   */
  readonly maxBytes?: number;
  /** Number of nodes. They share the same data, and each has its own port. Default 1. */
  readonly nodes?: number;
  /** Also serves HTTP on the same port, with Redis commands under `/-/redis`. Default false. */
  readonly http?: boolean;
  /** Also serves gRPC on the same port, which the dcache client uses. Default false. */
  readonly grpc?: boolean;
  /** File to load the data from and save it to. By default, data is lost when the server stops. */
  readonly file?: string;
  /**
   * Whether the server keeps the process alive until `stop`. Default false, so your tests exit even if you forget to
   * call `stop`.
   */
  readonly keepsAlive?: boolean;
}

/** Selects the commands that an injected fault affects. */
export interface FaultOptions {
  /** Number of commands to affect. Default 1. */
  readonly count?: number;
  /** Affects only this command, such as `get`. Default: all commands except the client's connection handshake. */
  readonly command?: string;
}

/** A Redis server in this process, for tests and development. */
export interface TestRedis {
  /** The connection URL, such as `redis://127.0.0.1:41234`. */
  readonly url: string;
  readonly host: string;
  readonly port: number;
  /** The nodes, which you can stop and start individually. */
  readonly nodes: readonly RedisNode[];
  /**
   * Advances the server's clock by a number of milliseconds or a duration such as `1h`. Keys expire and blocking
   * commands time out accordingly. Commands sent before this call run before the clock moves.
   */
  advance(time: string | number): Promise<void>;
  /**
   * Deletes all data, functions, scripts and pending faults, resets the settings and the clock, and unblocks waiting
   * clients. Connections and their subscriptions stay open.
   */
  reset(): Promise<void>;
  /** Makes the next command fail. Pass an error code such as `LOADING` or `READONLY`, or a complete error message. */
  fail(error: string, options?: FaultOptions): void;
  /** Delays the next command by this duration. Use `advance` to skip the wait. */
  delay(time: string | number, options?: FaultOptions): void;
  /** Drops the connection that sends the next command, without executing that command. */
  disconnect(options?: FaultOptions): void;
  /** Closes all connections and ports, and saves the data if `file` is set. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}

/** One port of a `TestRedis`. */
export interface RedisNode {
  readonly url: string;
  readonly host: string;
  readonly port: number;
  readonly isRunning: boolean;
  /** Starts accepting clients again on the same port. */
  start(): Promise<void>;
  /** Closes the port and all its connections. The data is kept. */
  stop(): Promise<void>;
}
