import { type Address, hostLimits, isUnspecified, parseAddress, settingName, show } from '@dcache/base';
import type { ReadLevel } from '@dcache/protocol/commands';
import type { EvictionPolicy } from '@dcache/store';
import { parseEngine } from './engine-address.js';
import { redisPorts, servesRedis } from './redis-ports.js';
import { defaultOf, optionName, serverSettings } from './settings.js';
import { checkedValue, parseSetting } from './values.js';

/** The options of a server. All have defaults, but at least one protocol must be enabled. */
export interface ServerOptions {
  /**
   * Address on which Serf listens, `host:port`. Its host is also the host of the RPC address. Default 127.0.0.1:9000.
   */
  readonly addr?: string;
  /** Serve gRPC clients. */
  readonly grpc?: boolean;
  /** Serve HTTP clients. */
  readonly http?: boolean;
  /** Serve Redis clients (RESP2 and RESP3). */
  readonly resp?: boolean;
  /** A port that answers as a single Redis. 0 selects a free one. Default none. */
  readonly redisPort?: number;
  /** A port that answers as a node of Redis Cluster. 0 selects a free one. Default none. */
  readonly redisClusterPort?: number;
  /** A port that answers as Redis Sentinel, and names the `redisPort` of the leader. 0 selects a free one. Default none. */
  readonly sentinelPort?: number;
  /** Found a cluster, unless the `join` addresses lead to one. */
  readonly bootstrap?: boolean;
  /**
   * Found a cluster when this many nodes with this option have met, unless the `join` addresses lead to one. All nodes can then
   * have the same options. 1 is the same as `bootstrap`. Default 0: none.
   */
  readonly bootstrapExpect?: number;
  /** With `bootstrap`: if this file exists, delete it and found a cluster at once, without looking for an earlier one. */
  readonly firstStartFile?: string;
  /** Found a cluster at once, and never add another node to it. Default false. */
  readonly standalone?: boolean;
  /** Folder for the Raft log and snapshots. Needs `inMemory: false`. Default `<tmp>/dcache`. */
  readonly dataDir?: string;
  /** Name of this node in the cluster. Default: the host name; with `addr` for a node in memory that joins from another port. */
  readonly id?: string;
  /** Keep the Raft log in memory. Default true. */
  readonly inMemory?: boolean;
  /**
   * When a log on disk is synced. With `everysec`, a crash of the machine loses the writes of about two seconds at most, and a crash of
   * the process none. It only applies to a single node. Default `always`: before each reply.
   */
  readonly fsync?: 'always' | 'everysec';
  /** Serf addresses of other nodes. */
  readonly join?: readonly string[];
  /** Port for clients and Raft. 0 selects a free one. Default 9200. */
  readonly rpcPort?: number;
  /** Consistency level of reads without one. Default linearizable. */
  readonly readConsistency?: ReadLevel;
  /** Maximum size of a value, in bytes. Default 32 MiB, and down to 8 MiB on a host with less than 1 GiB. */
  readonly maxValueBytes?: number;
  /** Limit for the size of all entries, in bytes. Only used by the node that founds the cluster. Default 1 GiB. */
  readonly maxBytes?: number;
  /** Eviction policy for a full cache. Only used by the node that founds the cluster. Default s3fifo, for which sieve is an alias. */
  readonly eviction?: EvictionPolicy;
  /**
   * What a cluster in memory does if a majority of its voters has restarted without data: `renew` begins again, empty;
   * `wait` keeps the old data until an operator decides. Default renew.
   */
  readonly lostMajority?: 'renew' | 'wait';
  /** Time to live of values that are written to this node without one, in milliseconds. 0 for no expiry. Default 0. */
  readonly defaultTtlMs?: number;
  /** Time limit for a request that waits for a leader or an answer, in milliseconds. Default 5,000. */
  readonly requestTimeoutMs?: number;
  /**
   * CPU time after which a Redis script is ended, in milliseconds. The node serves no other client meanwhile. Up to 30 µs for each
   * key that the script uses for the first time do not count. Default 1,000.
   */
  readonly scriptTimeoutMs?: number;
  /** Time for which `drain` continues to serve, in milliseconds. Default 3,000. */
  readonly drainMs?: number;
  /** How much longer `drain` waits while the cluster has no majority without this durable node, in milliseconds. Default 0. */
  readonly stopWaitMs?: number;
  /** Sets the limit of a running cluster to `maxBytes`: a lower one at once, a higher one if all nodes have it. Default false. */
  readonly applyMaxBytes?: boolean;
  /** Limit for open connections, of which 5% are kept for other nodes and for probes. Default 10,000. */
  readonly maxConnections?: number;
  /** Requests that take at least this long are logged, in milliseconds. 0 for none. Default 100. */
  readonly slowRequestMs?: number;
  /**
   * Number of applied log entries that are kept for followers. A follower that lags further receives a snapshot.
   * Default 10,000.
   */
  readonly trailingEntries?: number;
  /** Entries of the log that this node leaves out, as named in the error of a node that could not apply one. Default none. */
  readonly skipEntry?: readonly string[];
  /** Place of a continuous backup, from which a new cluster starts: `s3://bucket/prefix` or `file:///shared/directory`. Default none. */
  readonly backup?: string;
  /** Encrypts the backup: 32 random bytes in base64. The first key writes, and all read; `'none'` means plain. Default none. */
  readonly backupKey?: readonly string[];
  /** Time between two uploads, in milliseconds. A crash of all nodes loses about that much. Default 5,000. */
  readonly backupIntervalMs?: number;
  /** Time for which earlier states can be restored, in milliseconds. Default three days. */
  readonly backupRetentionMs?: number;
  /** How long a new cluster waits for an old one that does not answer through the backup, in milliseconds. Default 10,000. */
  readonly backupTakeoverMs?: number;
  /** Writes are refused while one has waited this long for its upload, in milliseconds. Default 0: never. */
  readonly backupMaxAgeMs?: number;
  /** A new cluster does not start if the place of the backup is empty. Default false. */
  readonly backupRequired?: boolean;
  /** Memory for recent changes, which watches need that lag or reconnect, in bytes. Default 16 MiB. */
  readonly watchBytes?: number;
  /**
   * Memory for the clients of this node, in bytes: one half for incomplete requests, the other for unread answers.
   * Default 512 MiB.
   */
  readonly clientMemory?: number;
  /**
   * Time after which an idle HTTP connection is closed, in milliseconds. Default 620,000: load balancers keep connections for up
   * to ten minutes, and must be the first to close them.
   */
  readonly httpIdleTimeoutMs?: number;
  /**
   * Threads that handle the connections of clients, up to 64. Needs Node.js 22.12, 23.1 or later, and a system on which several sockets can
   * share a port, such as Linux. Default 0: the main thread does.
   */
  readonly ioThreads?: number;
  /** `always` starts all I/O threads. The default `auto` starts none below four cores, and otherwise leaves one core to the main thread. */
  readonly ioThreadsMode?: 'auto' | 'always';
  /** Keyspace notifications for Redis clients, as in the Redis setting of this name: `KEA` for all. Default none. */
  readonly notifyKeyspaceEvents?: string;
  /**
   * Serf address that other nodes use, `host:port` or `host`. Its host is also used for RPC. Default: the bound
   * address.
   */
  readonly advertise?: string;
  /**
   * Encryption key for Serf: 16, 24 or 32 bytes in base64. Nodes also prove to each other that they know it. Default
   * none.
   */
  readonly encrypt?: string;
  /** File with the Serf keys as a JSON array of base64 strings. It is updated when keys are rotated. */
  readonly keyringFile?: string;
  /** Address of an RPC endpoint for the `serf` command line, `host:port`. Default none. */
  readonly serfRpc?: string;
  /**
   * Key that clients of `serfRpc` must send, at least 16 characters. Required if other machines can reach the endpoint.
   */
  readonly serfRpcAuth?: string;
  /** Certificate and key for the RPC port, in PEM. With them, plaintext is refused. */
  readonly serverTlsCertFile?: string;
  readonly serverTlsKeyFile?: string;
  /** CA of client certificates. With it, clients must present one. */
  readonly serverTlsCaFile?: string;
  /** Certificate and key that this node presents to other nodes. */
  readonly peerTlsCertFile?: string;
  readonly peerTlsKeyFile?: string;
  /** CA of node certificates. With it, other nodes must present one that contains their name. */
  readonly peerTlsCaFile?: string;
  /** File with the tokens that clients must send, one per line. `read TOKEN` is read-only. */
  readonly authTokenFile?: string;
  /** A bearer token that can read only `/-/metrics`. At least 16 visible ASCII characters. Default none. */
  readonly metricsToken?: string;
  /** Allow an address that other machines can reach without TLS and tokens. Default false. */
  readonly insecure?: boolean;
  /** `redis://host:port,…` of a Valkey or Redis server or cluster that has the data instead of this node. */
  readonly engine?: string;
  /** Number of engine replicas that must have a write before it is acknowledged. Default 0. */
  readonly engineReplicas?: number;
  /** The CA of the certificates of the engine. Default: the CAs of Node.js. */
  readonly engineTlsCaFile?: string;
  /** The certificate that the node presents to the engine, and its key. */
  readonly engineTlsCertFile?: string;
  readonly engineTlsKeyFile?: string;
  /** Maximum number of voters in the cluster, from 1 to 99. The value of the leader counts. Default 5. */
  readonly voters?: number;
  /** Whether this node may vote. Default true. */
  readonly voter?: boolean;
  /** The zone of this node, such as a data center. The voters are spread over the zones. Default none. */
  readonly zone?: string;
  /** Time after which a failed member is removed, in milliseconds. Default 30,000 in memory, 600,000 on disk. */
  readonly removeFailedAfterMs?: number;
}

