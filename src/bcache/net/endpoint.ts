import { isIP, SocketAddress } from 'node:net';

export interface HostPort {
  /** The host name or IP address, without IPv6 brackets. */
  readonly host: string;
  readonly port: number | undefined;
}

/**
 * Parses `host:port` or `host`, with IPv6 addresses in brackets. Returns undefined if invalid. The host may be empty.
 */
export function readHostPort(text: string): HostPort | undefined {
  // The groups are a bracketed IPv6 address, any other host, and the port.
  const parts = /^(?:\[([^\]]*)\]|([^\s:[\]/]*))(?::(\d{1,5}))?$/.exec(text);
  if (parts === null) return undefined;
  const port = parts[3] === undefined ? undefined : Number(parts[3]);
  if (port !== undefined && port > 65_535) return undefined;
  if (parts[1] !== undefined && isIP(parts[1]) !== 6) return undefined;
  return { host: parts[1] ?? parts[2] ?? '', port };
}

/** Returns `ip:port`, with IPv6 addresses in brackets and in their short form. */
export function endpointOf(address: string, port: number): string {
  if (isIP(address) !== 6) return `${address}:${port}`;
  const shortForm = new SocketAddress({ address, family: 'ipv6' }).address;
  return `[${shortForm}]:${port}`;
}
