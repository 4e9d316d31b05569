import { settingName } from '@dcache/base';
import { memberTags } from './member-tags.js';

/** A member of the gossip pool, as far as the vote needs it. */
export interface PoolMember {
  readonly name: string;
  readonly status: string;
  readonly tags: ReadonlyMap<string, string>;
}

/** A node asks the others for the permission to found the cluster. `id` is new for each attempt. */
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

  /** The tags that this node must announce until it belongs to a cluster. */
  get tags(): Record<string, string> {
    const expect = { [memberTags.expect]: String(this.#expect) };
    if (!this.#backed) return expect;
    return { ...expect, [this.#backed.name === this.#name ? memberTags.claim : memberTags.backs]: this.#backed.id };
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
      ({ status, tags }) => status !== 'left' && (tags.has(memberTags.cluster) || tags.has(memberTags.founder)),
    );
    const alive = others.filter(({ status, tags }) => status === 'alive' && tags.has(memberTags.raftId));
    const equals = alive.filter(({ tags }) => tags.has(memberTags.expect));
    const [lower] = equals.filter(({ name }) => name < this.#name).sort((a, b) => (a.name < b.name ? -1 : 1));
    const obstacle = founder
      ? `${founder.name} has a cluster, or is about to found one`
      : (this.#tooFew(equals, alive.length + 1, listed) ?? (lower && `${lower.name} is to found the cluster`));

    const backed = this.#backed;
    if (backed && backed.name !== this.#name && isUpheld(backed, others)) {
      this.#obstacle = `${backed.name} is to found the cluster; if that node is gone for good, restart this one`;
      return false;
    }
    if (obstacle !== undefined) {
      const id = founder ? undefined : lower?.tags.get(memberTags.claim);
      this.#backed = id === undefined ? undefined : { name: lower!.name, id };
      this.#obstacle = obstacle;
      return false;
    }
    const own = backed?.name === this.#name ? backed : { name: this.#name, id: this.#newId() };
    this.#backed = own;
    const missing = equals.filter(({ tags }) => tags.get(memberTags.backs) !== own.id);
    this.#obstacle = `no consent yet from ${missing.map(({ name }) => name).join(', ')}`;
    return missing.length === 0;
  }

  #tooFew(equals: readonly PoolMember[], met: number, listed: number): string | undefined {
    const expect = Math.max(this.#expect, ...equals.map(({ tags }) => Number(tags.get(memberTags.expect)) || 0));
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
  return claimant.tags.get(memberTags.claim) === id || claimant.tags.has(memberTags.cluster);
}