/** Options that stay undefined without a value. */
type Optional = Extract<
  keyof ServerOptions,
  | `${string}File`
  | 'encrypt'
  | 'serfRpcAuth'
  | 'metricsToken'
  | 'engine'
  | 'backup'
  | (typeof redisPorts)[number]['option']
>;

type FilledOptions = Required<Omit<ServerOptions, 'advertise' | 'serfRpc' | Optional>> & Pick<ServerOptions, Optional>;

export interface ResolvedOptions extends Omit<FilledOptions, 'addr' | 'join'> {
  /** As in `ServerContext`. */
  readonly token?: string | undefined;
  readonly otherTokens?: readonly string[];
  readonly otherKeys?: readonly string[];
  readonly isForOneBoot?: boolean;
  /** The limits that were given, without defaults. They are needed to report that an existing cluster has others. */
  readonly asked: { readonly [Bound in 'maxBytes' | 'eviction']: ServerOptions[Bound] | undefined } & Pick<
    ServerOptions,
    'slowRequestMs'
  >;
  /** See `ServerContext`. */
  readonly followsOptions?: boolean;
  readonly advertise: { readonly host: string; readonly port: number | undefined } | undefined;
  readonly serfRpc: Address | undefined;
  readonly serfAddress: Address;
  readonly join: readonly Address[];
}

