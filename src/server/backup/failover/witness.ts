import { testConditionalWriteAtomicity } from '#backup';
import { pause } from '#base';
import type { BackupContext } from '../backup-context.ts';

/** The retry delay while Raft is not yet ready to request the backup's vote. */
const candidacyRetryMs = 2;

/** The check interval, in milliseconds, while a two-voter cluster has no leader or the other voter is lagging. */
const urgentCheckIntervalMs = 50;
/** How long a healthy partner (the other voter) may take to respond to a pre-vote, and to complete an election. */
const preVoteTimeoutMs = 100;
const electionTimeoutMs = 1_000;
/** How long a recently paused node waits, so that a healthy partner can request the backup's vote first. */
const yieldMs = 2_000;
/** If the partner responds to heartbeats but stores no entries for this long, its disk is considered stuck. */
const stuckTimeoutMs = 1_500;

/**
 * Uses the backup as a tiebreaker between two voters (docs/design/failover.md#two-instances). A record with the
 * candidate's term stands in for the lost partner's vote, and a conditional write ensures that only one voter can
 * create it. The backup therefore does not vote unless the object store's conditional writes are atomic.
 */
export class Witness {
  readonly #context: BackupContext;
  readonly #isMember: () => boolean;
  readonly #isShared: () => boolean;
  /** The last term in which this node was the leader, or requested the backup's vote as the most recent leader. */
  #ownTerm: number | undefined;
  #leaderChangedAtMs: number;
  /** Whether this process was recently paused. It may be about to die, so its partner may request the vote first. */
  #wasPaused = false;
  /** Whether conditional writes are atomic. Undefined until the object store has been tested. */
  #isAtomic: boolean | undefined;
  /** The index at which the partner's log is stuck, and since when. */
  #partnerLag: { readonly index: number; readonly sinceMs: number } | undefined;

  /** `isShared` returns whether all members use the same backup location. */
  constructor(context: BackupContext, isMember: () => boolean, isShared: () => boolean) {
    this.#isShared = isShared;
    this.#context = context;
    this.#isMember = isMember;
    this.#leaderChangedAtMs = context.clock.monotonicMs();
  }

