import { settingName } from '@dcache/base';
import { type Announcement, announcementOf, type PoolMember } from './announcement.js';

/** A node asks the others for permission to bootstrap the cluster. `id` is new for each attempt. */
interface Claim {
  readonly name: string;
  readonly id: string;
}

/**
 * Decides which of several equal nodes founds the cluster, by tags in gossip. (docs/design/membership.md#bootstrap-by-vote)
 *
 * The node with the lowest name makes a claim once enough nodes have met. Each node backs one claim at a time, and keeps to it
 * until the claimant has withdrawn it. A claimant founds the cluster when all nodes that it knows back its claim. So two
 * founders have no backer in common, however late gossip is.
 */
export class BootstrapVote {
  readonly #name: string;
  readonly #expect: number;
  readonly #newId: () => string;
  #backed: Claim | undefined;
  #obstacle = 'no other node was discovered';

  constructor(name: string, expect: number, newId: () => string) {
    this.#name = name;
    this.#expect = expect;
    this.#newId = newId;
  }

  /** What this node must announce until it belongs to a cluster. */
  get announcement(): Partial<Announcement> {
    const { name, id } = this.#backed ?? {};
    return { expect: this.#expect, ...(name === this.#name ? { claim: id } : { backs: id }) };
  }

  /** What the last step has waited for. */
  get obstacle(): string {
    return this.#obstacle;
  }

  /**
   * Returns whether this node founds the cluster now. `others` is the pool without this node. `listed` is the number of nodes
   * according to the `join` addresses.
   */
  step(others: readonly PoolMember[], listed: number): boolean {
    // Also a member that has failed, because it may serve behind a partition.
    const founder = others.find(
      (member) => member.status !== 'left' && (announcementOf(member).cluster || announcementOf(member).founder),
    );
    const alive = others.filter((member) => member.status === 'alive' && announcementOf(member).raftId);
    const equals = alive.filter((member) => announcementOf(member).expect);
    const [lower] = equals.filter(({ name }) => name < this.#name).sort((a, b) => (a.name < b.name ? -1 : 1));
    const obstacle = founder
      ? `${founder.name} has a cluster, or is about to found one`
      : (this.#tooFew(equals, alive.length + 1, listed) ?? (lower && `${lower.name} will bootstrap the cluster`));

    const backed = this.#backed;
    if (backed && backed.name !== this.#name && isUpheld(backed, others)) {
      this.#obstacle = `${backed.name} will bootstrap the cluster; if that node is gone for good, restart this one`;
      return false;
    }
    if (obstacle !== undefined) {
      const id = founder ? undefined : lower && announcementOf(lower).claim;
      this.#backed = id === undefined ? undefined : { name: lower!.name, id };
      this.#obstacle = obstacle;
      return false;
    }
    const own = backed?.name === this.#name ? backed : { name: this.#name, id: this.#newId() };
    this.#backed = own;
    const missing = equals.filter((member) => announcementOf(member).backs !== own.id);
    this.#obstacle = `no consent yet from ${missing.map(({ name }) => name).join(', ')}`;
    return missing.length === 0;
  }

  #tooFew(equals: readonly PoolMember[], met: number, listed: number): string | undefined {
    const expect = Math.max(this.#expect, ...equals.map((member) => announcementOf(member).expect ?? 0));
    if (equals.length + 1 < expect)
      return `${equals.length + 1} of the ${expect} nodes of ${settingName('bootstrap-expect')} were discovered`;
    // Of two groups that cannot reach each other, only one can have the majority.
    if (2 * met <= listed)
      return `${settingName('join')} leads to ${listed} nodes, and only ${met} were discovered, which is no majority`;
    return undefined;
  }
}

/** Whether the claimant may still found a cluster, or has done so. One that has failed may only be cut off. */
function isUpheld({ name, id }: Claim, others: readonly PoolMember[]): boolean {
  const claimant = others.find((member) => member.name === name);
  if (claimant === undefined || claimant.status === 'left') return false;
  const { claim, cluster } = announcementOf(claimant);
  return claim === id || cluster !== undefined;
}