/**
 * Returns all options with their defaults. Throws a `TypeError` that names the option, its value and what is allowed.
 */
export function resolveOptions(options: ServerOptions): ResolvedOptions {
  if (!options.grpc && !options.http && !servesRedis(options))
    throw new TypeError(
      `a server must serve something: give --grpc, ${settingName('http')}, --resp or several of them`,
    );
  const filled = withDefaults(options);
  const serfAddress = address('addr', filled.addr);
  const serfRpc = options.serfRpc === undefined ? undefined : address('serf-rpc', options.serfRpc);
  if (options.sentinelPort !== undefined && options.redisPort === undefined)
    throw new TypeError('--sentinel-port needs --redis-port: the port to which the Sentinel sends its clients');
  checkPorts(ownPorts({ ...filled, serfAddress, serfRpc }));
  if (options.serfRpcAuth) checkRpcKey(options.serfRpcAuth, serfRpc);
  checkEngine(options);
  if (options.standalone && options.join?.length)
    throw new TypeError(`--standalone cannot be used with ${settingName('join')}: such a node stays alone`);
  if (options.firstStartFile && !options.bootstrap)
    throw new TypeError('--first-start-file needs --bootstrap: only the bootstrap node uses it');
  if ((filled.backupRequired || filled.backupMaxAgeMs > 0) && !filled.backup)
    throw new TypeError(
      `${settingName(filled.backupRequired ? 'backup-required' : 'backup-max-age')} needs ` +
        `${settingName('backup')}: the backup location`,
    );
  if (filled.backupMaxAgeMs > 0 && filled.backupMaxAgeMs < 100)
    throw new TypeError(
      `${settingName('backup-max-age')} is ${filled.backupMaxAgeMs} ms, less than an upload needs; it takes 100 ` +
        'ms or more, or 0',
    );
  checkExpected(filled);
  checkIoThreads(filled.ioThreads);
  return {
    ...filled,
    serfAddress,
    serfRpc,
    bootstrap: Boolean(filled.bootstrap || filled.standalone || filled.bootstrapExpect === 1),
    id: name(filled.id),
    zone: zone(filled.zone),
    join: filled.join.map((text) => address('join', text)),
    advertise: advertised(options.advertise),
    maxBytes: options.maxBytes ?? hostLimits().defaultDataBytes,
    maxValueBytes: options.maxValueBytes ?? hostLimits().request.serverValueBytes,
    clientMemory: options.clientMemory ?? hostLimits().queues.clientBytes,
    watchBytes: options.watchBytes ?? hostLimits().buffers.watchBytes,
    asked: {
      maxBytes: options.maxBytes,
      eviction: options.eviction,
      ...(options.slowRequestMs !== undefined && { slowRequestMs: filled.slowRequestMs }),
    },
    skipEntry: filled.skipEntry.map(entryName),
    notifyKeyspaceEvents: events(filled.notifyKeyspaceEvents),
  };
}

