import { ArgumentError, show } from '#base';
import { readHostPort } from './endpoint.ts';

/** Maximum size of a port range. It is limited because every node keeps probing the unused ports. */
const maxPorts = 256;

/** Expands `host:first-last` to one address for each port. Returns any other value as the only element. */
export function expandRange<T>(option: string, value: T): (T | string)[] {
  const [, host, from, to] = (typeof value === 'string' && /^(.*):(\d+)-(\d+)$/.exec(value)) || [];
  if (host === undefined) return [value];
  const first = Number(from);
  const last = Number(to);
  if (first < 1 || last > 65_535 || last < first || last - first >= maxPorts)
    throw new ArgumentError(
      `the port range in ${option} must be ascending and contain at most ${maxPorts} ports from 1 to 65535, such as '127.0.0.1:12345-12360', got ${show(value)}`,
    );
  return Array.from({ length: last - first + 1 }, (_, i) => `${host}:${first + i}`);
}

/** Splits a valid `listen` option. */
export function parseListen(listen: string): { readonly host: string; readonly ports: readonly number[] } {
  const all = expandRange('listen', listen).map((address) => readHostPort(address)!);
  return { host: all[0]!.host, ports: all.map(({ port }) => port!) };
}

/** Replaces the port or port range of an address. */
export function withPort(address: string, port: number): string {
  return `${address.slice(0, address.lastIndexOf(':'))}:${port}`;
}

/** Calls `open` with each address of `listen` until one is free. */
export async function openFirstFreeAddress<T>(listen: string, open: (address: string) => Promise<T>): Promise<T> {
  const addresses = expandRange('listen', listen);
  for (const address of addresses.slice(0, -1)) {
    try {
      return await open(address);
    } catch (error) {
      if ((error as { code?: unknown }).code !== 'address-in-use') throw error;
    }
  }
  return open(addresses.at(-1)!);
}
