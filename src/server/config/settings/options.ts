import { type Address, hostLimits, isUnspecified, parseAddress, settingName, show } from '#base';
import { parseEngine } from '#engine/address';
import { redisPorts, servesRedis } from './redis-ports.ts';
import { checkRuntime } from './runtime.ts';
import type { ServerOptions } from './server-options.ts';
import { defaultOf, optionName, serverSettings } from './settings.ts';
import { parseSetting, validateValue } from './values.ts';

export type { ServerOptions } from './server-options.ts';

const minBackupMaxAgeMs = 100;

/** The options that have no default, and so remain undefined unless they are set. */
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
  /** A full-access token that clients must send, used instead of `authTokenFile`. */
  readonly token?: string | undefined;
  /** Additional tokens to accept while `token` is being rotated. */
  readonly otherTokens?: readonly string[];
  readonly password?: string | undefined;
  /** Additional Serf keys to accept while `encrypt` is being rotated. */
  readonly otherKeys?: readonly string[];
  /** Whether `dataDir` is used only until the machine stops. If so, the log need not be synced to disk. */
  readonly isForOneBoot?: boolean;
  /** The values that the user set explicitly. They are needed to warn if an existing cluster has different ones. */
  readonly asked: { readonly [Bound in 'maxBytes' | 'eviction']: ServerOptions[Bound] | undefined } & Pick<
    ServerOptions,
    'slowRequestMs'
  >;
  /** Whether changes to `maxBytes` or `eviction` apply to an existing cluster. */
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
  checkRuntime();
  if (!options.grpc && !options.http && !servesRedis(options))
    throw new TypeError(`at least one protocol must be enabled; use --grpc, ${settingName('http')} or --resp`);
  const filledOptions = withDefaults(options);
  const serfAddress = requireAddress('addr', filledOptions.addr);
  const serfRpc = options.serfRpc === undefined ? undefined : requireAddress('serf-rpc', options.serfRpc);
  if (options.sentinelPort !== undefined && options.redisPort === undefined)
    throw new TypeError('--sentinel-port requires --redis-port, because Sentinel directs its clients to that port');
  checkPorts(ownPorts({ ...filledOptions, serfAddress, serfRpc }));
  if (options.serfRpcAuth) checkRpcKey(options.serfRpcAuth, serfRpc);
  checkEngine(options);
  if (options.standalone && options.join?.length)
    throw new TypeError(
      `--standalone cannot be used with ${settingName('join')}: a standalone node never joins other nodes`,
    );
  if (options.firstStartFile && !options.bootstrap)
    throw new TypeError('--first-start-file requires --bootstrap, because only the bootstrap node uses the file');
  checkBackup(filledOptions);
  checkBackupKey(options);
  checkBootstrapExpect(filledOptions);
  checkIoThreads(filledOptions.ioThreads);
  return {
    ...filledOptions,
    serfAddress,
    serfRpc,
    bootstrap: Boolean(filledOptions.bootstrap || filledOptions.standalone || filledOptions.bootstrapExpect === 1),
    id: checkNodeName(filledOptions.id),
    zone: checkZone(filledOptions.zone),
    join: filledOptions.join.map((text) => requireAddress('join', text)),
    advertise: parseAdvertise(options.advertise),
    maxBytes: options.maxBytes ?? hostLimits().defaultDataBytes,
    maxValueBytes: options.maxValueBytes ?? hostLimits().request.serverValueBytes,
    clientMemory: options.clientMemory ?? hostLimits().queues.clientBytes,
    watchBytes: options.watchBytes ?? hostLimits().buffers.watchBytes,
    asked: {
      maxBytes: options.maxBytes,
      eviction: options.eviction,
      ...(options.slowRequestMs !== undefined && { slowRequestMs: filledOptions.slowRequestMs }),
    },
    skipEntry: filledOptions.skipEntry.map(checkEntryName),
    notifyKeyspaceEvents: checkEventFlags(filledOptions.notifyKeyspaceEvents),
  };
}

