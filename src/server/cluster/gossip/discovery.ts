import { formatAddress } from '#base';
import type { JoinReason, Seeker } from '#serf';
import { announcementOf } from './announcement.ts';
import type { Gossip } from './gossip.ts';

/** Maximum number of addresses in a backup record's list. One live address is enough to reach the whole gossip pool. */
const maxAddresses = 8;
/** The timeout for one attempt, and the initial and maximum retry delays. */
const retryOptions = { tryMs: 2_000, firstWaitMs: 250, lastWaitMs: 1_000 };

/**
 * Discovers peers through the backup. Each backup record lists gossip addresses of the writing cluster, which a node
 * without a leader contacts. They are only hints: the secret authenticates peers, and `decideAction` chooses the
 * cluster to join.
 */
export class Discovery {
  /** The latest error from the current search. */
  fault: { readonly text: string; readonly reason?: JoinReason | undefined } | undefined;
  readonly #serf: Pick<Gossip, 'seek' | 'members' | 'localMember' | 'otherAddresses'>;
  /** The running search. `key` identifies its addresses, so that a repeated `contact` does not restart it. */
  #search: { readonly key: string; readonly seeker: Pick<Seeker, 'stop'> } | undefined;

  constructor(serf: Pick<Gossip, 'seek' | 'members' | 'localMember' | 'otherAddresses'>) {
    this.#serf = serf;
  }

  get ownAddress(): string {
    const { address, port } = this.#serf.localMember();
    return formatAddress(address, port);
  }

  /** Alternative addresses in case `ownAddress` was guessed wrongly. Empty once another node has reached this node. */
  get otherAddresses(): readonly string[] {
    return this.#serf.otherAddresses?.slice(0, maxAddresses) ?? [];
  }

  /** The addresses for the next record of this cluster, beginning with this node's address. */
  addressesOf(cluster: string): string[] {
    const self = this.#serf.localMember();
    const others = this.#serf
      .members()
      .filter(({ name, status }) => name !== self.name && status === 'alive')
      .filter((member) => announcementOf(member).cluster === cluster)
      .map(({ address, port }) => formatAddress(address, port));
    return [this.ownAddress, ...others.sort()].slice(0, maxAddresses);
  }

  /** Keeps trying to contact these addresses, replacing those from any earlier call. */
  contact(addresses: readonly string[]): void {
    const key = addresses.join();
    if (key === this.#search?.key) return;
    this.stop();
    if (addresses.length === 0) return;
    // The list can combine the results of `addressesOf` and `otherAddresses`, hence twice the limit.
    const seeker = this.#serf.seek(addresses.slice(0, 2 * maxAddresses), {
      ...retryOptions,
      onFault: (_, text, reason) => (this.fault = { text, reason }),
    });
    this.#search = { key, seeker };
    void seeker.start();
  }

  stop(): void {
    this.#search?.seeker.stop();
    this.#search = undefined;
    this.fault = undefined;
  }
}
