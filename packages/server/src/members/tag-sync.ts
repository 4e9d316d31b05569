import { setMaxListeners } from 'node:events';
import { formatAddress } from '@dcache/base';
import type { Member, Serf } from '@dcache/serf';
import { memberTags } from './member-tags.js';

/** Further members learn of a change by gossip alone. */
const maxReceivers = 16;

/**
 * Sends the tags of this node, and of the members that it knows, to the other nodes over TCP. Gossip uses a few UDP
 * packets, and repairs their loss only every 30 seconds. Joining and failover have shorter deadlines.
 */
export class TagSync {
  readonly #serf: Pick<Serf, 'members' | 'localMember' | 'join'>;
  readonly #stopping = new AbortController();
  /** The running exchanges, by address. */
  readonly #exchanges = new Map<string, Promise<void>>();
  /** The addresses that need another exchange, because the running one may have sent older tags. */
  readonly #outdated = new Set<string>();

  constructor(serf: Pick<Serf, 'members' | 'localMember' | 'join'>) {
    this.#serf = serf;
    setMaxListeners(0, this.#stopping.signal);
  }

  /** Resolves when each receiver has the present state, or could not be reached. Never rejects. */
  async send(): Promise<void> {
    const own = this.#serf.localMember().name;
    const leads = ({ tags }: Member): number => Number(tags.get(memberTags.leads) === 'yes');
    const receivers = this.#serf
      .members()
      .filter(({ name, status, tags }) => name !== own && status === 'alive' && tags.has(memberTags.raftId))
      .sort((a, b) => leads(b) - leads(a));
    const addresses = receivers.slice(0, maxReceivers).map(({ address, port }) => formatAddress(address, port));
    await Promise.all(addresses.map((address) => this.#sendTo(address)));
  }

  stop(): void {
    this.#stopping.abort();
  }

  #sendTo(address: string): Promise<void> | undefined {
    if (this.#stopping.signal.aborted) return undefined;
    this.#outdated.add(address);
    if (!this.#exchanges.has(address)) this.#exchanges.set(address, this.#exchange(address));
    return this.#exchanges.get(address);
  }

  async #exchange(address: string): Promise<void> {
    const { signal } = this.#stopping;
    while (this.#outdated.delete(address) && !signal.aborted) {
      // Failure detection reports an unreachable member.
      await this.#serf.join([address], { signal }).catch(() => {});
    }
    this.#exchanges.delete(address);
  }
}
