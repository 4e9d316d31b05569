import { setMaxListeners } from 'node:events';
import { formatAddress } from '@dcache/base';
import type { Member, Serf } from '@dcache/serf';
import { announcementOf } from './announcement.js';

/** Further members learn of a change by gossip alone. */
const maxReceivers = 16;

/**
 * Sends the tags of this node, and of the members that it knows, to the other nodes over TCP. Gossip uses a few UDP
 * packets, and repairs their loss only every 30 seconds. Joining and failover have shorter deadlines.
 */
export class TagSync {
  readonly #serf: Pick<Serf, 'members' | 'localMember' | 'join'>;
  readonly #stopping = new AbortController();
  /** For each address with a running exchange, whether the tags have changed since its start. */
  readonly #isOutdated = new Map<string, boolean>();

  constructor(serf: Pick<Serf, 'members' | 'localMember' | 'join'>) {
    this.#serf = serf;
    setMaxListeners(0, this.#stopping.signal);
  }

  /** Resolves when the exchanges that this call has started have ended. Never rejects. */
  async send(): Promise<void> {
    const own = this.#serf.localMember().name;
    const priorityOf = (member: Member): number => (announcementOf(member).isLeader ? 1 : 0);
    const receivers = this.#serf
      .members()
      .filter((member) => member.name !== own && member.status === 'alive' && announcementOf(member).raftId)
      .sort((a, b) => priorityOf(b) - priorityOf(a));
    const addresses = receivers.slice(0, maxReceivers).map(({ address, port }) => formatAddress(address, port));
    await Promise.all(addresses.map((address) => this.#exchange(address)));
  }

  stop(): void {
    this.#stopping.abort();
  }

  async #exchange(address: string): Promise<void> {
    const { signal } = this.#stopping;
    const isRunning = this.#isOutdated.has(address);
    this.#isOutdated.set(address, true);
    if (isRunning) return;
    while (this.#isOutdated.get(address) && !signal.aborted) {
      this.#isOutdated.set(address, false);
      // Failure detection reports an unreachable member.
      await this.#serf.join([address], { signal }).catch(() => {});
    }
    this.#isOutdated.delete(address);
  }
}