/** Applies the defaults, ranges and choices from the settings table. */
function withDefaults(options: ServerOptions): FilledOptions {
  const filledOptions: Record<string, unknown> = {};
  for (const setting of serverSettings) {
    const option = optionName(setting);
    const byDefault = defaultOf(setting, { inMemory: options.inMemory ?? true, hasBackup: Boolean(options.backup) });
    const suppliedValue = options[option as keyof ServerOptions];
    const value = byDefault === undefined ? suppliedValue : (suppliedValue ?? parseSetting(setting, byDefault));
    // Scripts pass an unset variable as an empty string.
    const isUnset = byDefault === undefined && (setting.kind === 'text' ? !value : value === undefined);
    if (!isUnset) filledOptions[option] = validateValue(setting, value);
  }
  return filledOptions as FilledOptions;
}

/** Rejects a key that is set but empty, which a template produces when its secret is missing. */
function checkBackupKey({ backup, backupKey }: ServerOptions): void {
  if (backup && backupKey !== undefined && !/[^\s,]/.test(String(backupKey)))
    throw new TypeError(
      `${settingName('backup-key')} is empty; set a key (openssl rand -base64 32), or none for an unencrypted backup`,
    );
}

function checkBackup({ backup, backupRequired, backupMaxAgeMs }: FilledOptions): void {
  if ((backupRequired || backupMaxAgeMs > 0) && !backup)
    throw new TypeError(
      `${settingName(backupRequired ? 'backup-required' : 'backup-max-age')} requires ${settingName('backup')}`,
    );
  if (backupMaxAgeMs > 0 && backupMaxAgeMs < minBackupMaxAgeMs)
    throw new TypeError(
      `${settingName('backup-max-age')} must be 0 or at least 100 ms to allow time for an upload, got ` +
        `${backupMaxAgeMs} ms`,
    );
}

function checkBootstrapExpect({ bootstrapExpect, bootstrap, standalone, join }: FilledOptions): void {
  if (bootstrapExpect <= 1) return;
  if (bootstrap || standalone)
    throw new TypeError(
      `${settingName('bootstrap-expect')} and --${bootstrap ? 'bootstrap' : 'standalone'} cannot be used together: ` +
        `--${bootstrap ? 'bootstrap' : 'standalone'} bootstraps a cluster without waiting for other nodes`,
    );
  if (join.length === 0)
    throw new TypeError(
      `${settingName('bootstrap-expect')} requires ${settingName('join')}, so that the nodes can discover each other`,
    );
}

/** Validates a `--skip-entry` value, which identifies a log entry as `INDEX-CHECKSUM`. */
function checkEntryName(text: string): string {
  if (/^[1-9]\d{0,15}-[0-9a-f]{8}$/.test(text)) return text;
  throw new TypeError(
    `${settingName('skip-entry')} must be the index and checksum from a node's error message, such as 1234-0a1b2c3d, ` +
      `got ${text}`,
  );
}

function requireAddress(option: string, text: string): Address {
  const parsed = parseAddress(text);
  if (parsed) return parsed;
  // An IPv6 address needs brackets, or it would be unclear which colon precedes the port.
  const isBareV6 = /^[\da-f.%]*:[\da-f.%]*:[\da-f:.%]*$/i.test(text);
  const expected = isBareV6
    ? 'host:port with the IPv6 address in brackets, such as [::1]:9000'
    : 'host:port, such as 127.0.0.1:9000';
  throw new TypeError(`${settingName(option)} must be ${expected}, got ${show(text)}`);
}

/** A port that the node binds, and the flag that changes it. */
export interface OwnPort extends Address {
  readonly flag: string;
}

export type PortSettings = Pick<
  ResolvedOptions,
  'serfAddress' | 'rpcPort' | 'serfRpc' | (typeof redisPorts)[number]['option']
>;

/** The ports in these settings. Port 0 means any free port, or a disabled one. */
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

/** Rejects duplicate ports. Otherwise, binding would fail with a misleading error about another process. */
function checkPorts(ports: readonly OwnPort[]): void {
  for (const [i, { flag, host, port }] of ports.entries())
    for (const other of ports.slice(i + 1)) {
      const overlaps = host === other.host || isUnspecified(host) || isUnspecified(other.host);
      if (port !== 0 && port === other.port && overlaps)
        throw new TypeError(
          `${settingName(flag)} and ${settingName(other.flag)} are both ${port}; use different ports`,
        );
    }
}

function checkRpcKey(key: string, serfRpc: Address | undefined): void {
  if (!serfRpc) throw new TypeError('--serf-rpc-auth requires --serf-rpc');
  if (key.length < 16) throw new TypeError(`--serf-rpc-auth must have at least 16 characters, got ${key.length}`);
}

