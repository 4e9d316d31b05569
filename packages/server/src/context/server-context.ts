import type { MessagePort } from 'node:worker_threads';
import type { Clock, Logger } from '@dcache/base';
import type { EvictionPolicy } from '@dcache/store';
import type { BackupHooks } from '../backup/hooks.js';

/** What the program around a server provides: a logger, a clock and callbacks. */
export interface ServerContext {
  /** Default silent. */
  readonly logger?: Logger;
  /** Log each request with an id at level debug. Default false. */
  readonly logsRequests?: boolean;
  /** The number of log lines that were dropped, for the metrics. Default 0. */
  readonly droppedLogLines?: () => number;
  /** Default the system clock. */
  readonly clock?: Clock;
  /**
   * Called once if the node cannot continue: its disk or log failed, its name is taken, or it is among the nodes of
   * another cluster. By default the error is thrown as an uncaught exception.
   */
  readonly onFatal?: (error: Error) => void;
  /** Called when a cluster in memory has lost its majority and begins again, empty. Also while a new node catches up with that. */
  readonly onDataLost?: () => void;
  /** Whether the node stops if its cluster meets an older one. `onFatal` then gets the code `superseded`. Default false. */
  readonly yieldsToOlderCluster?: boolean;
  /** A token that clients must send and that allows everything, instead of those of `authTokenFile`. Not with `ioThreads`. */
  readonly token?: string;
  /** Further tokens that allow everything, while `token` is being changed. Default none. */
  readonly otherTokens?: readonly string[];
  /** Further Serf keys that are accepted, while `encrypt` is being changed. Default none. */
  readonly otherKeys?: readonly string[];
  /** Promises that `dataDir` is never opened again after the machine has stopped. The log is then not synced. */
  readonly isForOneBoot?: boolean;
  /** The default of `eviction`. Unlike the option, it does not replace the policy of a backup, which `CONFIG SET` may have chosen. */
  readonly defaultEviction?: EvictionPolicy;
  /** Whether a changed `maxBytes` or `eviction` changes an existing cluster. By default, only a founder sets them. */
  readonly followsOptions?: boolean;
  /** Only used with the option `backup`. */
  readonly backup?: BackupHooks;
  /** Leads to a thread that reads the store for `EmbeddedRedis.accelerate`. Needs `resp`. Not with `ioThreads`. */
  readonly application?: MessagePort;
  /**
   * Serves gRPC without the option `grpc`, and HTTP to `acceptRedisClient` with `withHttp`. A protocol takes no
   * memory before its first client. Not with `ioThreads`. Default false.
   */
  readonly loadsOnDemand?: boolean;
  /**
   * Whether `GetServers` lists the members without their addresses. A gRPC client then stays at the address that it was
   * given, and does not send its token to an RPC port, which has no TLS for it. `isSupported` says whether all calls of
   * that client work without addresses. Default: never.
   */
  readonly hidesAddresses?: (isSupported: boolean) => boolean;
  /** While it returns true, the RPC port refuses clients of other machines, but not other nodes. Not with `ioThreads`. */
  readonly refusesPlainClients?: () => boolean;
  /** Whether the errors of the constructor and of `start` name flags instead of options. Default false. */
  readonly namesFlags?: boolean;
  /** Called after a client has asked the node to leave the cluster, and the node has left and stopped. */
  readonly onLeft?: () => void;
}

/** @deprecated Use `ServerContext`. */
export type ServerParts = ServerContext;

/** Throws outside of any call, so that the process ends: a node that cannot continue would look alive. */
export function throwFatal(error: Error): void {
  setImmediate(() => {
    throw error;
  });
}
