import type { IncomingMessage, ServerResponse } from 'node:http';
import type { CredentialsProvider } from '#backup';
import type { Logger } from '#base';
import type { BackupStatus, ServerStatus } from '#server/embedding/application';

export interface EmbeddedOptions {
  /** Data directory. Processes that use the same directory share one node. By default, data is kept in memory. */
  readonly dataDir?: string | undefined;
  /**
   * When to sync `dataDir` to disk. The default, `'always'`, syncs before each reply. With `'everysec'`, a machine
   * crash loses up to about two seconds of writes, but a process crash loses nothing. Applies only to a single
   * instance.
   */
  readonly fsync?: 'always' | 'everysec' | undefined;
  /**
   * Location of the continuous backup: `s3://bucket/prefix` or `file:///shared/directory`. An instance that starts
   * without data restores from it. Default none.
   */
  readonly backup?: string | undefined;
  /**
   * Backup encryption keys, each 32 random bytes in base64. The first key encrypts, and all listed keys decrypt. The
   * value `'none'` means unencrypted. By default, the backup is not encrypted.
   */
  readonly backupKey?: string | readonly (string | undefined)[] | undefined;
  /** Interval between backup uploads, in milliseconds. A crash loses about one interval of writes. Default 5,000. */
  readonly backupIntervalMs?: number | undefined;
  /** Retention period for point-in-time recovery, in milliseconds. Default three days. */
  readonly backupRetentionMs?: number | undefined;
  /**
   * Failover timeout in milliseconds: how long a new instance waits for the old instance to respond through the backup
   * before taking over. Default 10,000.
   */
  readonly backupTakeoverMs?: number | undefined;
  /** Rejects writes while the backup lag exceeds this many milliseconds. Default 0: no limit. */
  readonly backupMaxAgeMs?: number | undefined;
  /** Fails at startup if there is neither local data nor a backup. Default false. */
  readonly backupRequired?: boolean | undefined;
  /** Provides S3 credentials, and is called again every five minutes. Defaults to the `AWS_*` environment variables. */
  readonly backupCredentials?: CredentialsProvider | undefined;
  /**
   * If set to `'backup'`, instances discover each other through the backup, so a new instance joins the running cluster
   * instead of replacing it. Requires `backup` and `secret`. `listen` then defaults to a free port on all interfaces.
   * Default none.
   */
  readonly discovery?: 'backup' | undefined;
  /** Client port on `127.0.0.1`. Default 0: selects a free port, and remembers it in `dataDir` if that is set. */
  readonly port?: number | undefined;
  /**
   * Also accepts clients on `port` at this address, such as `'0.0.0.0'`, so that workers elsewhere on a private network
   * can connect. Requires `secret`. Default none.
   */
  readonly host?: string | undefined;
  /**
   * Host names or IP addresses that workers use in `rediss://` URLs. If set, `port` also accepts TLS, using a
   * certificate derived from `secret`. Workers must trust the CA printed by `dcache certificate`. Default none.
   */
  readonly tlsNames?: string | readonly string[] | undefined;
  /** Requires TLS for clients on other machines, including on `streamPort`. Requires `tlsNames`. Default false. */
  readonly tlsOnly?: boolean | undefined;
  /**
   * Bind address for gossip between instances (TCP and UDP), as `host:port`. By default, the instance runs standalone.
   */
  readonly listen?: string | undefined;
  /**
   * Address to advertise to other instances, as `host` or `host:port`. Defaults to the `listen` address, or this
   * machine's address.
   */
  readonly advertise?: string | undefined;
  /**
   * The `listen` addresses of other instances, or a DNS name that resolves to all of them. If you omit the port, the
   * `listen` port is used. Default none.
   */
  readonly peers?: string | readonly string[] | undefined;
  /**
   * Number of instances that must discover each other before they bootstrap a cluster. Required if you set `peers`. Use
   * 0 to only join an existing cluster.
   */
  readonly expect?: number | undefined;
  /**
   * A shared secret that encrypts gossip, authenticates instances to each other, and serves as the client password. It
   * must have at least 16 visible ASCII characters, and is required with `listen`. Without a secret, the
   * node generates a password for its clients.
   *
   * To rotate the secret, pass an array: the instance uses the first secret and accepts all of them.
   */
  readonly secret?: string | readonly (string | undefined)[] | undefined;
  /**
   * If false, a node without a `secret` generates no password, so any user on this machine can read and modify the data.
   * Default true.
   */
  readonly requirePassword?: boolean | undefined;
  /** TCP port for replication. Set it if your firewall needs a fixed port. Default 0: a free port. */
  readonly streamPort?: number | undefined;
  /**
   * Memory limit for all keys, in bytes or as a string such as `'64mb'`. A change takes effect once all instances have
   * the new value. Default 1 GiB, capped at a quarter of the machine's or container's memory.
   */
  readonly maxBytes?: number | string | undefined;
  /**
   * Eviction policy when `maxBytes` is reached. Default `'none'`: nothing is evicted, and writes that need more memory
   * fail with `OOM`.
   */
  readonly eviction?: 'none' | 'volatile' | 's3fifo' | 'sieve' | undefined;
  /**
   * Consistency level for reads over a socket. Default `'linearizable'`. `'lease'` avoids a round trip to another
   * instance, but assumes that clocks run at similar rates. `'local'` can return stale values.
   */
  readonly readConsistency?: 'linearizable' | 'lease' | 'local' | undefined;
  /**
   * Keyspace notifications to send, using the same flags as Redis, such as `'Ex'`. `CONFIG SET` overrides this for the
   * whole cluster. Default none.
   */
  readonly notifyKeyspaceEvents?: string | undefined;
  /** CPU time limit for a Lua script, in milliseconds. Default 1,000. */
  readonly scriptTimeoutMs?: number | undefined;
  /**
   * Total memory for buffering incomplete requests and unread replies, in bytes or as a string. Default `'512mb'`, or
   * less on a small host.
   */
  readonly clientMemory?: number | string | undefined;
  /** Log entries to skip. If a node cannot apply an entry, its error message gives the value to use. Default none. */
  readonly skipEntry?: string | readonly string[] | undefined;
  /**
   * Also serves HTTP on `port`: the web UI at `/-/`, metrics at `/-/metrics`, and Redis commands at `/-/redis`. Default
   * false.
   */
  readonly http?: boolean | undefined;
  /** A bearer token that grants access to `/-/metrics` only. At least 16 visible ASCII characters. Default none. */
  readonly metricsToken?: string | undefined;
  /**
   * How long `stop` waits for this process's clients to disconnect, in milliseconds. Default 5,000, or 3,000 with
   * `backup`.
   */
  readonly drainMs?: number | undefined;
  /** The logger to use. By default, warnings and errors are written to the console. */
  readonly logger?: Logger | undefined;
  /**
   * Cancels the wait for other instances, which makes `embedRedis` reject. Has no effect once `embedRedis` has
   * resolved.
   */
  readonly signal?: AbortSignal | undefined;
}