/** Applies the defaults, ranges and choices of the table of settings. */
function withDefaults(options: ServerOptions): FilledOptions {
  const filled: Record<string, unknown> = {};
  for (const setting of serverSettings) {
    const option = optionName(setting);
    const byDefault = defaultOf(setting, options.inMemory ?? true);
    const given = options[option as keyof ServerOptions];
    const value = byDefault === undefined ? given : (given ?? parseSetting(setting, byDefault));
    // Scripts pass an unset variable as an empty string.
    const isUnset = byDefault === undefined && (setting.kind === 'text' ? !value : value === undefined);
    if (!isUnset) filled[option] = checkedValue(setting, value);
  }
  return filled as FilledOptions;
}

function checkExpected({ bootstrapExpect, bootstrap, standalone, join }: FilledOptions): void {
  if (bootstrapExpect <= 1) return;
  if (bootstrap || standalone)
    throw new TypeError(
      `${settingName('bootstrap-expect')} and --${bootstrap ? 'bootstrap' : 'standalone'} exclude each other: ` +
        'the second one bootstraps a cluster without waiting for other nodes',
    );
  if (join.length === 0)
    throw new TypeError(
      `${settingName('bootstrap-expect')} needs ${settingName('join')}: the addresses at which the nodes discover each other`,
    );
}

function entryName(text: string): string {
  if (/^[1-9]\d{0,15}-[0-9a-f]{8}$/.test(text)) return text;
  throw new TypeError(
    `${settingName('skip-entry')} takes an index and a checksum from the error of a node, such as 1234-0a1b2c3d; ` +
      `got ${text}`,
  );
}

function address(option: string, text: string): Address {
  const parsed = parseAddress(text);
  if (parsed) return parsed;
  // It would be unclear which colon precedes the port.
  const isBareV6 = /^[\da-f.%]*:[\da-f.%]*:[\da-f:.%]*$/i.test(text);
  const takes = isBareV6
    ? 'an IPv6 address takes brackets, such as [::1]:9000'
    : 'it takes host:port, such as 127.0.0.1:9000';
  throw new TypeError(`${settingName(option)} is ${show(text)}; ${takes}`);
}

/** A port that the node binds, and the flag that changes it. */
export interface OwnPort extends Address {
  readonly flag: string;
}

export type PortSettings = Pick<
  ResolvedOptions,
  'serfAddress' | 'rpcPort' | 'serfRpc' | (typeof redisPorts)[number]['option']
>;

/** The ports in these settings. Port 0 stands for a free one, or for none. */
export function ownPorts(settings: PortSettings): OwnPort[] {
  const { serfAddress, rpcPort, serfRpc } = settings;
  const { host } = serfAddress;
  return [
    { flag: 'addr', ...serfAddress },
    { flag: 'rpc-port', host, port: rpcPort },
    ...redisPorts.map(({ flag, option }) => ({ flag, host, port: settings[option] ?? 0 })),
    ...(serfRpc ? [{ flag: 'serf-rpc', ...serfRpc }] : []),
  ];
}

/** Refuses equal ports. Otherwise the error would say that another process uses the port. */
function checkPorts(ports: readonly OwnPort[]): void {
  for (const [i, { flag, host, port }] of ports.entries())
    for (const other of ports.slice(i + 1)) {
      const meet = host === other.host || isUnspecified(host) || isUnspecified(other.host);
      if (port !== 0 && port === other.port && meet)
        throw new TypeError(
          `${settingName(flag)} and ${settingName(other.flag)} are both ${port}; give each a port of its own`,
        );
    }
}

function checkRpcKey(key: string, serfRpc: Address | undefined): void {
  if (!serfRpc) throw new TypeError('--serf-rpc-auth needs --serf-rpc');
  if (key.length < 16) throw new TypeError(`--serf-rpc-auth has ${key.length} characters; it takes 16 or more`);
}

