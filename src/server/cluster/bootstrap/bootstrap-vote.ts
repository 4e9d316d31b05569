import { settingName } from '#base';
import { type Announcement, announcementOf, type PoolMember } from '../gossip/announcement.ts';

/** A node's request for permission to bootstrap the cluster. Each attempt has a new `id`. */
interface Claim {
  readonly name: string;
  readonly id: string;
}

/**
 * Elects the node that bootstraps the cluster, using gossip tags (docs/design/membership.md#bootstrap-by-vote).
 *
 * Once enough nodes have discovered each other, the node with the lowest name makes a claim. Each node votes for one
 * claim at a time, until the claimant withdraws it. A claimant bootstraps when all known nodes have voted for it.
 * Two bootstrapping nodes can therefore never share a voter, however delayed gossip is.
 */
export class BootstrapVote {
  readonly #name: string;
  readonly #expect: number;
  readonly #newId: () => string;
  /** The claim that this node votes for, which may be its own. */
  #votedClaim: Claim | undefined;
  #obstacle = 'no other node was discovered';

  /** `expect` is the value of `--bootstrap-expect`. `newId` generates the ID of a claim. */
  constructor(name: string, expect: number, newId: () => string) {
    this.#name = name;
    this.#expect = expect;
    this.#newId = newId;
  }

  /** What this node must announce until it belongs to a cluster. */
  get announcement(): Partial<Announcement> {
    const { name, id } = this.#votedClaim ?? {};
    return { expect: this.#expect, ...(name === this.#name ? { claim: id } : { votedFor: id }) };
  }

  /** Explains what the last step was waiting for. */
  get obstacle(): string {
    return this.#obstacle;
  }

  /**
   * Advances the vote, and returns whether this node should bootstrap now. `others` is the gossip pool without this
   * node. `listedCount` is the number of nodes that the `join` addresses resolve to.
   */
  step(others: readonly PoolMember[], listedCount: number): boolean {
    // Include failed members, which may still be serving on the other side of a partition.
    const clusterOwner = others.find(
      (member) => member.status !== 'left' && (announcementOf(member).cluster || announcementOf(member).bootstrapPhase),
    );
    const alive = others.filter((member) => member.status === 'alive' && announcementOf(member).raftId);
    const participants = alive.filter((member) => announcementOf(member).expect);
    const [preferredNode] = participants
      .filter(({ name }) => name < this.#name)
      .sort((a, b) => (a.name < b.name ? -1 : 1));
    let obstacle = clusterOwner
      ? `${clusterOwner.name} already belongs to a cluster, or is about to bootstrap one`
      : this.#describeShortfall(participants, alive.length + 1, listedCount);
    if (preferredNode) obstacle ??= `${preferredNode.name} will bootstrap the cluster`;

    const votedClaim = this.#votedClaim;
    // A vote for another node is binding for as long as its claim is active.
    if (votedClaim && votedClaim.name !== this.#name && isClaimActive(votedClaim, others)) {
      this.#obstacle = `${votedClaim.name} will bootstrap the cluster; if that node is permanently gone, restart this node`;
      return false;
    }
    if (obstacle !== undefined) {
      // This node cannot bootstrap. It withdraws any claim, and votes for the preferred node unless a cluster exists.
      this.#votedClaim = preferredNode && !clusterOwner ? claimOf(preferredNode) : undefined;
      this.#obstacle = obstacle;
      return false;
    }
    const ownClaim = votedClaim?.name === this.#name ? votedClaim : { name: this.#name, id: this.#newId() };
    this.#votedClaim = ownClaim;
    const pendingVoters = participants.filter((member) => announcementOf(member).votedFor !== ownClaim.id);
    this.#obstacle = `no vote yet from ${pendingVoters.map(({ name }) => name).join(', ')}`;
    return pendingVoters.length === 0;
  }

  /** Explains why too few nodes have been discovered, or returns undefined if there are enough. */
  #describeShortfall(
    participants: readonly PoolMember[],
    discoveredCount: number,
    listedCount: number,
  ): string | undefined {
    const expect = Math.max(this.#expect, ...participants.map((member) => announcementOf(member).expect ?? 0));
    if (participants.length + 1 < expect)
      return `discovered ${participants.length + 1} of the ${expect} nodes required by ${settingName('bootstrap-expect')}`;
    // Require a majority, so that two groups that cannot reach each other do not both bootstrap.
    if (2 * discoveredCount <= listedCount)
      return `${settingName('join')} resolves to ${listedCount} nodes, but only ${discoveredCount} ${discoveredCount === 1 ? 'was' : 'were'} discovered, which is not a majority`;
    return undefined;
  }
}

function claimOf(member: PoolMember): Claim | undefined {
  const id = announcementOf(member).claim;
  return id === undefined ? undefined : { name: member.name, id };
}

/** Whether the claimant has bootstrapped or still may. A failed claimant counts, because it may only be partitioned. */
function isClaimActive({ name, id }: Claim, others: readonly PoolMember[]): boolean {
  const claimant = others.find((member) => member.name === name);
  if (claimant === undefined || claimant.status === 'left') return false;
  const { claim, cluster } = announcementOf(claimant);
  return claim === id || cluster !== undefined;
}