/** An error from the node. Its `name`, `stack` and `cause` are copied from the worker thread. */
export interface EmbeddedError extends Error {
  /** The error code, such as `bad-argument`, `address-in-use`, `disk-full` or `superseded`. */
  readonly code?: string;
}

export interface EmbeddedEvents {
  /**
   * A majority of instances lost their in-memory data at the same time, so the cluster restarted empty. If you have a
   * backup, the cluster was restored from it instead, and the latest acknowledged writes may be missing. After a crash,
   * this event is emitted right after `embedRedis` resolves.
   */
  readonly 'data-lost': () => void;
  /** Emitted on the leader after each backup upload, and once per interval while uploads are failing or delayed. */
  readonly backup: (status: BackupStatus) => void;
  /** A newer instance took over the backup. This node is now a standby and rejects all commands. You can stop it. */
  readonly 'handed-over': () => void;
  /**
   * The node is serving again after a failover or a period on standby, and its data may have changed. Connections stay
   * open through a failover, unless they have subscriptions, tracking or a blocked command.
   */
  readonly resumed: () => void;
  /**
   * The node stopped because of a fatal error. If there is no listener, the error becomes an uncaught exception. The
   * `code` is `superseded` if the node's cluster discovered an older cluster, or continued without this node after a
   * takeover.
   */
  readonly error: (error: EmbeddedError) => void;
}

/** The node's status, as reported by `/-/status`. If the node does not respond, only `isReady` is set. */
export interface EmbeddedStatus extends Partial<ServerStatus> {
  readonly isReady: boolean;
}

/** A request handler for `node:http`, Express or Connect. Calls `next` for paths that it does not handle. */
export type NodeHandler = (request: IncomingMessage, response: ServerResponse, next?: () => void) => void;

/** A request handler for Next.js, SvelteKit, Hono and other frameworks that use the Fetch API. */
export type FetchHandler = (request: Request) => Promise<Response>;

/** A Redis-compatible node embedded in this process. */
export interface EmbeddedRedis {
  /** The connection URL for clients in this process, including the password. It does not change until `stop`. */
  readonly url: string;
  readonly host: string;
  readonly port: number;
  /** The first `secret`, or else the generated password. Undefined only with `requirePassword: false`. */
  readonly password: string | undefined;
  on<Name extends keyof EmbeddedEvents>(event: Name, listener: EmbeddedEvents[Name]): this;
  once<Name extends keyof EmbeddedEvents>(event: Name, listener: EmbeddedEvents[Name]): this;
  off<Name extends keyof EmbeddedEvents>(event: Name, listener: EmbeddedEvents[Name]): this;
  /**
   * Makes an ioredis or node-redis client serve cache reads directly from this process's memory, at the `lease`
   * consistency level. The client must be connected to `url`. Returns the same client; its duplicates are also
   * accelerated.
   */
  accelerate<Client extends object>(client: Client): Client;
  /**
   * Returns the node's status for health checks. Never rejects: `isReady` is false if the node has no leader, is
   * shutting down, or does not respond within 2 s.
   */
  status(): Promise<EmbeddedStatus>;
  /**
   * Returns the node's metrics in Prometheus text format, excluding process metrics. Rejects if the node does not
   * respond.
   */
  metrics(): Promise<string>;
  /**
   * Returns a handler that serves the web UI and metrics under `path`, such as `'/admin/redis'`. Requires `http` and
   * `secret`.
   */
  nodeHandler(path: string): NodeHandler;
  /** Like `nodeHandler`, but for the Fetch API. */
  fetchHandler(path: string): FetchHandler;
  /**
   * Shuts down gracefully: waits for this process's clients to disconnect, transfers leadership and leaves the cluster.
   */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}
