import { createSecureContext } from 'node:tls';
import { ArgumentError, checkKnownOptions, type Known, show } from '#base';
import { Keyring } from '#serf';
import { checkInteger, checkWellFormed } from '../arguments/argument.ts';
import { readHostPort } from './endpoint.ts';
import type { TlsMaterial } from './listener.ts';
import { expandRange, parseListen } from './port-range.ts';

export interface NetworkOptions {
  /**
   * Address to listen on for UDP and TCP, as `host:port`. Port 0 selects a free port, and host 0.0.0.0 listens on all
   * interfaces. With a port range, such as `127.0.0.1:12345-12360`, the node uses the first free port and treats the
   * other ports as peers. By default, the cache is local and has no peers.
   */
  readonly listen?: string | undefined;
  /** An alias for `listen`, matching the original Go library. */
  readonly listenAddr?: string | undefined;
  /** Address to advertise to other nodes, as `host` or `host:port`. Defaults to the listen address. */
  readonly advertise?: string | undefined;
  /** TCP port for replication streams. Nodes advertise it to each other automatically. Default 0: a free port. */
  readonly streamPort?: number | undefined;
  /**
   * Addresses of one or more other nodes, as `host:port` or with a port range. If you omit the port, the `listen` port
   * or range is used. Each address is retried until it responds, and the remaining nodes are discovered through gossip.
   * Requires `listen`. Default none.
   */
  readonly peers?: readonly string[] | null | undefined;
  /** Cluster name. Nodes with a different cluster name are rejected. Default `'bcache'`. */
  readonly cluster?: string | undefined;
  /**
   * Encryption keys for gossip and streams: 16, 24 or 32 bytes in base64. The first key encrypts outgoing traffic.
   * Default none.
   */
  readonly keyring?: Keyring | readonly string[] | undefined;
  /** Enables TLS for streams. All node certificates must be signed by the same CA. Default none. */
  readonly tls?: TlsMaterial | undefined;
}

export const networkOptionNames: Known<NetworkOptions> = {
  listen: true,
  listenAddr: true,
  advertise: true,
  streamPort: true,
  peers: true,
  cluster: true,
  keyring: true,
  tls: true,
};

/** The validated network options. */
export interface ResolvedNetwork {
  /** Undefined if the cache is local or uses a custom bus. */
  readonly listen: string | undefined;
  readonly advertise: string | undefined;
  readonly streamPort: number;
  readonly peers: readonly string[];
  readonly cluster: string;
  readonly keyring: Keyring | undefined;
  readonly tls: TlsMaterial | undefined;
}

/** Options that need an address to listen on. */
const optionsRequiringListen = ['advertise', 'streamPort', 'peers', 'keyring', 'tls'] as const;
const maxClusterLength = 128;
/** Maximum size of the name in Serf's label, which begins with `bcache/`. */
const maxClusterBytes = 248;

/**
 * Checks the options. Throws an `ArgumentError` that names the option, its value and what is allowed. Set `hasBus` if
 * the cache uses a custom bus instead of listening.
 */
export function resolveNetwork(options: NetworkOptions, hasBus: boolean): ResolvedNetwork {
  const { listenAddr, listen = listenAddr, advertise, streamPort = 0, cluster = 'bcache' } = options;
  const { keyring, tls } = options;
  const peers = options.peers ?? [];
  if (listenAddr !== undefined && listenAddr !== listen)
    throw new ArgumentError(
      `listen (${show(listen)}) and listenAddr (${show(listenAddr)}) are aliases; set only one of them`,
    );
  if (hasBus && listen !== undefined)
    throw new ArgumentError('listen and bus cannot be used together, because a bus makes its own connections');
  const listenAddress = listen === undefined ? undefined : checkListen(listen);
  if (!Array.isArray(peers)) throw new ArgumentError(`peers must be an array of host:port, got ${show(peers)}`);
  const ports = listenAddress === undefined ? [] : parseListen(listenAddress).ports;
  const resolved = {
    listen: listenAddress,
    advertise: advertise === undefined ? undefined : checkAddress('advertise', advertise, { isPortOptional: true }),
    streamPort: checkInteger('streamPort', streamPort, 0, 65_535),
    peers: Array.from(peers, (peer: unknown) => expandPeer(peer, ports)).flat(),
    cluster: checkCluster(cluster),
    keyring: keyring === undefined ? undefined : checkKeyring(keyring),
    tls: tls === undefined ? undefined : checkTls(tls),
  };
  if (ports.length > 1) checkPortRangeOptions(resolved);
  if (listenAddress !== undefined) return resolved;
  for (const name of optionsRequiringListen) {
    if (options[name] === undefined || (name === 'peers' && peers.length === 0)) continue;
    throw new ArgumentError(
      hasBus
        ? `${name} and bus cannot be used together, because a bus makes and secures its own connections`
        : `${name} requires listen: this node's own host:port, such as '192.168.0.1:12345' (port 0 selects a free port)`,
    );
  }
  return resolved;
}

