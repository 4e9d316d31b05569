import { ArgumentError, isLoopback, type Known, parseAddress, show, warnOfUnknownOptions } from '@dcache/base';
import type { EmbeddedOptions } from './options.js';

/** The checked options, as the worker thread gets them. The server checks the others. */
export interface Plan extends Omit<EmbeddedOptions, 'logger' | 'signal' | 'peers'> {
  readonly peers: readonly string[];
  readonly drainMs: number;
  /** Whether this process is one of several workers of `node:cluster` or PM2. */
  readonly hasSiblings: boolean;
  readonly logsDetails: boolean;
  /** Shared memory, which the thread sets to 1 when it ends. The application may be unable to receive messages then. */
  readonly hasEnded: Int32Array;
}

/** What the application tells the worker thread. With `leave-now`, it does not wait for clients. */
export type Order = 'stop' | 'leave-now';

/** What the worker thread tells the application. */
export type Report =
  | { readonly kind: 'ready'; readonly port: number }
  | { readonly kind: 'log'; readonly level: LogLevel; readonly fields: object; readonly message: string }
  | { readonly kind: 'data-lost' }
  | { readonly kind: 'ended'; readonly error?: Error | undefined; readonly code?: unknown };

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

const known: Known<EmbeddedOptions> = {
  dataDir: true,
  listen: true,
  advertise: true,
  peers: true,
  expect: true,
  secret: true,
  streamPort: true,
  maxBytes: true,
  eviction: true,
  http: true,
  drainMs: true,
  logger: true,
  signal: true,
};

/** Throws an `ArgumentError` that names the option. An empty string counts as not given, as from an unset variable. */
export function planOf(options: EmbeddedOptions, hasSiblings: boolean): Plan {
  warnOfUnknownOptions('embedRedis', options, known);
  const { expect, streamPort, maxBytes, eviction, http = false, drainMs = 5_000 } = options;
  const [dataDir, listen, advertise, secret] = (['dataDir', 'listen', 'advertise', 'secret'] as const).map((name) => {
    const value = options[name] ?? '';
    if (typeof value !== 'string') throw new ArgumentError(`${name} takes a string, got a ${typeof value}`);
    return value || undefined;
  });
  const address = listen === undefined ? undefined : parseAddress(listen);
  if (listen !== undefined && !address)
    throw new ArgumentError(`listen is ${show(listen)}; it takes host:port, such as '0.0.0.0:7946'`);
  const peers = peersOf(options.peers ?? [], address?.port);
  if (!address && (peers.length > 0 || advertise))
    throw new ArgumentError(`${advertise ? 'advertise' : 'peers'} needs listen, such as '0.0.0.0:7946'`);
  if (peers.length > 0 && expect === undefined)
    throw new ArgumentError(
      'peers needs expect: the number of instances that must meet before they found a cluster, such as 3, or 0 to only join one',
    );
  if (peers.length === 0 && expect !== undefined && Number(expect) !== 1)
    throw new ArgumentError(`expect is ${show(expect)}, which needs peers: the addresses of the other instances`);
  if (secret !== undefined && !/^[!-~]{16,}$/.test(secret))
    throw new ArgumentError('secret takes 16 or more visible ASCII characters without spaces');
  if (address && !isLoopback(address.host) && secret === undefined)
    throw new ArgumentError(`listen is ${show(listen)}, which others can reach: give all instances the same secret`);
  if (!Number.isSafeInteger(drainMs) || drainMs < 0)
    throw new ArgumentError(`drainMs is ${show(drainMs)}; it takes milliseconds, 0 or more`);
  if (typeof http !== 'boolean') throw new ArgumentError(`http is ${show(http)}; it takes true or false`);
  const logsDetails = options.logger !== undefined;
  const own = { dataDir, listen, advertise, secret, peers, drainMs, hasSiblings, logsDetails };
  return { ...own, expect, streamPort, maxBytes, eviction, http, hasEnded: new Int32Array(new SharedArrayBuffer(4)) };
}

function peersOf(peers: string | readonly string[], port: number | undefined): string[] {
  const list: readonly unknown[] = [peers].flat();
  if (!list.every((peer) => typeof peer === 'string'))
    throw new ArgumentError(`peers is ${show(peers)}; it takes host:port, or an array of them`);
  return list
    .flatMap((peer) => peer.split(','))
    .map((peer) => peer.trim())
    .filter((peer) => peer !== '')
    .map((peer) => (port && !/:\d+$/.test(peer) ? `${peer}:${port}` : peer));
}
