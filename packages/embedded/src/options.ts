import type { IncomingMessage, ServerResponse } from 'node:http';
import type { CredentialsProvider } from '@dcache/backup';
import type { Logger } from '@dcache/base';
import type { BackupStatus, ServerStatus } from 'dcache/embedding/application';

export interface EmbeddedOptions {
  /** Folder for the data. Processes with the same folder share one node. Default: the data is in memory. */
  readonly dataDir?: string | undefined;
  /**
   * When the data in `dataDir` is synced. With `'everysec'`, a crash of the machine loses the writes of about two seconds at most, and a
   * crash of the process none. It only applies to a single instance. Default `'always'`: before each reply.
   */
  readonly fsync?: 'always' | 'everysec' | undefined;
  /** Place of a continuous backup, from which an instance without data starts: `s3://bucket/prefix` or `file:///shared/directory`. Default none. */
  readonly backup?: string | undefined;
  /** Encrypts the backup: 32 random bytes in base64. The first key writes, and all read; `'none'` means plain. Default none. */
  readonly backupKey?: string | readonly (string | undefined)[] | undefined;
  /** Time between two uploads, in milliseconds. A crash loses about that much. Default 5,000. */
  readonly backupIntervalMs?: number | undefined;
  /** Time for which earlier states can be restored, in milliseconds. Default three days. */
  readonly backupRetentionMs?: number | undefined;
  /** How long a new instance waits for an old one that does not answer through the backup, in milliseconds. Default 10,000. */
  readonly backupTakeoverMs?: number | undefined;
  /** Writes are refused while one has waited this long for its upload, in milliseconds. Default 0: never. */
  readonly backupMaxAgeMs?: number | undefined;
  /** An instance without data does not start if the place of the backup is empty. Default false. */
  readonly backupRequired?: boolean | undefined;
  /** Returns the credentials for S3. Called again every five minutes. Default: they come from the variables `AWS_*`. */
  readonly backupCredentials?: CredentialsProvider | undefined;
  /**
   * With `'backup'`, instances find each other through the backup, so that a new one joins the running ones instead of
   * replacing them. Needs `backup` and `secret`. `listen` then defaults to a free port on all interfaces. Default none.
   */
  readonly discovery?: 'backup' | undefined;
  /** Port for clients on `127.0.0.1`. Default 0: a free port, which a `dataDir` remembers. */
  readonly port?: number | undefined;
  /**
   * Also opens `port` at this address, such as `'0.0.0.0'`, for workers on other machines of a private network. Needs `secret`.
   * Default none.
   */
  readonly host?: string | undefined;
  /**
   * The host names or IP addresses to which workers connect with `rediss://`. `port` then also accepts TLS, with a
   * certificate from `secret`. Workers trust the output of `dcache certificate`. Default none.
   */
  readonly tlsNames?: string | readonly string[] | undefined;
  /** Refuses clients of other machines that do not use TLS, also on `streamPort`. Needs `tlsNames`. Default false. */
  readonly tlsOnly?: boolean | undefined;
  /** Address at which the instances meet, `host:port`, for TCP and UDP. Default none: this instance is alone. */
  readonly listen?: string | undefined;
  /** Address at which other instances reach this one, `host` or `host:port`. Default: that of `listen`, or of this machine. */
  readonly advertise?: string | undefined;
  /** The `listen` addresses of other instances, or a DNS name of all. Without a port, that of `listen` is used. Default none. */
  readonly peers?: string | readonly string[] | undefined;
  /** No cluster is founded before this many instances have met. Required with `peers`. 0 only joins an existing cluster. */
  readonly expect?: number | undefined;
  /**
   * Encrypts gossip, proves the instances to each other, and is the password of clients. At least 16 visible ASCII characters.
   * Required if other machines can reach `listen`. Without it, every user of this machine can read and change the data.
   * While it is being changed, give an array: the first secret is used, and all are accepted.
   */
  readonly secret?: string | readonly (string | undefined)[] | undefined;
  /** TCP port on which the instances replicate, for firewalls. Default 0: a free port. */
  readonly streamPort?: number | undefined;
  /** Memory limit of all keys, in bytes or as text such as `'64mb'`. Only a new cluster uses it. Default 1 GiB, or less in a small container. */
  readonly maxBytes?: number | string | undefined;
  /** What happens at `maxBytes`. Default `'none'`: writes that need memory fail with `OOM`, and no key is evicted. */
  readonly eviction?: 'none' | 'volatile' | 's3fifo' | 'sieve' | undefined;
  /**
   * The consistency of reads through a socket. Default `'linearizable'`. `'lease'` saves their round trip to another instance, but relies
   * on clocks of similar speed. `'local'` can return stale values.
   */
  readonly readConsistency?: 'linearizable' | 'lease' | 'local' | undefined;
  /** Keyspace notifications, in the letters of Redis, such as `'Ex'`. A `CONFIG SET` replaces it for the cluster. Default none. */
  readonly notifyKeyspaceEvents?: string | undefined;
  /** CPU time after which a Lua script is aborted, in milliseconds. Default 1,000. */
  readonly scriptTimeoutMs?: number | undefined;
  /** Memory for incomplete requests and unread replies of all clients, in bytes or as text. Default `'512mb'`. */
  readonly clientMemory?: number | string | undefined;
  /** Log entries to leave out, as named in the error of a node that could not apply one. Default none. */
  readonly skipEntry?: string | readonly string[] | undefined;
  /** Also serves HTTP on the port: the web UI under `/-/`, `/-/metrics`, and Redis commands under `/-/redis`. Default false. */
  readonly http?: boolean | undefined;
  /** A bearer token that can read only `/-/metrics`. At least 16 visible ASCII characters. Default none. */
  readonly metricsToken?: string | undefined;
  /** How long `stop` waits for the clients of this process to disconnect, in milliseconds. Default 5,000, and 3,000 with `backup`. */
  readonly drainMs?: number | undefined;
  /** Receives the log. Default: warnings and errors go to the console. */
  readonly logger?: Logger | undefined;
  /** Ends the wait for other instances; `embedRedis` then rejects. No effect after it has resolved. */
  readonly signal?: AbortSignal | undefined;
}

