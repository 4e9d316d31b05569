import dns from 'node:dns';
import { isIP } from 'node:net';
import { realTimers } from '#base';

/** How long to wait for a DNS lookup before trying the previously resolved addresses. */
const slowLookupMs = 50;

type Listener = (addresses: readonly string[], error?: Error) => void;

/** Resolves one host name. If a lookup fails or is slow, falls back to the last result, which is likely still valid. */
export class Resolver {
  readonly #host: string;
  #lastAddresses: readonly string[] = [];
  /** Set during a lookup. Only one runs at a time, because each blocks a thread in the libuv pool. */
  #listener: Listener | undefined;

  constructor(host: string) {
    this.#host = host;
  }

  /**
   * Looks up the host, and calls `listener` with its addresses. If the lookup is slow or was already running, the
   * listener first receives the previous addresses, if any. If the lookup fails, it receives the previous addresses and
   * the error. Only the listener of the latest call receives the lookup's result.
   */
  resolve(listener: Listener): void {
    if (isIP(this.#host) !== 0) return listener([this.#host]);
    const reportLastAddresses = (): void => {
      if (this.#lastAddresses.length > 0) listener(this.#lastAddresses);
    };
    const isLookupPending = this.#listener !== undefined;
    this.#listener = listener;
    if (isLookupPending) return reportLastAddresses();
    const timer = realTimers.setTimeout(reportLastAddresses, slowLookupMs).unref();
    dns.lookup(this.#host, { all: true }, (error, addresses) => {
      realTimers.clearTimeout(timer);
      if (!error && addresses.length > 0) this.#lastAddresses = alternateFamilies(addresses);
      const latestListener = this.#listener!;
      this.#listener = undefined;
      latestListener(this.#lastAddresses, error ?? undefined);
    });
  }
}

/** Interleaves IPv4 and IPv6 addresses, because one family may not work at all (RFC 8305 §4). */
function alternateFamilies(addresses: readonly dns.LookupAddress[]): string[] {
  const first = addresses.filter(({ family }) => family === addresses[0]!.family);
  const others = addresses.filter(({ family }) => family !== addresses[0]!.family);
  return addresses.flatMap((_, at) => [first[at], others[at]].flatMap((entry) => entry?.address ?? []));
}
