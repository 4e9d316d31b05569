import { hasAtomicCondition } from '@dcache/backup';
import { pause } from '@dcache/base';
import type { BackupContext } from '../backup-context.js';

/** Interval of the check while one of two voters has no leader, or the partner lags, in milliseconds. */
const checkMs = 50;
/** A partner that runs answers a pre-vote within the first time, and ends an election within the second. */
const preVoteMs = 100;
const electionMs = 1_000;
/** A partner that runs has asked for its own vote within this time. */
const yieldMs = 2_000;
/** A partner that answers heartbeats, but stores nothing for this long, has a stuck disk. */
const stuckMs = 1_500;

/**
 * Lets the backup vote for one of two voters. A record with the candidate's term counts as the vote of its lost partner,
 * and the conditional creation of that record lets only one of them win. So the backup does not vote if that condition is
 * not atomic. (docs/design/failover.md#two-instances)
 */
export class Witness {
  readonly #context: BackupContext;
  readonly #isMember: () => boolean;
  readonly #isShared: () => boolean;
  /** The last term in which this node has led, or has asked for the vote as the last leader. */
  #ownTerm: number | undefined;
  #leaderChangedMs: number;
  /** A process that has just been paused may be about to die, so it lets its partner ask first. */
  #wasPaused = false;
  /** Undefined until the object store is tested. */
  #isAtomic: boolean | undefined;
  /** The end of the partner's log, and since when it has been behind there. */
  #lag: { readonly index: number; readonly sinceMs: number } | undefined;

  /** `isShared` as in `LocationCheck`. */
  constructor(context: BackupContext, isMember: () => boolean, isShared: () => boolean) {
    this.#isShared = isShared;
    this.#context = context;
    this.#isMember = isMember;
    this.#leaderChangedMs = context.clock.monotonicMs();
  }

  start(): void {
    const { group, tasks, timing, clock } = this.#context;
    const noteLeadership = (): void => {
      if (group.log.isLeader) this.#ownTerm = group.log.leaderTerm;
    };
    noteLeadership();
    group.log.onLeaderChange(() => {
      noteLeadership();
      this.#leaderChangedMs = clock.monotonicMs();
      this.#wasPaused = !this.#context.lease.isSteady;
      this.#lag = undefined;
      this.check();
    });
    const isUrgent = (): boolean =>
      this.#isAtomic !== false &&
      this.#isInPair() &&
      (!group.hasLeader || this.#hasLostPartner() || this.#lag !== undefined);
    const intervalMs = (): number => (isUrgent() && !tasks.errors.has('vote') ? checkMs : timing.pollMs);
    void tasks.repeat('vote', intervalMs, () => this.#ask());
  }

  /** False until the object store has passed its test, and while a request to it fails. */
  get canVote(): boolean {
    return this.#isAtomic === true && this.#context.tasks.errors.size === 0;
  }

  /** Call it when a connection ends. */
  check(): void {
    this.#context.tasks.wake('vote');
  }

  async #ask(): Promise<void> {
    const { group, chain, uploader, lease, timing, clock, logger } = this.#context;
    // This runs at the start, so that it does not delay a vote.
    this.#isAtomic ??= await this.#testObjectStore();
    if (!this.#isAtomic || !this.#isInPair()) return;
    if (!this.#hasLostPartner() || !this.#wouldWin()) return;
    const { node } = group.log;
    const askedMs = clock.monotonicMs();
    // Like a pre-vote: a node without the object store does not raise its term.
    await chain.read();
    if (!this.#hasLostPartner()) return;
    // After a longer time, the number of the record may have been pruned, or a standby may have claimed the backup.
    const isInTime = (): boolean => clock.monotonicMs() - askedMs < timing.leaseMs;
    const { leaderTerm } = group.log;
    while (isInTime() && this.#wouldWin() && (!group.hasLeader || group.log.leaderTerm === leaderTerm)) {
      const wasLastLeader = this.#isLastLeader();
      const term = node.standBeforeWitness();
      if (wasLastLeader) this.#ownTerm = group.log.status().term;
      const { head } = chain;
      if (term === undefined) await pause(clock, 2);
      else if (!head || !(await lease.regain(() => uploader.vote(head, term)))) await chain.read();
      else {
        if (isInTime() && this.#isInPair() && node.leadWithWitness(term))
          logger.warn({ term }, 'the other voter does not answer, so this node continues alone; no write is lost');
        return;
      }
    }
  }

  async #testObjectStore(): Promise<boolean> {
    const { chain, logger } = this.#context;
    const [isAtomic] = await Promise.all([hasAtomicCondition(chain.archive.storage), chain.archive.probe()]);
    if (isAtomic) return true;
    logger.warn(
      {},
      `${chain.archive.url}: the conditional write (If-None-Match) of this object store is not atomic: several simultaneous ` +
        'writes have succeeded. Backups continue, but the backup does not vote, so the failure of one of two instances stops the ' +
        'other for the failover timeout. If two clusters start or fail over at the same moment, both can serve, and writes can be ' +
        'lost. Upgrade the object store, or use another one (docs/hosts.md#object-stores)',
    );
    return false;
  }

  #isInPair(): boolean {
    const { group, tasks } = this.#context;
    return !tasks.signal.aborted && this.#isMember() && group.log.status().confState.voters.length === 2;
  }

  /** At most one of two voters is, because the election of one raises the term of the other. */
  #isLastLeader(): boolean {
    return this.#context.group.log.status().term === this.#ownTerm;
  }

  /** Raft's rule for a vote, with the last record as the log of the voter. */
  #wouldWin(): boolean {
    const { group, chain, uploader, node } = this.#context;
    const { head } = chain;
    if (!this.#isInPair() || !group.log.node.mayAskWitness || chain.missing || chain.newerFormat) return false;
    // With separate backups, each voter would win in its own.
    if (!this.#isShared() && !this.#isLastLeader()) return false;
    if (!head) return chain.polls === 0;
    const { lastTerm, lastIndex } = group.log.status();
    if (head.cluster !== node.cluster() || head.isReleased || lastIndex < head.position.index) return false;
    return lastTerm >= head.term || head.leader === uploader.id;
  }

  /** Only decides when to ask. A wrong suspicion costs one record and a promotion. */
  #hasLostPartner(): boolean {
    const { group, clock } = this.#context;
    const { id, role, leader, term, lastTerm, progress } = group.log.status();
    const nowMs = clock.monotonicMs();
    const waitMs = this.#wasPaused ? yieldMs : term === lastTerm ? preVoteMs : electionMs;
    if (leader === undefined) return nowMs - this.#leaderChangedMs >= waitMs;
    const partner = progress.find((one) => one.id !== id && !one.isLearner);
    if (role !== 'leader' || !partner || group.log.pendingMembers().at(-1)?.voters.length === 1) return false;
    const own = progress.find((one) => one.id === id)!;
    // After a pause or a long script, the partner's response may still be unread.
    if (partner.matchIndex >= own.matchIndex || !this.#context.lease.isSteady) this.#lag = undefined;
    else if (this.#lag?.index !== partner.matchIndex) this.#lag = { index: partner.matchIndex, sinceMs: nowMs };
    const isStuck = nowMs - (this.#lag?.sinceMs ?? nowMs) >= stuckMs || (partner.hasRoom === false && own.hasRoom);
    return isStuck || !group.links.ensureConnected(partner.id, group.nameOf(partner.id) ?? '');
  }
}