/** Validates the engine options. In engine mode, there is no cluster and no local data. */
function checkEngine(options: ServerOptions): void {
  const { engine, engineReplicas, engineTlsCaFile, engineTlsCertFile, engineTlsKeyFile } = options;
  const hasTlsFile = Boolean(engineTlsCaFile || engineTlsCertFile || engineTlsKeyFile);
  if (!engine) {
    if (engineReplicas) throw new TypeError('--engine-replicas requires --engine');
    if (hasTlsFile)
      throw new TypeError('--engine-tls-ca-file, --engine-tls-cert-file and --engine-tls-key-file require --engine');
    return;
  }
  const { isTls } = parseEngine(engine);
  if (hasTlsFile && !isTls)
    throw new TypeError('--engine must begin with rediss:// when TLS files are set, got redis://');
  if (Boolean(engineTlsCertFile) !== Boolean(engineTlsKeyFile))
    throw new TypeError('--engine-tls-cert-file and --engine-tls-key-file must be used together');
  const noClusterReason = 'the engine holds the data, and nodes do not form a cluster';
  const incompatibleFlags: readonly [flag: string, isGiven: unknown, why: string][] = [
    ['--join', options.join?.length, noClusterReason],
    ['--bootstrap', options.bootstrap, noClusterReason],
    ['--bootstrap-expect', options.bootstrapExpect, noClusterReason],
    ['--standalone', options.standalone, noClusterReason],
    ['--in-memory=false', options.inMemory === false, noClusterReason],
    ['--backup', options.backup, 'the engine holds the data, so use its backups'],
    ['--io-threads', options.ioThreads, 'I/O threads read local data, but the engine holds all data'],
    ['--notify-keyspace-events', options.notifyKeyspaceEvents, 'configure this setting in the engine'],
    [
      '--default-ttl with --resp',
      servesRedis(options) && options.defaultTtlMs,
      'Redis commands are passed to the engine unchanged',
    ],
  ];
  for (const [flag, isGiven, reason] of incompatibleFlags)
    if (isGiven) throw new TypeError(`--engine and ${flag} cannot be used together: ${reason}`);
}

/** Validates a node's name, which is used in gossip and in the log. */
function checkNodeName(text: string): string {
  if (Buffer.byteLength(text) > 128 || !/^[^\p{C}\s/]+$/u.test(text))
    throw new TypeError(
      `--id must be 1 to 128 bytes without spaces, slashes or control characters, got ${JSON.stringify(text)}`,
    );
  return text;
}

/** Validates a zone name. It must be short, because it is gossiped along with the node's other tags. */
function checkZone(text: string): string {
  if (Buffer.byteLength(text) > 64 || !/^[^\p{C}\s]*$/u.test(text))
    throw new TypeError(
      `--zone must be at most 64 bytes without spaces or control characters, got ${JSON.stringify(text)}`,
    );
  return text;
}

function checkEventFlags(text: string): string {
  if (!/^[Ag$lshzxeKEtmdn]*$/.test(text))
    throw new TypeError(
      `${settingName('notify-keyspace-events')} must contain only characters from Ag$lshzxeKEtmdn, got ${JSON.stringify(text)}`,
    );
  return text;
}

/** Checks that I/O threads can share a port. */
function checkIoThreads(count: number): void {
  if (count > 0 && ['darwin', 'win32'].includes(process.platform))
    throw new TypeError(
      '--io-threads does not work on macOS and Windows, where threads cannot share a port; start without this flag',
    );
}

/** Parses `host` or `host:port`. An IPv6 address needs brackets only if a port follows. */
function parseAdvertise(text: string | undefined): ResolvedOptions['advertise'] {
  if (text === undefined || text === '') return undefined;
  const bracketedHost = text.includes(':') && !text.startsWith('[') ? `[${text}]` : text;
  // Port 0 stands in for a missing port.
  const parsed = parseAddress(text) ?? parseAddress(`${bracketedHost}:0`);
  if (!parsed) throw new TypeError(`${settingName('advertise')} must be host or host:port, got ${show(text)}`);
  return { host: parsed.host, port: parsed.port === 0 ? undefined : parsed.port };
}