  start(): void {
    const { replica, tasks, timing, clock } = this.#context;
    const noteLeadership = (): void => {
      if (replica.log.isLeader) this.#ownTerm = replica.log.leaderTerm;
    };
    noteLeadership();
    replica.log.onLeaderChange(() => {
      noteLeadership();
      this.#leaderChangedAtMs = clock.monotonicMs();
      this.#wasPaused = !this.#context.lease.isSteady;
      this.#partnerLag = undefined;
      this.check();
    });
    const isUrgent = (): boolean =>
      this.#isAtomic !== false &&
      this.#isInTwoVoterCluster() &&
      (!replica.hasLeader || this.#checkPartnerLost() || this.#partnerLag !== undefined);
    const intervalMs = (): number => (isUrgent() && !tasks.errors.has('vote') ? urgentCheckIntervalMs : timing.pollMs);
    void tasks.repeat('vote', intervalMs, () => this.#requestVoteIfNeeded());
  }

  /** Whether the backup can vote. False until the object store has passed its test, and while requests are failing. */
  get canVote(): boolean {
    return this.#isAtomic === true && this.#context.tasks.errors.size === 0;
  }

  /** Checks immediately whether a vote is needed. Call this when a connection closes. */
  check(): void {
    this.#context.tasks.wake('vote');
  }

  async #requestVoteIfNeeded(): Promise<void> {
    const { replica, chain, uploader, lease, timing, clock, logger } = this.#context;
    // The object store is tested on the first run, at startup, so that the test does not delay a vote.
    this.#isAtomic ??= await this.#testObjectStore();
    if (!this.#isAtomic || !this.#isInTwoVoterCluster()) return;
    if (!this.#checkPartnerLost() || !this.#wouldWin()) return;
    const raftNode = replica.log.node;
    const readStartMs = clock.monotonicMs();
    // This read acts as a pre-vote: a node that cannot reach the object store does not raise its term.
    await chain.read();
    if (!this.#checkPartnerLost()) return;
    // Trust the read for only one lease period. After that, a newer record may have been written and already pruned, or
    // a standby may have taken over.
    const isReadFresh = (): boolean => clock.monotonicMs() - readStartMs < timing.leaseMs;
    const { leaderTerm } = replica.log;
    const hasNewLeader = (): boolean => replica.hasLeader && replica.log.leaderTerm !== leaderTerm;
    while (isReadFresh() && this.#wouldWin() && !hasNewLeader()) {
      const wasLastLeader = this.#isLastLeader();
      // Become a candidate. The result is the term to request the vote for, or undefined if Raft is not ready.
      const term = raftNode.standBeforeWitness();
      if (wasLastLeader) this.#ownTerm = replica.log.status().term;
      const { head } = chain;
      if (term === undefined) {
        await pause(clock, candidacyRetryMs);
        continue;
      }
      const hasWonVote = head !== undefined && (await lease.regain(() => uploader.vote(head, term)));
      if (!hasWonVote) {
        await chain.read();
        continue;
      }
      if (!isReadFresh() || !this.#isInTwoVoterCluster()) return;
      const hasBecomeLeader = raftNode.leadWithWitness(term);
      if (hasBecomeLeader)
        logger.warn(
          { term },
          'the other voter is not responding, so this node is continuing alone; no writes were lost',
        );
      return;
    }
  }

  /** Returns whether conditional writes are atomic, and logs a warning if they are not. */
  async #testObjectStore(): Promise<boolean> {
    const { chain, logger } = this.#context;
    const [isAtomic] = await Promise.all([testConditionalWriteAtomicity(chain.archive.storage), chain.archive.probe()]);
    if (isAtomic) return true;
    logger.warn(
      {},
      `${chain.archive.url}: the conditional write (If-None-Match) of this object store is not atomic: several ` +
        'concurrent writes succeeded. Backups continue, but the backup cannot act as a tiebreaker, so if one of ' +
        'two instances fails, the other is unavailable until the failover timeout. If two clusters start or fail ' +
        'over at the same time, both may serve clients, and writes may be lost. Upgrade or replace the object ' +
        'store (docs/backup.md#compatible-object-stores)',
    );
    return false;
  }

  #isInTwoVoterCluster(): boolean {
    const { replica, tasks } = this.#context;
    return !tasks.signal.aborted && this.#isMember() && replica.log.status().confState.voters.length === 2;
  }

  /**
   * Whether this node was the most recent leader. This is true on at most one of the two voters, because each election
   * raises the other voter's term.
   */
  #isLastLeader(): boolean {
    return this.#context.replica.log.status().term === this.#ownTerm;
  }

  /** Applies Raft's voting rule, treating the last backup record as the voter's log. */
  #wouldWin(): boolean {
    const { replica, chain, uploader, node } = this.#context;
    const { head } = chain;
    if (!this.#isInTwoVoterCluster() || !replica.log.node.mayAskWitness || chain.missingObject || chain.newerFormat)
      return false;
    // If the voters had separate backups, each could win the vote of its own backup.
    if (!this.#isShared() && !this.#isLastLeader()) return false;
    // A backup that has not been read yet may still grant the vote, but an empty one cannot.
    if (!head) return chain.pollCount === 0;
    const { lastTerm, lastIndex } = replica.log.status();
    if (head.cluster !== node.cluster() || head.isReleased || lastIndex < head.position.index) return false;
    return lastTerm >= head.term || head.leader === uploader.id;
  }

  /**
   * Returns whether the partner appears lost. On the leader, also updates `#partnerLag` and may dial a disconnected
   * partner. The result only triggers the vote, so a false positive merely costs a backup record and the partner's
   * promotion back to voter.
   */
  #checkPartnerLost(): boolean {
    const { replica, clock } = this.#context;
    const { id, role, leader, term, lastTerm, progress } = replica.log.status();
    const nowMs = clock.monotonicMs();
    // A term beyond that of the last log entry means that an election has begun.
    const responseTimeoutMs = term === lastTerm ? preVoteTimeoutMs : electionTimeoutMs;
    const waitMs = this.#wasPaused ? yieldMs : responseTimeoutMs;
    if (leader === undefined) return nowMs - this.#leaderChangedAtMs >= waitMs;
    const partner = progress.find((member) => member.id !== id && !member.isLearner);
    if (role !== 'leader' || !partner) return false;
    const isBecomingSoleVoter = replica.log.pendingMembers().at(-1)?.voters.length === 1;
    if (isBecomingSoleVoter) return false;
    const ownProgress = progress.find((member) => member.id === id)!;
    // After a pause or a long script, the partner's response may still be unread.
    if (partner.matchIndex >= ownProgress.matchIndex || !this.#context.lease.isSteady) this.#partnerLag = undefined;
    else if (this.#partnerLag?.index !== partner.matchIndex)
      this.#partnerLag = { index: partner.matchIndex, sinceMs: nowMs };
    const isStuck = this.#partnerLag !== undefined && nowMs - this.#partnerLag.sinceMs >= stuckTimeoutMs;
    const isOnlyPartnerFull = partner.hasRoom === false && ownProgress.hasRoom;
    return isStuck || isOnlyPartnerFull || !replica.links.ensureConnected(partner.id, replica.nameOf(partner.id) ?? '');
  }
}
