import { EventEmitter } from 'node:events';
import type { GossipMember } from 'dcache/simulation';
import type { VirtualProcess } from '../nodes/process.js';

/** How long gossip needs to detect a failed node, in milliseconds. */
const detectionMs = 3_000;

/** The part of `Serf` that a node uses. Each node has its own view of the pool, which lags. */
export class PoolAgent extends EventEmitter {
  readonly process: VirtualProcess;
  /** The addresses with which this node exchanges its members over TCP in the next round. */
  readonly #exchanges: Set<string> = new Set();
  readonly #searches = new Set<readonly string[]>();
  readonly #known = new Set<PoolAgent>();
  #own: GossipMember;
  readonly #others = new Map<string, { readonly member: GossipMember; readonly heardMs: number }>();

  constructor(name: string, address: string, process: VirtualProcess) {
    super();
    this.process = process;
    this.#own = { name, address, port: 7946, status: 'alive', tags: new Map() } as unknown as GossipMember;
  }

  localMember(): GossipMember {
    return this.#own;
  }

  members(): GossipMember[] {
    return [this.#own, ...[...this.#others.values()].map(({ member }) => member)];
  }

  async setTags(tags: Record<string, string>): Promise<void> {
    this.#own = { ...this.#own, tags: new Map(Object.entries(tags)) };
  }

  async join(addresses: readonly string[]): Promise<void> {
    for (const address of addresses) this.#exchanges.add(address);
  }

  /** Whether a TCP connection from this node tells the other node its tags: at their first contact, or in a `join`. */
  dials(other: PoolAgent): boolean {
    const { address, port } = other.localMember();
    return this.#exchanges.delete(`${address}:${port}`) || !other.#known.has(this);
  }

  leave(): Promise<void> {
    this.#own = { ...this.#own, status: 'left' };
    return new Promise((resolve) => this.process.clock.after(500, resolve));
  }

  seek(addresses: readonly string[]): { start(): void; stop(): void } {
    return { start: () => this.#searches.add(addresses), stop: () => this.#searches.delete(addresses) };
  }

  /** Whether this node contacts the other one: it searches at its address, or has heard of it from a member. */
  contacts(other: PoolAgent): boolean {
    const { address, port } = other.localMember();
    const isSought = [...this.#searches].some((addresses) => addresses.includes(`${address}:${port}`));
    return isSought || this.#known.has(other);
  }

  /** One round of gossip, with the nodes whose messages arrive in it. */
  hear(agents: readonly PoolAgent[], nowMs: number, hasUdp: boolean): void {
    let hasChanged = false;
    for (const agent of agents) {
      const current = agent.localMember();
      // Without UDP, a ping over TCP only shows that the member runs.
      const member = agent.dials(this) || hasUdp ? current : (this.#others.get(current.name)?.member ?? current);
      for (const known of [agent, ...agent.#known]) this.#known.add(known);
      hasChanged ||= this.#others.get(member.name)?.member !== member;
      this.#others.set(member.name, { member, heardMs: nowMs });
    }
    for (const [name, { member, heardMs }] of this.#others) {
      if (member.status !== 'alive' || nowMs - heardMs < detectionMs) continue;
      this.#others.set(name, { member: { ...member, status: 'failed' }, heardMs });
      hasChanged = true;
    }
    if (hasChanged) this.emit('member-update');
  }
}
