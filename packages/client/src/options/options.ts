import { ArgumentError, type Known, parseSize, show } from '@dcache/base';
import type { ReadLevel } from '@dcache/protocol';
import { checkAddress } from './address.js';
import { checkBoolean, checkInteger, checkKnown, checkLevel, checkText, maxTimeoutMs } from './argument.js';
import { checkTls, type TlsOptions } from './tls.js';

export interface ClientOptions {
  /** `host:port` of any server of the cluster, or a list of several. One of them must answer. */
  readonly address: string | readonly string[];
  /** Time limit for a call with all its attempts, in milliseconds. Default 10,000. */
  readonly timeoutMs?: number;
  /**
   * Time after which another server is tried, in milliseconds. Must be longer than a server's `--request-timeout`.
   * Otherwise, a write that waits for an election is sent twice. Default 6,000.
   */
  readonly attemptTimeoutMs?: number;
  /**
   * With `false`, calls fail immediately with `unavailable` while no server can be reached, and the client reconnects in the
   * background. Calls still wait for an election. Default true: calls wait for a server until their timeout.
   */
  readonly waitForReady?: boolean | undefined;
  /**
   * The default consistency level of reads. Default: the setting of the server, which is linearizable unless it was
   * changed.
   */
  readonly level?: ReadLevel | undefined;
  /** Sent with each call as `authorization: Bearer`. Default: no token. */
  readonly token?: string | undefined;
  /** `true` enables TLS with the authorities of the system. Default: no TLS. */
  readonly tls?: TlsOptions | boolean | undefined;
  /**
   * Whether to get the list of servers from the cluster and connect to them directly. Use `false` if only the given
   * addresses can be reached, for example through a forwarded port. Default true.
   */
  readonly discover?: boolean;
  /** Time after which the list of servers is updated, with the next call, in milliseconds. Default 15,000. */
  readonly refreshMs?: number;
  /** Maximum number of concurrent writes. Further ones wait for their turn. Default 250, at most 4,000. */
  readonly maxPendingWrites?: number;
  /**
   * Caches read values in this process and keeps them up to date. The process then ends only after `close`. Default: no
   * cache.
   */
  readonly near?: NearOptions<number | string> | undefined;
  /** How long the cluster remembers the last write of this client, in milliseconds of log time. Default 300,000. */
  readonly sessionTtlMs?: number;
}

export interface NearOptions<Size extends number | string = number> {
  /** Approximate limit for the size of values and keys: bytes, or a string such as `'64mb'`. */
  readonly maxBytes: Size;
  /**
   * Only keys with this prefix are cached. The cache is informed about every write to such keys, so a specific prefix
   * costs less. Default: all keys.
   */
  readonly prefix?: string | undefined;
  /**
   * How old a cached value may be. `local`: usually a few milliseconds, until the watch reports a change. `lease`:
   * never older than an acknowledged write; a writer waits until the caches have dropped the key. Default `local`.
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

const known: Known<ClientOptions> = {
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

const knownOfNear: Known<NearOptions> = { maxBytes: true, prefix: true, level: true };

/**
 * Returns all options with defaults. Throws an `ArgumentError` with the name, the value and the valid values of an
 * invalid option.
 */
export function resolveOptions(options: ClientOptions): ResolvedOptions {
  checkKnown('new Client', options, known);
  const addresses = resolveAddresses(options.address);
  const { level, discover = true, waitForReady = true } = options;
  checkLevel(level);
  checkBoolean('discover', discover);
  checkBoolean('waitForReady', waitForReady);
  return {
    addresses,
    waitForReady,
    timeoutMs: milliseconds('timeoutMs', options.timeoutMs ?? 10_000),
    attemptTimeoutMs: milliseconds('attemptTimeoutMs', options.attemptTimeoutMs ?? 6_000),
    level,
    token: resolveToken(options.token),
    tls: resolveTls(options.tls),
    discover,
    refreshMs: milliseconds('refreshMs', options.refreshMs ?? 15_000),
    maxPendingWrites: integer('maxPendingWrites', options.maxPendingWrites ?? 250, 1, 4_000),
    sessionTtlMs: integer('sessionTtlMs', options.sessionTtlMs ?? 300_000, 1_000, 86_400_000),
    near: resolveNear(options.near),
  };
}

function resolveAddresses(address: ClientOptions['address']): string[] {
  const addresses = typeof address === 'string' ? [address] : address;
  if (!Array.isArray(addresses))
    throw new ArgumentError(
      `address is ${show(address)}; it takes host:port of a server, such as localhost:9200, or an array of several`,
    );
  if (addresses.length === 0) throw new ArgumentError('address is empty; it takes host:port of at least one server');
  const copy = Array.from<string>(addresses);
  for (const one of copy) checkAddress(one);
  return copy;
}

/** The message does not contain the value, because it may be a mistyped secret. */
function resolveToken(token: string | undefined): string | undefined {
  if (token === undefined) return undefined;
  if (typeof token !== 'string') throw new ArgumentError(`token is not a string; it takes visible ASCII characters`);
  if (!/^[\x21-\x7e]+$/.test(token))
    throw new ArgumentError('token is empty or has other characters; it takes visible ASCII characters without spaces');
  return token;
}

function resolveTls(tls: ClientOptions['tls']): TlsOptions | undefined {
  if (tls === undefined || tls === false) return undefined;
  if (tls === true) return {};
  if (tls === null || typeof tls !== 'object')
    throw new ArgumentError(`tls is ${show(tls)}; it takes true, false or { ca, cert, key, serverName }`);
  checkTls(tls);
  return tls;
}

function resolveNear(near: ClientOptions['near']): NearOptions | undefined {
  if (near === undefined) return undefined;
  checkKnown('near', near, knownOfNear);
  const { prefix, level = 'local' } = near;
  const maxBytes = typeof near.maxBytes === 'string' ? parseSize(near.maxBytes) : near.maxBytes;
  if (maxBytes === undefined)
    throw new ArgumentError(`near.maxBytes is ${show(near.maxBytes)}; it takes bytes, or a size such as '64mb'`);
  if (prefix !== undefined) checkText('near.prefix', prefix, 'text that keys begin with');
  if (level !== 'local' && level !== 'lease')
    throw new ArgumentError(`near.level is ${show(level)}; it takes local, lease`);
  return { maxBytes: integer('near.maxBytes', maxBytes, 1_024, Number.MAX_SAFE_INTEGER), prefix, level };
}

function milliseconds(name: string, value: number): number {
  return integer(name, value, 1, maxTimeoutMs);
}

function integer(name: string, value: number, min: number, max: number): number {
  checkInteger(name, value, min, max);
  return value;
}
