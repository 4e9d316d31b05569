import { ArgumentError, type Known, parseSize, show } from '#base';
import type { ReadLevel } from '#protocol';
import { checkAddress } from './address.ts';
import { checkBoolean, checkInteger, checkKnown, checkLevel, checkText, maxTimeoutMs } from './argument.ts';
import { checkTls, type TlsOptions } from './tls.ts';

export interface ClientOptions {
  /** The `host:port` of any server in the cluster, or a list of addresses. At least one must be reachable. */
  readonly address: string | readonly string[];
  /** Timeout per call, including retries, in milliseconds. Default 10,000. */
  readonly timeoutMs?: number;
  /**
   * How long to wait before trying another server, in milliseconds. Must be longer than the servers'
   * `--request-timeout`, or a write that is waiting for an election will be sent twice. Default 6,000.
   */
  readonly attemptTimeoutMs?: number;
  /**
   * If `false`, calls fail immediately with `unavailable` when no server is reachable, and the client reconnects in the
   * background. Calls still wait for a leader election. Default true: calls wait for a server until they time out.
   */
  readonly waitForReady?: boolean | undefined;
  /**
   * Read consistency level. Defaults to the server's `--read-consistency`, which is linearizable unless you change it.
   */
  readonly level?: ReadLevel | undefined;
  /** Authentication token, sent with each call as `authorization: Bearer`. Default none. */
  readonly token?: string | undefined;
  /** TLS options, or `true` to enable TLS with the system's certificate authorities. Disabled by default. */
  readonly tls?: TlsOptions | boolean | undefined;
  /**
   * Whether to discover the cluster's servers and connect to them directly. Set it to `false` if only the given
   * addresses are reachable, for example through port forwarding. Default true.
   */
  readonly discover?: boolean;
  /** Maximum age of the server list, in milliseconds. The next call after that refreshes the list. Default 15,000. */
  readonly refreshMs?: number;
  /** Maximum number of concurrent writes, up to 4,000. Additional writes are queued. Default 250. */
  readonly maxPendingWrites?: number;
  /**
   * Enables client-side caching: values you read are cached in this process and kept up to date. You must then call
   * `close` for the process to exit. Disabled by default.
   */
  readonly near?: NearOptions<number | string> | undefined;
  /**
   * How long the cluster keeps this client's session, which deduplicates retried writes, after its last write. In
   * milliseconds on the cluster's clock. Default 300,000.
   */
  readonly sessionTtlMs?: number;
}

export interface NearOptions<Size extends number | string = number> {
  /** Approximate size limit for keys and values, in bytes or as a string such as `'64mb'`. */
  readonly maxBytes: Size;
  /**
   * Caches only keys with this prefix. The client is notified of every write to a matching key, so a narrower prefix
   * reduces overhead. Default: all keys.
   */
  readonly prefix?: string | undefined;
  /**
   * Controls how stale a cached value can be. With `local`, it is stale until the watch reports the change, usually for
   * a few milliseconds. With `lease`, reads always reflect acknowledged writes, because a writer waits until the caches
   * have dropped the key. Default `local`.
   */
  readonly level?: 'local' | 'lease' | undefined;
}

export interface ResolvedOptions {
  readonly near: NearOptions | undefined;
  readonly addresses: readonly string[];
  readonly timeoutMs: number;
  readonly attemptTimeoutMs: number;
  readonly level: ReadLevel | undefined;
  readonly token: string | undefined;
  readonly tls: TlsOptions | undefined;
  readonly waitForReady: boolean;
  readonly discover: boolean;
  readonly refreshMs: number;
  readonly maxPendingWrites: number;
  readonly sessionTtlMs: number;
}

const optionNames: Known<ClientOptions> = {
  address: true,
  timeoutMs: true,
  attemptTimeoutMs: true,
  level: true,
  token: true,
  tls: true,
  waitForReady: true,
  discover: true,
  refreshMs: true,
  maxPendingWrites: true,
  sessionTtlMs: true,
  near: true,
};

