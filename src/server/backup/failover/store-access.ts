import { isFull } from '#backup';
import { type Announcement, announcementOf, type PoolMember } from '../../cluster/gossip/announcement.ts';
import type { BackupContext } from '../backup-context.ts';
import type { LeaseState } from '../lease/writer-lease.ts';
import type { SilenceWatch } from './silence-watch.ts';

type Context = Omit<BackupContext, 'settings' | 'hooks' | 'machine'>;

/** The maximum time that a follower honors `confirming`, because the leader's next update may never arrive. */
const maxConfirmingMs = 20_000;

/**
 * Tells the followers the state of the leader's writer lease, and transfers leadership away from a node that has lost
 * access to the object store while others have not. Members announce these states through gossip:
 *
 * - `failing`: the leader cannot use the object store.
 * - `confirming`: the leader's lease has just expired, so requests wait on all members.
 * - `expired`: the lease was not renewed in time, so followers must reject requests too.
 * - `reachable`: a follower has seen one of the states above, and has successfully tested its own access.
 *
 * Without that test, an object store outage would rotate the leadership endlessly, resetting the backup lag each time.
 */
export class StoreAccess {
  readonly #context: Context;
  readonly #silence: Pick<SilenceWatch, 'isOutage'>;
  readonly #isSealed: () => boolean;
  /** The monotonic time of the last check. */
  #lastCheckAtMs: number;
  /** How long this leader's uploads or polls have been failing. */
  #failedForMs = 0;
  /** When this follower first saw the leader in the `confirming` state. */
  #confirmingSinceMs: number | undefined;

  /** `isSealed` returns whether the cluster has stopped accepting writes in order to hand over its backup. */
  constructor(context: Context, silence: Pick<SilenceWatch, 'isOutage'>, isSealed: () => boolean) {
    this.#context = context;
    this.#silence = silence;
    this.#isSealed = isSealed;
    this.#lastCheckAtMs = context.clock.monotonicMs();
  }

  start(): void {
    const { tasks, timing, node } = this.#context;
    const intervalMs = (): number => timing.pollMs;
    void tasks.repeat('access', intervalMs, () =>
      node.leaderTerm() === undefined ? this.#checkAsFollower() : this.#checkAsLeader(),
    );
  }

  /**
   * Returns the state of the leader's lease. Unless it is valid, a standby may have replaced this cluster unnoticed. On
   * a follower, the first call that sees `confirming` starts the timeout for that state.
   */
  checkLeaseState(): LeaseState {
    const { node, lease, clock } = this.#context;
    const announcedAccess = node.leaderTerm() === undefined ? this.#leaderAnnouncement?.storeAccess : undefined;
    const nowMs = clock.monotonicMs();
    if (announcedAccess !== 'confirming') {
      this.#confirmingSinceMs = undefined;
      return announcedAccess === 'expired' ? 'expired' : lease.checkState();
    }
    this.#confirmingSinceMs ??= nowMs;
    return nowMs - this.#confirmingSinceMs < maxConfirmingMs ? 'confirming' : 'expired';
  }

  /** Whether the leader's backup is failing. Followers learn this from the leader's gossip tags. */
  get isLeaderFailing(): boolean {
    const { node, tasks } = this.#context;
    if (node.leaderTerm() === undefined) return this.#leaderAnnouncement?.isBackupFailing || this.#hasLeaderLostAccess;
    return tasks.errors.size > 0 || this.#silence.isOutage;
  }

  get #hasLeaderLostAccess(): boolean {
    return (this.#leaderAnnouncement?.storeAccess ?? 'reachable') !== 'reachable';
  }

  get #leaderAnnouncement(): Announcement | undefined {
    const { replica, localNode, node } = this.#context;
    const leader = localNode.membersOf(node.cluster()).find((member) => raftIdOf(member) === replica.log.leader());
    return leader && announcementOf(leader);
  }

  /** Announces this leader's access, and transfers leadership if it is failing while another member has access. */
  async #checkAsLeader(): Promise<void> {
    const { replica, localNode, node, chain, lease, tasks, timing, clock, logger } = this.#context;
    const nowMs = clock.monotonicMs();
    // Cap the elapsed time, so that a process pause is not counted.
    const elapsedMs = Math.min(nowMs - this.#lastCheckAtMs, timing.pollMs);
    this.#lastCheckAtMs = nowMs;
    // Ignore a full bucket, because another leader would not help.
    const errors = [tasks.errors.get('upload'), tasks.errors.get('handover')];
    this.#failedForMs = errors.some((error) => error && !isFull(error)) ? this.#failedForMs + elapsedMs : 0;
    const isFailing = this.#failedForMs >= timing.stepDownMs || this.#silence.isOutage;
    const leaseState = lease.checkState();
    const accessState = isFailing ? 'failing' : undefined;
    localNode.announce({
      storeAccess: leaseState === 'valid' ? accessState : leaseState,
      isBackupFailing: this.isLeaderFailing,
    });
    if (!isFailing) return;
    const { voters } = replica.log.status().confState;
    const candidates = localNode
      .membersOf(node.cluster())
      .filter((member) => announcementOf(member).storeAccess === 'reachable');
    // Prefer a voter. Otherwise, choose a learner that is willing to become one.
    const successor =
      candidates.find((member) => voters.includes(raftIdOf(member))) ??
      candidates.find((member) => !announcementOf(member).declinesVote);
    if (successor && (await replica.cluster.departure.transferTo(raftIdOf(successor), 'backup unreachable')))
      logger.warn({}, `this node cannot use ${chain.archive.url}, so it transferred leadership to ${successor.name}`);
  }

  /**
   * If the leader has lost access to the object store, uploads in its place and tests the access of this follower.
   * Announces `reachable` if that succeeds, so that the leader can choose this node as its successor.
   */
  async #checkAsFollower(): Promise<void> {
    const { replica, localNode, clock } = this.#context;
    const shouldTestAccess = replica.serving.phase === 'open' && this.#hasLeaderLostAccess;
    const canLead = shouldTestAccess && (await this.#uploadAndTestAccess().catch(() => false));
    localNode.announce({ storeAccess: canLead ? 'reachable' : undefined, isBackupFailing: false });
    this.#lastCheckAtMs = clock.monotonicMs();
    this.#failedForMs = 0;
  }

  /** Uploads the entries that the leader cannot, and tests write access. Resolves to true, or rejects on failure. */
  async #uploadAndTestAccess(): Promise<boolean> {
    const { chain, uploader, node } = this.#context;
    await chain.read();
    // Skip the upload if the cluster was replaced. Once this node leads, it will put the cluster into standby.
    if (chain.head?.cluster === node.cluster() && !this.#isSealed()) await uploader.upload();
    await chain.archive.testWrite();
    return true;
  }
}

/** Returns NaN, which matches no ID, if the member has not announced a Raft ID. */
const raftIdOf = (member: PoolMember): number => announcementOf(member).raftId ?? Number.NaN;
