import type { Socket } from 'node:net';
import { otherAddresses } from './announced-address.js';
import { parseAddress } from './core/address.js';
import type { SerfCore } from './core/serf.js';

export type ConnectionEnds = Pick<Socket, 'localAddress' | 'remoteAddress'>;

/**
 * Corrects the address of a member that listens on all interfaces and has no `advertise`. While no other member knows
 * it, it takes the local address of a connection to or from another host, because that address is known to work.
 */
export class AddressChoice {
  /** The number of exchanges that have told the present address, and wait for their response. */
  pendingExchanges = 0;
  readonly #core: SerfCore;
  readonly #acceptsIpv6: boolean;

  constructor(core: SerfCore, acceptsIpv6: boolean) {
    this.#core = core;
    this.#acceptsIpv6 = acceptsIpv6;
  }

  /** Empty once the member has company. A failed member on another host may still know the present address. */
  get candidates(): string[] {
    const { roster, self } = this.#core;
    if (roster.count('alive') > 1) return [];
    if (roster.withStatus('failed').some(({ address }) => address !== self.address)) return [];
    return otherAddresses(self.address).filter((one) => this.#acceptsIpv6 || !one.includes(':'));
  }

  /** Returns the address to announce from now on, or undefined to keep the present one. */
  choose({ localAddress = '', remoteAddress }: ConnectionEnds): Uint8Array | undefined {
    if (this.pendingExchanges > 0 || localAddress === remoteAddress) return undefined;
    const address = localAddress.replace(/^::ffff:/, '');
    return this.candidates.includes(address) ? parseAddress(address) : undefined;
  }
}
