import { setMaxListeners } from 'node:events';
import { formatAddress } from '#base';
import type { Member, Serf } from '#serf';
import { announcementOf } from './announcement.ts';

/** The maximum number of members to contact directly. The rest learn of a change through ordinary gossip. */
const maxReceivers = 16;

/**
 * Pushes the tags of this node and of all known members to the other nodes over TCP. Ordinary gossip sends a few UDP
 * packets and makes up for lost packets only every 30 seconds, which is too slow for joining and failover.
 */
export class TagSync {
  readonly #serf: Pick<Serf, 'members' | 'localMember' | 'join'>;
  readonly #stopController = new AbortController();
  /** For each address with an exchange in progress, whether the tags have changed since the exchange began. */
  readonly #needsResendByAddress = new Map<string, boolean>();

  constructor(serf: Pick<Serf, 'members' | 'localMember' | 'join'>) {
    this.#serf = serf;
    // All concurrent exchanges listen to this signal, so disable the warning about too many listeners.
    setMaxListeners(0, this.#stopController.signal);
  }

  /** Sends the tags, and resolves when the exchanges started by this call have finished. Never rejects. */
  async send(): Promise<void> {
    const ownName = this.#serf.localMember().name;
    // Sort the leader first, so that the limit on receivers never excludes it.
    const priorityOf = (member: Member): number => (announcementOf(member).isLeader ? 1 : 0);
    const receivers = this.#serf
      .members()
      .filter((member) => member.name !== ownName && member.status === 'alive' && announcementOf(member).raftId)
      .sort((a, b) => priorityOf(b) - priorityOf(a));
    const addresses = receivers.slice(0, maxReceivers).map(({ address, port }) => formatAddress(address, port));
    await Promise.all(addresses.map((address) => this.#exchange(address)));
  }

  stop(): void {
    this.#stopController.abort();
  }

  /**
   * Exchanges gossip state with one member, using a Serf join. If an exchange is already running, makes it repeat
   * instead of starting a second one.
   */
  async #exchange(address: string): Promise<void> {
    const { signal } = this.#stopController;
    const isExchanging = this.#needsResendByAddress.has(address);
    this.#needsResendByAddress.set(address, true);
    if (isExchanging) return;
    while (this.#needsResendByAddress.get(address) && !signal.aborted) {
      this.#needsResendByAddress.set(address, false);
      // Ignore errors, because gossip's failure detector reports unreachable members.
      await this.#serf.join([address], { signal }).catch(() => {});
    }
    this.#needsResendByAddress.delete(address);
  }
}
