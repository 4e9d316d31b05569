/** A host and a port, such as `127.0.0.1:9000`, `[::1]:9000` or `cache-1.local:9000`. */
export interface Address {
  readonly host: string;
  readonly port: number;
}

/** Parses `host:port`. Returns undefined for anything else. Port 0 is valid and means any free port. */
export function parseAddress(text: string): Address | undefined {
  // Groups: 1 is a bracketed IPv6 address, 2 is any other host, and 3 is the port.
  const parts = /^(?:\[([0-9a-fA-F:.]+)\]|([^\s:[\]/]+)):(\d{1,5})$/.exec(text);
  const port = Number(parts?.[3]);
  const host = parts?.[1] ?? parts?.[2];
  return host !== undefined && port <= 65_535 ? { host, port } : undefined;
}

export function formatAddress(host: string, port: number): string {
  return host.includes(':') ? `[${host}]:${port}` : `${host}:${port}`;
}

/** Whether `host` is a wildcard address, which other nodes cannot connect to. */
export function isUnspecified(host: string): boolean {
  return host === '0.0.0.0' || host === '::';
}

/** Whether `host` is reachable only from this machine. */
export function isLoopback(host: string): boolean {
  return host === 'localhost' || host === '::1' || /^127\.\d+\.\d+\.\d+$/.test(host);
}
