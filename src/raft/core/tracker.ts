import { type ChangedConfiguration, emptyConfiguration, isJoint, membersOf } from './configuration.ts';
import { type ConfState, type NodeId, noNode } from './message.ts';
import { Progress } from './progress.ts';
import { committedIndex, type MatchIndexes, type VoteResult, voteResult } from './quorum.ts';

/** The members, their replication progress, and their votes. */
export class Tracker implements MatchIndexes {
  readonly #maxInflight: number;
  readonly #maxInflightBytes: number;
  #configuration: ConfState = emptyConfiguration;
  #progress: Map<NodeId, Progress> = new Map();
  /** The same objects sorted by id, so that loops allocate nothing and always run in the same order. */
  #sortedMembers: readonly Progress[] = [];
  readonly #votes: Map<NodeId, boolean> = new Map();
  /** The voters that `excludeVoters` excluded, as long as they are in the configuration. */
  #excludedVoters: ReadonlySet<NodeId> = new Set();
  /** The learner that may lead because voters were excluded. */
  #eligibleLearner: NodeId = noNode;
  /** The voters that count towards a quorum, in the incoming and the outgoing configuration. */
  #quorumVoters: readonly NodeId[] = [];
  #outgoingQuorumVoters: readonly NodeId[] = [];

  constructor(maxInflight: number, maxInflightBytes: number) {
    this.#maxInflight = maxInflight;
    this.#maxInflightBytes = maxInflightBytes;
  }

  get configuration(): ConfState {
    return this.#configuration;
  }

  /** The progress of all voters and learners, sorted by id. */
  get members(): readonly Progress[] {
    return this.#sortedMembers;
  }

  get(id: NodeId): Progress | undefined {
    return this.#progress.get(id);
  }

  matchIndex(id: NodeId): number | undefined {
    return this.#progress.get(id)?.matchIndex;
  }

  get isJoint(): boolean {
    return isJoint(this.#configuration);
  }

  /** Whether `id` is the only voter that counts towards a quorum. */
  isOnlyVoter(id: NodeId): boolean {
    return this.#quorumVoters.length === 1 && this.#quorumVoters[0] === id && !this.isJoint;
  }

  /** Sets a new configuration. Remaining members keep their progress. New ones are probed from `lastIndex` on. */
  switchTo(changed: ChangedConfiguration, lastIndex: number): void {
    const { configuration, left } = changed;
    const learners = new Set(configuration.learners);
    const progress = new Map<NodeId, Progress>();
    for (const id of membersOf(configuration)) {
      // A member that the change removed and added again starts with fresh progress.
      let member = left.has(id) ? undefined : this.#progress.get(id);
      if (member === undefined) {
        const nextIndex = Math.max(lastIndex, 1);
        member = new Progress(id, nextIndex, learners.has(id), this.#maxInflight, this.#maxInflightBytes);
        // A new member has had no chance to respond, so its silence must not fail the next quorum check.
        member.isExcused = true;
      }
      member.isLearner = learners.has(id);
      // Only a learner may replicate from a follower instead of the leader.
      member.hasSource &&= member.isLearner;
      progress.set(id, member);
    }
    this.#configuration = configuration;
    this.#progress = progress;
    this.#sortedMembers = [...progress.values()];
    // Recompute the quorum voters for the new configuration.
    this.excludeVoters(this.#excludedVoters, this.#eligibleLearner);
  }

  /** The voters that were excluded from majorities, as long as they are in the configuration. */
  get excludedVoters(): ReadonlySet<NodeId> {
    return this.#excludedVoters;
  }

  /**
   * Excludes voters from all quorums, replacing any earlier exclusion. They must have lost their log permanently. They
   * remain in the configuration until a membership change removes them.
   *
   * If the local node is a learner, the remaining voters may now elect it. If no voters remain, it forms a quorum by
   * itself.
   */
  excludeVoters(ids: ReadonlySet<NodeId>, localId: NodeId): void {
    const { voters, votersOutgoing, learners } = this.#configuration;
    this.#excludedVoters = new Set([...ids].filter((id) => voters.includes(id) || votersOutgoing.includes(id)));
    this.#eligibleLearner = this.#excludedVoters.size > 0 && learners.includes(localId) ? localId : noNode;
    const isIncluded = (id: NodeId): boolean => !this.#excludedVoters.has(id);
    this.#quorumVoters = this.#excludedVoters.size === 0 ? voters : voters.filter(isIncluded);
    this.#outgoingQuorumVoters = this.#excludedVoters.size === 0 ? votersOutgoing : votersOutgoing.filter(isIncluded);
    if (this.#quorumVoters.length === 0 && this.#eligibleLearner !== noNode)
      this.#quorumVoters = [this.#eligibleLearner];
  }

  /** Whether this member may become leader. Only such members can count towards a quorum. */
  mayLead({ id, isLearner }: Progress): boolean {
    return !isLearner || id === this.#eligibleLearner;
  }

  /**
   * Returns the highest index that a quorum has stored. Pass `matches` to apply the same rule to other numbers, such as
   * the sequence numbers of reads.
   */
  committed(matches: MatchIndexes = this): number {
    return committedIndex(this.#quorumVoters, this.#outgoingQuorumVoters, matches);
  }

  /** Whether a quorum was active since the last check. */
  isQuorumActive(): boolean {
    const active = new Map<NodeId, boolean>();
    for (const member of this.#sortedMembers) if (this.mayLead(member)) active.set(member.id, member.mayBeActive);
    return this.voteResult(active) === 'won';
  }

  /**
   * Determines whether a quorum has free disk space, counting each member's report as a vote. If any disk is full,
   * silent members count as full too. Members that have not reported yet are undecided.
   */
  diskSpaceQuorum(leaderId: NodeId, isLeaderFull: boolean): VoteResult {
    const votes = new Map<NodeId, boolean>();
    for (const member of this.#sortedMembers) {
      if (!this.mayLead(member)) continue;
      const { id, isSilent, hasDiskSpace } = member;
      const peerVote = isSilent ? false : hasDiskSpace;
      const vote = id === leaderId ? !isLeaderFull : peerVote;
      if (vote !== undefined) votes.set(id, vote);
    }
    const result = this.voteResult(votes);
    // Do not blame the disks if voters are merely unresponsive. The leader will soon step down in that case.
    const isAnyDiskFull =
      isLeaderFull || this.#sortedMembers.some(({ hasDiskSpace, isSilent }) => hasDiskSpace === false && !isSilent);
    return result === 'lost' && !isAnyDiskFull ? 'pending' : result;
  }

  voteResult(votes: ReadonlyMap<NodeId, boolean>): VoteResult {
    return voteResult(this.#quorumVoters, this.#outgoingQuorumVoters, votes);
  }

  resetVotes(): void {
    this.#votes.clear();
  }

  /** Records the first vote of a node. Repeated votes are ignored. */
  recordVote(id: NodeId, granted: boolean): void {
    if (!this.#votes.has(id)) this.#votes.set(id, granted);
  }

  tallyVotes(): { readonly granted: number; readonly rejected: number; readonly result: VoteResult } {
    let granted = 0;
    let rejected = 0;
    for (const member of this.#sortedMembers) {
      const vote = this.mayLead(member) ? this.#votes.get(member.id) : undefined;
      if (vote === true) granted++;
      else if (vote === false) rejected++;
    }
    return { granted, rejected, result: this.voteResult(this.#votes) };
  }
}
