import type { MessagePort } from 'node:worker_threads';
import type { Clock, Known, Logger } from '#base';
import type { EvictionPolicy } from '#store';
import type { BackupHooks } from '../../backup/hooks.ts';

/** Dependencies that your application provides to a server: a logger, a clock and callbacks. */
export interface ServerContext {
  /** The logger to use. By default, nothing is logged. */
  readonly logger?: Logger;
  /** Logs each request with an ID at debug level. Default false. */
  readonly logsRequests?: boolean;
  /** The number of log lines that were dropped, for the metrics. Default 0. */
  readonly droppedLogLines?: () => number;
  /** Defaults to the system clock. */
  readonly clock?: Clock;
  /**
   * Called once if the node cannot continue because its disk or log failed, its name is already in use, or its peers
   * belong to a different cluster. By default, the error is thrown as an uncaught exception.
   */
  readonly onFatal?: (error: Error) => void;
  /**
   * Called when an in-memory cluster continues after losing its majority, empty or without the last changes. Also
   * called when a new node replays that event while catching up.
   */
  readonly onDataLost?: () => void;
  /**
   * Whether the node stops if it discovers an older cluster. `onFatal` then receives the code `superseded`. Default
   * false.
   */
  readonly yieldsToOlderCluster?: boolean;
  /** A full-access token that clients must send, used instead of `authTokenFile`. Not supported with `ioThreads`. */
  readonly token?: string;
  /** Additional full-access tokens to accept while you rotate `token`. Default none. */
  readonly otherTokens?: readonly string[];
  /**
   * A full-access password that only this node knows. Unlike `token`, it does not authenticate peers, and does not count
   * as protection for a port that other machines can reach. Not supported with `ioThreads`.
   */
  readonly password?: string | undefined;
  /** Called whenever a client's token or password is missing or wrong. */
  readonly onUnauthenticated?: () => void;
  /** Additional Serf keys to accept while you rotate `encrypt`. Default none. */
  readonly otherKeys?: readonly string[];
  /** Disables log syncing. Set this only if `dataDir` will never be reopened after the machine stops. */
  readonly isForOneBoot?: boolean;
  /**
   * The default for `eviction`. Unlike that option, it does not override the policy stored in a backup, which may come
   * from `CONFIG SET`.
   */
  readonly defaultEviction?: EvictionPolicy;
  /**
   * Whether changes to `maxBytes` or `eviction` apply to an existing cluster. By default, only the node that bootstraps
   * the cluster sets them.
   */
  readonly followsOptions?: boolean;
  /** Hooks into the node's backup. Used only if the `backup` option is set. */
  readonly backup?: BackupHooks;
  /**
   * A port to the thread that reads the store for `EmbeddedRedis.accelerate`. Requires `resp`. Not supported with
   * `ioThreads`.
   */
  readonly application?: MessagePort;
  /**
   * Loads protocols on first use, so that they use no memory until then. The node serves gRPC even without the `grpc`
   * option, and HTTP on sockets passed to `acceptRedisClient` with `withHttp`. Not supported with `ioThreads`. Default
   * false.
   */
  readonly loadsOnDemand?: boolean;
  /**
   * Whether `GetServers` omits member addresses. A gRPC client then keeps using its configured address, and does not
   * send its token to an RPC port that offers no client TLS. `isSupported` indicates whether all of that client's calls
   * work without addresses. Default: never.
   */
  readonly hidesAddresses?: (isSupported: boolean) => boolean;
  /**
   * While this returns true, the RPC port rejects clients on other machines, but still accepts peers. Not supported
   * with `ioThreads`.
   */
  readonly refusesPlainClients?: () => boolean;
  /** Whether errors from the constructor and `start` use flag names instead of option names. Default false. */
  readonly namesFlags?: boolean;
  /** Called after a client has asked the node to leave the cluster, and the node has left and stopped. */
  readonly onLeft?: () => void;
}

export const contextNames: Known<ServerContext> = {
  logger: true,
  logsRequests: true,
  droppedLogLines: true,
  clock: true,
  onFatal: true,
  onDataLost: true,
  yieldsToOlderCluster: true,
  token: true,
  otherTokens: true,
  password: true,
  onUnauthenticated: true,
  otherKeys: true,
  isForOneBoot: true,
  defaultEviction: true,
  followsOptions: true,
  backup: true,
  application: true,
  loadsOnDemand: true,
  hidesAddresses: true,
  refusesPlainClients: true,
  namesFlags: true,
  onLeft: true,
};

/** Throws an uncaught exception to end the process. Otherwise, a node that cannot continue would appear alive. */
export function throwFatal(error: Error): void {
  setImmediate(() => {
    throw error;
  });
}