/**
 * Validates `host:port`. The host is required, because an empty host conventionally means all interfaces, which should
 * never happen by accident. Use `0.0.0.0` for that.
 */
function checkListen(listen: unknown): string {
  const parsed = typeof listen === 'string' ? readHostPort(expandRange('listen', listen)[0]!) : undefined;
  if (parsed?.port === undefined)
    throw new ArgumentError(
      `listen must be host:port such as '192.168.0.1:12345' or '[::1]:12345', got ${show(listen)}`,
    );
  if (parsed.host === '')
    throw new ArgumentError(
      `listen must be host:port, got ${show(listen)}; use '127.0.0.1:${parsed.port}' for this machine only, or '0.0.0.0:${parsed.port}' for all interfaces`,
    );
  return listen as string;
}

/** Returns the addresses of one entry of `peers`. `ports` are the `listen` ports. */
function expandPeer(peer: unknown, ports: readonly number[]): string[] {
  const hasFixedListenPort = (ports[0] ?? 0) > 0;
  return expandRange('peers', peer).flatMap((rawAddress) => {
    const address = checkAddress('peers', rawAddress, { isPortOptional: hasFixedListenPort });
    const usesRange = ports.length > 1 && readHostPort(address)!.port === undefined;
    return usesRange ? ports.map((port) => `${address}:${port}`) : [address];
  });
}

/** All processes on a port range have the same options, so no other option may name a single port. */
function checkPortRangeOptions({ streamPort, advertise }: ResolvedNetwork): void {
  const reason = 'if listen is a port range, because each process needs its own port';
  if (streamPort !== 0) throw new ArgumentError(`streamPort must be omitted ${reason}; got ${streamPort}`);
  if (advertise !== undefined && readHostPort(advertise)!.port !== undefined)
    throw new ArgumentError(`advertise must be a host without a port ${reason}; got ${show(advertise)}`);
}

/** Validates a node's address. If `isPortOptional` is set, the port defaults to the `listen` port. */
function checkAddress(
  option: string,
  value: unknown,
  { isPortOptional }: { readonly isPortOptional: boolean },
): string {
  const parsed = typeof value === 'string' ? readHostPort(value) : undefined;
  const { host = '', port } = parsed ?? {};
  if (host === '' || port === 0 || (port === undefined && !isPortOptional))
    throw new ArgumentError(
      `${option} must be host:port such as '192.168.0.2:12345' or '[::1]:12345', got ${show(value)}`,
    );
  return value as string;
}

function checkCluster(cluster: unknown): string {
  const hasValidLength = typeof cluster === 'string' && cluster.length >= 1 && cluster.length <= maxClusterLength;
  if (!hasValidLength || Buffer.byteLength(cluster) > maxClusterBytes)
    throw new ArgumentError(
      `cluster must be 1 to ${maxClusterLength} characters and at most ${maxClusterBytes} bytes, got ${show(cluster)}`,
    );
  checkWellFormed('cluster', cluster);
  return cluster;
}

/** Validates the keys without revealing them in error messages. */
function checkKeyring(keyring: unknown): Keyring {
  if (keyring instanceof Keyring) return keyring;
  const requirement = 'keyring must be a Keyring or an array of base64 keys of 16, 24 or 32 bytes';
  if (!Array.isArray(keyring) || keyring.length === 0 || !keyring.every((key) => typeof key === 'string'))
    throw new ArgumentError(`${requirement}, got ${describeInvalidKeyring(keyring)}`);
  try {
    return Keyring.fromBase64(keyring);
  } catch (cause) {
    throw new ArgumentError(`${requirement}: ${(cause as Error).message}`, { cause });
  }
}

function describeInvalidKeyring(keyring: unknown): string {
  if (!Array.isArray(keyring)) return `a ${typeof keyring}`;
  const at = keyring.findIndex((key) => typeof key !== 'string');
  return at === -1 ? '[]' : `an array whose element ${at + 1} has type ${typeof keyring[at]}`;
}

const tlsNames: Known<TlsMaterial> = { key: true, cert: true, ca: true };

function checkTls(tls: TlsMaterial): TlsMaterial {
  checkKnownOptions(tls, tlsNames, 'tls');
  for (const name of ['key', 'cert', 'ca'] as const) {
    const isTextOrBuffer = typeof tls[name] === 'string' || Buffer.isBuffer(tls[name]);
    if (!isTextOrBuffer || tls[name].length === 0)
      throw new ArgumentError(
        `tls must contain key, cert and ca in PEM format; ${name} is ${show(tls[name] && typeof tls[name])}`,
      );
  }
  try {
    createSecureContext(tls);
  } catch (cause) {
    throw new ArgumentError(`tls must contain key, cert and ca in PEM format: ${(cause as Error).message}`, { cause });
  }
  return tls;
}