/** With an engine, there is no cluster, and this node has no data on disk. */
function checkEngine(options: ServerOptions): void {
  const { engine, engineReplicas, engineTlsCaFile, engineTlsCertFile, engineTlsKeyFile } = options;
  const tlsFile = engineTlsCaFile || engineTlsCertFile || engineTlsKeyFile;
  if (!engine) {
    if (engineReplicas) throw new TypeError('--engine-replicas needs --engine');
    if (tlsFile)
      throw new TypeError('--engine-tls-ca-file, --engine-tls-cert-file and --engine-tls-key-file need --engine');
    return;
  }
  const { isTls } = parseEngine(engine);
  if (tlsFile && !isTls)
    throw new TypeError('--engine has files for TLS, but its address begins with redis://; write rediss://');
  if (!engineTlsCertFile !== !engineTlsKeyFile)
    throw new TypeError('--engine-tls-cert-file and --engine-tls-key-file need each other');
  const nodesAreAlone = 'the engine holds the data, and nodes do not know each other';
  const excluded: readonly [flag: string, isGiven: unknown, why: string][] = [
    ['--join', options.join?.length, nodesAreAlone],
    ['--bootstrap', options.bootstrap, nodesAreAlone],
    ['--bootstrap-expect', options.bootstrapExpect, nodesAreAlone],
    ['--standalone', options.standalone, nodesAreAlone],
    ['--in-memory=false', options.inMemory === false, nodesAreAlone],
    ['--backup', options.backup, 'the engine holds the data, so use its backups'],
    ['--io-threads', options.ioThreads, 'the threads read the data of this node, and it has none'],
    ['--notify-keyspace-events', options.notifyKeyspaceEvents, 'the engine has a setting of that name'],
    [
      '--default-ttl with --resp',
      servesRedis(options) && options.defaultTtlMs,
      'commands of Redis clients reach the engine as they are',
    ],
  ];
  for (const [flag, isGiven, why] of excluded)
    if (isGiven) throw new TypeError(`--engine and ${flag} exclude each other: ${why}`);
}

/**
 * Checks the name of a node, which is used in gossip and in the log: 1 to 128 bytes without spaces or control
 * characters.
 */
function name(text: string): string {
  if (Buffer.byteLength(text) > 128 || !/^[^\p{C}\s/]+$/u.test(text))
    throw new TypeError(
      `--id is ${JSON.stringify(text)}; a name has 1 to 128 bytes without spaces, slashes or controls`,
    );
  return text;
}

/** Checks the name of a zone. It is short, because gossip carries it with the other tags of a node. */
function zone(text: string): string {
  if (Buffer.byteLength(text) > 64 || !/^[^\p{C}\s]*$/u.test(text))
    throw new TypeError(`--zone is ${JSON.stringify(text)}; it takes up to 64 bytes without spaces or controls`);
  return text;
}

function events(text: string): string {
  if (!/^[Ag$lshzxeKEtmdn]*$/.test(text))
    throw new TypeError(
      `${settingName('notify-keyspace-events')} is ${JSON.stringify(text)}; it takes letters of Ag$lshzxeKEtmdn`,
    );
  return text;
}

/** Several threads can only bind the same port with `reusePort`, which Node.js has since 22.12 and 23.1. */
function checkIoThreads(count: number): void {
  if (count > 0 && ['darwin', 'win32'].includes(process.platform))
    throw new TypeError(
      '--io-threads does not work on macOS and Windows, where threads cannot share a port; start without this flag',
    );
  const [major = 0, minor = 0] = process.versions.node.split('.').map(Number);
  const hasReusePort = major > 23 || (major === 23 && minor >= 1) || (major === 22 && minor >= 12);
  if (count > 0 && !hasReusePort)
    throw new TypeError(
      `--io-threads needs Node.js 22.12, 23.1 or later, and this is ${process.versions.node}; start the server with Node.js 24, or without this flag`,
    );
}

/** `host`, `host:port` or `[v6]:port`. */
function advertised(text: string | undefined): ResolvedOptions['advertise'] {
  if (text === undefined || text === '') return undefined;
  const whole =
    parseAddress(text) ?? parseAddress(text.includes(':') && !text.startsWith('[') ? `[${text}]:0` : `${text}:0`);
  if (!whole) throw new TypeError(`${settingName('advertise')} is ${show(text)}; it takes host or host:port`);
  return { host: whole.host, port: whole.port === 0 ? undefined : whole.port };
}