const nearOptionNames: Known<NearOptions> = { maxBytes: true, prefix: true, level: true };

/** Validates the options and applies defaults. Throws an `ArgumentError` that describes any invalid option. */
export function resolveOptions(options: ClientOptions): ResolvedOptions {
  checkKnown('new Client', options, optionNames);
  const addresses = resolveAddresses(options.address);
  const { level, discover = true, waitForReady = true } = options;
  checkLevel(level);
  checkBoolean('discover', discover);
  checkBoolean('waitForReady', waitForReady);
  return {
    addresses,
    waitForReady,
    timeoutMs: checkedDuration('timeoutMs', options.timeoutMs ?? 10_000),
    attemptTimeoutMs: checkedDuration('attemptTimeoutMs', options.attemptTimeoutMs ?? 6_000),
    level,
    token: resolveToken(options.token),
    tls: resolveTls(options.tls),
    discover,
    refreshMs: checkedDuration('refreshMs', options.refreshMs ?? 15_000),
    maxPendingWrites: checkedInteger('maxPendingWrites', options.maxPendingWrites ?? 250, 1, 4_000),
    sessionTtlMs: checkedInteger('sessionTtlMs', options.sessionTtlMs ?? 300_000, 1_000, maxTimeoutMs),
    near: resolveNear(options.near),
  };
}

function resolveAddresses(address: ClientOptions['address']): string[] {
  const addresses = typeof address === 'string' ? [address] : address;
  if (!Array.isArray(addresses))
    throw new ArgumentError(
      `address is ${show(address)}; it must be the host:port of a server, such as localhost:9200, or an array of addresses`,
    );
  if (addresses.length === 0)
    throw new ArgumentError('address is empty; it must be the host:port of at least one server');
  const copy = Array.from<string>(addresses);
  for (const entry of copy) checkAddress(entry);
  return copy;
}

/** Validates the token. Errors do not quote it, because it is a secret. */
function resolveToken(token: string | undefined): string | undefined {
  if (token === undefined) return undefined;
  if (typeof token !== 'string') throw new ArgumentError('token must be a string of visible ASCII characters');
  if (!/^[\x21-\x7e]+$/.test(token))
    throw new ArgumentError(
      'token is empty or has invalid characters; it must be visible ASCII characters without spaces',
    );
  return token;
}

function resolveTls(tls: ClientOptions['tls']): TlsOptions | undefined {
  if (tls === undefined || tls === false) return undefined;
  if (tls === true) return {};
  if (tls === null || typeof tls !== 'object')
    throw new ArgumentError(`tls is ${show(tls)}; it must be true, false or { ca, cert, key, serverName }`);
  checkTls(tls);
  return tls;
}

function resolveNear(near: ClientOptions['near']): NearOptions | undefined {
  if (near === undefined) return undefined;
  checkKnown('near', near, nearOptionNames);
  const { prefix, level = 'local' } = near;
  const maxBytes = typeof near.maxBytes === 'string' ? parseSize(near.maxBytes) : near.maxBytes;
  if (maxBytes === undefined)
    throw new ArgumentError(
      `near.maxBytes is ${show(near.maxBytes)}; it must be a number of bytes or a size such as '64mb'`,
    );
  if (prefix !== undefined) checkText('near.prefix', prefix, 'a string');
  if (level !== 'local' && level !== 'lease')
    throw new ArgumentError(`near.level is ${show(level)}; it must be local or lease`);
  return { maxBytes: checkedInteger('near.maxBytes', maxBytes, 1_024, Number.MAX_SAFE_INTEGER), prefix, level };
}

function checkedDuration(name: string, value: number): number {
  return checkedInteger(name, value, 1, maxTimeoutMs);
}

function checkedInteger(name: string, value: number, min: number, max: number): number {
  checkInteger(name, value, min, max);
  return value;
}
