import type { LookupAddress } from 'node:dns';
import { lookup } from 'node:dns/promises';
import { networkInterfaces } from 'node:os';
import { announcedAddress } from './announced-address.ts';
import { formatAddress, formatEndpoint, parseAddress } from './core/address.ts';
import type { Endpoint } from './core/message.ts';
import { SerfError } from './errors.ts';

export interface HostPort {
  readonly host: string;
  readonly port: number | undefined;
}

/** Parses `host`, `host:port`, `[v6]`, `[v6]:port` or an IPv6 address without brackets. Undefined if it is invalid. */
export function parseHostPort(text: string, defaultPort?: number): HostPort | undefined {
  const match = /^(?:\[([^\]]*)\]|([^:]*))(?::(\d{1,5}))?$/.exec(text);
  // An IPv6 address without brackets does not match, because it has several colons.
  if (match === null) return parseAddress(text) === undefined ? undefined : { host: text, port: defaultPort };
  const [, bracketedHost, plainHost, portText] = match;
  const host = bracketedHost ?? plainHost ?? '';
  const port = portText === undefined ? defaultPort : Number(portText);
  if (host === '' || (port !== undefined && port > 65_535)) return undefined;
  if (bracketedHost !== undefined && parseAddress(bracketedHost) === undefined) return undefined;
  return { host, port };
}

/**
 * Resolves `host` or `host:port` to all its addresses, IPv4 first. An IP address needs no lookup. Rejects with a
 * `SerfError` whose code is `address` if the text is invalid or cannot be resolved.
 */
export async function resolveEndpoints(text: string, defaultPort: number): Promise<Endpoint[]> {
  const parsed = parseHostPort(text, defaultPort);
  if (parsed === undefined)
    throw new SerfError('address', `address must be host:port or host, got ${JSON.stringify(text)}`);
  const port = parsed.port ?? defaultPort;
  const literal = parseAddress(parsed.host);
  if (literal !== undefined) return [{ addr: literal, port }];
  try {
    const resolved = await lookUp(parsed.host);
    const endpoints = resolved.map(({ address }) => ({ addr: parseAddress(address)!, port }));
    // Several addresses can belong to one machine. Put IPv4 first, because most members announce it.
    return endpoints.sort((a, b) => a.addr.length - b.addr.length);
  } catch (cause) {
    throw new SerfError('address', `cannot resolve ${parsed.host}: ${(cause as Error).message}`, {
      cause,
      reason: 'unresolved',
    });
  }
}

/**
 * Returns the addresses to listen on for a host. The first is the one to announce. A loopback name such as `localhost`
 * yields one address per family, because clients may use either. Any other name yields only its first address. On an
 * IPv6-only machine, `0.0.0.0` also yields the announced IPv6 address.
 */
export async function listenAddresses(host: string): Promise<readonly string[]> {
  const endpoints = await resolveEndpoints(isIpv6(host) ? `[${host}]` : host, /* defaultPort */ 0);
  const resolved = endpoints.map(({ addr }) => addr);
  const [first, ...others] = resolved.map(formatAddress);
  const announced = first === '0.0.0.0' ? announcedAddress('IPv4') : undefined;
  if (announced !== undefined && isIpv6(announced)) return [first!, announced];
  if (!resolved.every(isLoopback)) return [first!];
  // The hosts file may contain an address of a disabled family.
  const isLocal = (address: string): boolean =>
    Object.values(networkInterfaces()).some((list) => list?.some((entry) => entry.address === address));
  const otherFamilyAddress = others.find((address) => isIpv6(address) !== isIpv6(first!) && isLocal(address));
  return otherFamilyAddress === undefined ? [first!] : [first!, otherFamilyAddress];
}

function isIpv6(host: string): boolean {
  return host.includes(':');
}

function isLoopback(addr: Uint8Array): boolean {
  return addr.length === 4 ? addr[0] === 127 : formatAddress(addr) === '::1';
}

/**
 * Pending DNS lookups, by host. A lookup cannot be cancelled, so a caller that retries waits for the same lookup.
 * Lookups share a small thread pool with disk I/O, and an unresponsive name server must not occupy all of it.
 */
const lookups = new Map<string, Promise<LookupAddress[]>>();

/** Resolves a host name, sharing a pending lookup if there is one. */
export function lookUp(host: string): Promise<LookupAddress[]> {
  const existingLookup = lookups.get(host);
  if (existingLookup !== undefined) return existingLookup;
  const pending = lookup(host, { all: true }).finally(() => lookups.delete(host));
  lookups.set(host, pending);
  return pending;
}

/** Whether the address means all interfaces, such as 0.0.0.0. It cannot be announced. */
export function isUnspecified(addr: Uint8Array): boolean {
  return addr.every((byte) => byte === 0);
}

/** The address to announce for a socket that is bound to this unspecified address. */
export function interfaceAddress(boundAddress: Uint8Array): Uint8Array {
  const address = announcedAddress(boundAddress.length === 4 ? 'IPv4' : undefined);
  const addr = address === undefined ? undefined : parseAddress(address);
  if (addr === undefined)
    throw new SerfError('address', 'no network interface has an address to advertise; set advertise to host:port');
  return addr;
}

/** Formats an endpoint as `host:port`. */
export function describeEndpoint(endpoint: Endpoint): string {
  return formatEndpoint(endpoint.addr, endpoint.port);
}
