import { type Address, ArgumentError, parseAddress, show } from '#base';

/** Throws an `ArgumentError` unless the address is `host:port`. */
export function checkAddress(address: unknown): void {
  if (typeof address !== 'string' || !parseAddress(address))
    throw new ArgumentError(
      `address is ${show(address)}; it must be the host:port of a server, such as localhost:9200`,
    );
}

/** Splits a valid address. An IPv6 host is returned without its brackets. */
export function splitAddress(address: string): Address {
  return parseAddress(address)!;
}