/** An error of the node. Its `name`, `stack` and `cause` are those from the worker thread. */
export interface EmbeddedError extends Error {
  /** Such as `bad-argument`, `address-in-use`, `disk-full` or `superseded`. */
  readonly code?: string;
}

export interface EmbeddedEvents {
  /**
   * Most instances have lost their memory at the same time, so the cluster has begun again without any key. With a backup: the data goes on
   * from there, and may lack the last acknowledged writes. After a crash, it is emitted right after `embedRedis` has resolved.
   */
  readonly 'data-lost': () => void;
  /** On the leader: after each upload of the backup, and at each interval while uploads fail or are late. */
  readonly backup: (status: BackupStatus) => void;
  /** A newer instance has taken over the backup. This node refuses all commands and stands by. It can be stopped. */
  readonly 'handed-over': () => void;
  /** The node serves again after a failover or a time as a standby, possibly with other data. Connections stay open through a failover. */
  readonly resumed: () => void;
  /**
   * The node cannot continue, and has stopped. Without a listener, this is an uncaught exception. The `code` is `superseded` if its
   * cluster has met an older one, or has continued without it after a takeover.
   */
  readonly error: (error: EmbeddedError) => void;
}

/** The status of the node, as at `/-/status`. It has only `isReady` if no node answers. */
export interface EmbeddedStatus extends Partial<ServerStatus> {
  readonly isReady: boolean;
}

/** Serves a request of `node:http`, Express or Connect. Calls `next` for the paths of the application. */
export type NodeHandler = (request: IncomingMessage, response: ServerResponse, next?: () => void) => void;

/** Serves a request of Next.js, SvelteKit, Hono and others that use the Fetch API. */
export type FetchHandler = (request: Request) => Promise<Response>;

/** A Redis in this process. */
export interface EmbeddedRedis {
  /** The address for the clients of this process, with the password. It stays the same until `stop`. */
  readonly url: string;
  readonly host: string;
  readonly port: number;
  /** The first `secret`, if there is one. */
  readonly password: string | undefined;
  on<Name extends keyof EmbeddedEvents>(event: Name, listener: EmbeddedEvents[Name]): this;
  once<Name extends keyof EmbeddedEvents>(event: Name, listener: EmbeddedEvents[Name]): this;
  off<Name extends keyof EmbeddedEvents>(event: Name, listener: EmbeddedEvents[Name]): this;
  /**
   * Lets a client of ioredis or node-redis answer the reads of a cache from the memory of this process, at the level `lease`. Returns
   * the same client. It must be connected to `url`. Its duplicates are accelerated, too.
   */
  accelerate<Client extends object>(client: Client): Client;
  /** For a health check. Never rejects: `isReady` is false if the node has no leader, stops, or does not answer within 2 s. */
  status(): Promise<EmbeddedStatus>;
  /** The metrics of the node in the text format of Prometheus, without those of the process. Rejects if no node answers. */
  metrics(): Promise<string>;
  /** Serves the web UI and the metrics below `path`, such as `'/admin/redis'`. Needs `http` and `secret`. */
  nodeHandler(path: string): NodeHandler;
  /** As `nodeHandler`, for the Fetch API. */
  fetchHandler(path: string): FetchHandler;
  /** Waits until the clients of this process have disconnected, hands over the leadership, and leaves the cluster. */
  stop(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}
