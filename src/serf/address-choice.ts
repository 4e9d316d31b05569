import type { Socket } from 'node:net';
import { otherAddresses } from './announced-address.ts';
import { parseAddress } from './core/address.ts';
import type { SerfCore } from './core/serf.ts';

export type ConnectionEnds = Pick<Socket, 'localAddress' | 'remoteAddress'>;

/**
 * Corrects the guessed address of a member that listens on all interfaces without `advertise`. As long as no other
 * member knows it, the member adopts the local address of a connection with another host, because that address is known
 * to work.
 */
export class AddressSelector {
  /** Number of state exchanges that have sent the current address and are waiting for a response. */
  pendingExchanges = 0;
  readonly #core: SerfCore;
  readonly #acceptsIpv6: boolean;

  constructor(core: SerfCore, acceptsIpv6: boolean) {
    this.#core = core;
    this.#acceptsIpv6 = acceptsIpv6;
  }

  /**
   * The addresses that could replace the current address. Empty if another member may know it, including a failed
   * member on another host.
   */
  get candidates(): string[] {
    const { roster, self } = this.#core;
    if (roster.count('alive') > 1) return [];
    if (roster.withStatus('failed').some(({ address }) => address !== self.address)) return [];
    return otherAddresses(self.address).filter((address) => this.#acceptsIpv6 || !address.includes(':'));
  }

  /** Returns the address to announce from now on, or undefined to keep the current one. */
  choose({ localAddress = '', remoteAddress }: ConnectionEnds): Uint8Array | undefined {
    // Keep an address that a peer is about to learn. A connection within this host proves nothing about other hosts.
    if (this.pendingExchanges > 0 || localAddress === remoteAddress) return undefined;
    // A dual-stack socket reports an IPv4 address in its IPv4-mapped form.
    const address = localAddress.replace(/^::ffff:/, '');
    return this.candidates.includes(address) ? parseAddress(address) : undefined;
  }
}
