import { assert, ByteWriter, type Clock, type Logger, Pulse } from '#base';
import { DcacheError, type ErrorCode } from '#protocol/commands';
import { ConfChangeType, type ConfChangeV2, RaftError } from '#raft';
import { type Directory, writeIdentity } from '#state';
import type { MemberLog } from '../../log/replicated-log.ts';
import type { PoolMember } from '../gossip/announcement.ts';
import { announcementOf } from '../gossip/announcement.ts';
import { ChangeBackoff } from './change-backoff.ts';
import { LeaveRequests } from './leave-requests.ts';
import { intervalMs, MemberHealth } from './member-health.ts';
import type { GossipMember, MembershipChange } from './membership-view.ts';
import { nextChange } from './reconcile.ts';
import type { VoterView } from './standing.ts';
import { stableAfterMs, targetVoterCount } from './voters.ts';

export interface MembershipOptions {
  readonly log: MemberLog;
  readonly serf: { members(): readonly (PoolMember & { readonly port: number })[] };
  readonly directory: () => Directory;
  readonly cluster: () => string | undefined;
  /**
   * Returns whether there is a connection to this Raft ID on which the node has authenticated as `name`, and dials the
   * node if not. If `rpcAddr` is given, only a connection dialed to that address counts.
   */
  readonly ensureConnected: (id: number, name: string, rpcAddr?: string) => boolean;
  /**
   * Whether the node with this Raft ID can read all commands in the log. Only such a node is added or becomes a voter.
   */
  readonly canRead: (id: number) => boolean;
  /**
   * Returns whether the leader may add this node, and may send it a request to find out. See `Recovery.pollAdmission`.
   * By default, the leader may add any node.
   */
  readonly pollAdmission?: (node: GossipMember) => boolean;
  /** Whether the node with this Raft ID has sent a leave notice. */
  readonly hasStopped: (id: number) => boolean;
  /** Appends an entry that changes nothing, and resolves when it is committed. */
  readonly appendProbe: () => Promise<void>;
  /** Whether the log is on disk. */
  readonly isDurable: boolean;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly removeFailedAfterMs: number;
  /** The maximum number of voters, which applies while this node is the leader. */
  readonly voters: number;
  /** If set, this node never adds members. */
  readonly standalone?: boolean;
}

/** How long gossip may take to report that a removed node has left, in milliseconds. */
const leaveGossipDelayMs = 10_000;
/**
 * A durable member's leave request expires unless it is repeated within this time, because the member may have given up
 * on leaving and still be running.
 */
const leaveRequestTtlMs = 1_000;
/** Errors for which an immediate retry would not help. */
const backoffCodes: ReadonlySet<ErrorCode> = new Set(['busy', 'unknown-outcome']);
/** The loop slows down once the membership has been stable for this long. */
const quietAfterMs = 5_000;
/** The loop's interval while the membership is stable. */
const quietIntervalMs = 1_000;
/** A learner that lacks at most this many entries counts as caught up. */
const maxCaughtUpLagEntries = 256;
/** Extra stale Raft IDs to tolerate before pruning, so that a small cluster does not prune after every change. */
const staleIdAllowance = 16;

const withdrawnError = (): Error => new DcacheError('precondition-failed', 'the member withdrew its request to leave');
const notLeaderError = (): Error => new DcacheError('no-leader', 'this node is not the leader');

/**
 * Reconciles the Raft configuration with the gossip membership. Only the leader makes changes, and it compares the two
 * again after each change. The leader also queues the members' requests to leave. On every node, this class provides
 * the decoded gossip members and the state of the voters to other components.
 */
export class Membership {
  readonly #options: MembershipOptions;
  /** For each Raft ID, when it entered its current gossip status or went missing from gossip. */
  readonly #statusTimes = new Map<number, { status: string; sinceMs: number }>();
  /** For each Raft ID that was removed while gossip reported it alive, the time of the removal. */
  readonly #removedAtMs = new Map<number, number>();
  readonly #leaveRequests = new LeaveRequests();
  /**
   * The index of the first entry after the latest leave request. A member that stores it has proved that it is still
   * running, and counts toward the majority that must remain.
   */
  #probeIndex = 0;
  /**
   * The index of the last change that added a learner or demoted a voter. A sole voter promotes only learners that have
   * stored it, because a stalled second voter would block writes.
   */
  #lastLearnerChangeIndex = 0;
  readonly #health = new MemberHealth();
  /** The conflicting `--voters` values that were last logged. */
  #loggedLimits = '';
  /** The last node that this standalone node declined to add, so that the warning is not repeated. */
  #refusedId = 0;
  /** Undefined unless the loop is running. */
  #pulse: Pulse | undefined;
  #isChangeInProgress = false;
  /** Whether the last comparison found a change to make. */
  #hasPendingChange = false;
  /** Whether this node was the leader in the last interval. */
  #wasLeader = false;
  #isLeaving = false;
  readonly #backoff = new ChangeBackoff();

  constructor(options: MembershipOptions) {
    this.#options = options;
  }

  /** Starts reconciling periodically. Events can trigger additional runs. */
  start(): void {
    const pulse = new Pulse({
      clock: this.#options.clock,
      intervalMs,
      quietMs: () => quietIntervalMs,
      quietAfter: 1,
      run: (elapsedMs) => {
        this.#backoff.tick();
        this.#observeMembers(Math.max(1, Math.round(elapsedMs / intervalMs)));
        this.poll();
        this.#connectUntilAdded();
        const { log } = this.#options;
        const isLeader = log.leader() === log.id;
        const hasRoleChanged = isLeader !== this.#wasLeader;
        this.#wasLeader = isLeader;
        // Returning true keeps the short interval.
        return hasRoleChanged || !this.#isStable();
      },
    });
    this.#pulse = pulse;
    pulse.start();
  }

  /**
   * Marks this node as about to leave the cluster. As leader, it still replaces departing voters, because many nodes
   * may leave at once and the last of them would otherwise have no majority.
   */
  markLeaving(): void {
    this.#isLeaving = true;
  }

  stop(): void {
    this.#pulse?.stop();
    this.#pulse = undefined;
  }

  /**
   * Whether the loop can slow down. It must run quickly only to notice a member going silent or a learner catching up,
   * because events report all other changes.
   */
  #isStable(): boolean {
    return !this.#hasPendingChange && this.#health.isHealthy && this.#health.unchangedMs >= quietAfterMs;
  }

  /** The number of Raft IDs whose status times are being tracked. */
  get trackedIdCount(): number {
    return this.#statusTimes.size;
  }

  /** Returns the dcache nodes in gossip, and records when each was first seen with its current status. */
  observeGossip(): GossipMember[] {
    const members: GossipMember[] = [];
    for (const member of this.#options.serf.members()) {
      const announcement = announcementOf(member);
      const { raftId } = announcement;
      if (raftId === undefined) continue;
      members.push({
        name: member.name,
        status: member.status,
        sinceMs: this.#trackStatus(raftId, member.status),
        raftId,
        cluster: announcement.cluster ?? '',
        rpcAddr: announcement.rpcAddr ?? '',
        peerPort: announcement.acceptsPeersOnGossipPort ? member.port : undefined,
        zone: announcement.zone ?? '',
        mayVote: !announcement.declinesVote,
        voterLimit: announcement.voterLimit,
        usesDiscovery: announcement.usesDiscovery,
        isStopping: announcement.isStopping,
      });
    }
    // Prune only once enough stale IDs have accumulated.
    if (this.#statusTimes.size > 2 * members.length + staleIdAllowance) this.#forgetUnknownIds(members);
    return members;
  }

  /** Reconciles immediately and starts the next change, if this node is the leader. */
  poll(): void {
    const { log, logger } = this.#options;
    if (this.#pulse === undefined || log.leader() !== log.id) return this.#leaveRequests.rejectAll(notLeaderError);
    // Switch to the short interval immediately after an election, or when a change is needed.
    if (!this.#wasLeader) this.#pulse.hurry();
    if (this.#isChangeInProgress || this.#backoff.isActive(log.status())) return;
    this.#leaveRequests.rejectExpired(this.#options.clock.monotonicMs(), withdrawnError);
    const change = this.#filterForStandalone(this.#planNextChange());
    this.#hasPendingChange = change !== undefined;
    if (!change) return;
    this.#pulse.hurry();
    this.#isChangeInProgress = true;
    const name = 'identity' in change ? change.identity.name : this.#options.directory().get(change.id)?.name;
    const why = 'why' in change ? { why: change.why } : {};
    logger.info({ change: change.type, name, id: change.id, ...why }, 'changing cluster membership');
    this.#applyChange(change).then(
      () => {
        this.#isChangeInProgress = false;
        if (change.type === 'remove') this.#onRemoved(change.id);
        // After an address update, wait for the next interval, so that conflicting announcements cannot flood the log.
        if (change.type !== 'update') this.poll();
      },
      (error) => this.#onChangeFailed(change, name, error),
    );
  }

  /**
   * Queues the removal of `id` from the configuration. A leaving member repeats its request, whereas a client asks only
   * once to remove a dead member. Rejects if this node is not the leader.
   */
  remove(id: number, requester: 'member' | 'client' = 'member'): Promise<void> {
    const { log, appendProbe, isDurable, clock } = this.#options;
    if (log.leader() === log.id && !this.#leaveRequests.isPending(id)) {
      this.#probeIndex = log.status().lastIndex + 1;
      appendProbe().then(
        () => this.poll(),
        (error: unknown) => this.#leaveRequests.reject(id, error),
      );
    }
    const ttlMs = isDurable && requester === 'member' ? leaveRequestTtlMs : Number.POSITIVE_INFINITY;
    const removal = this.#leaveRequests.add(id, clock.monotonicMs() + ttlMs);
    this.poll();
    return removal;
  }

  /** Whether other voters are waiting for this node to remove them. */
  get hasLeavingVoters(): boolean {
    const { ids } = this.#leaveRequests;
    return this.#options.log.status().confState.voters.some((id) => ids.has(id));
  }

  /**
   * Prevents a standalone node from adding members. Such a node bootstraps without searching for an existing cluster,
   * which is safe only if it has never had peers.
   */
  #filterForStandalone(change: MembershipChange | undefined): MembershipChange | undefined {
    const { standalone, logger } = this.#options;
    if (!standalone || change?.type !== 'add-learner') return change;
    const { name } = change.identity;
    if (change.id !== this.#refusedId) logger.warn({ name }, `cannot add ${name}: this node runs with --standalone`);
    this.#refusedId = change.id;
    return undefined;
  }

  #onChangeFailed(change: MembershipChange, name: string | undefined, error: unknown): void {
    const { log, logger } = this.#options;
    // This node or the next leader retries at the next interval, or after the backoff.
    this.#isChangeInProgress = false;
    const code = error instanceof DcacheError ? error.code : undefined;
    if (code && backoffCodes.has(code)) this.#backoff.begin(log.status());
    // A leader rejects changes until it has applied its log. A removal will succeed after that, so keep its caller
    // waiting.
    const isTransient = code === 'busy' && !this.#backoff.isLong;
    if (change.type === 'remove' && !isTransient) this.#leaveRequests.reject(change.id, error);
    const isTransferring = error instanceof RaftError && error.code === 'busy';
    // If an election or a leadership transfer interrupted the change, the next leader retries it.
    const isInterrupted = code === 'no-leader' || isTransferring || log.leader() !== log.id;
    const level = isTransient || isInterrupted ? 'debug' : 'warn';
    logger[level]({ err: error, change: change.type, name, id: change.id }, 'a membership change failed');
  }

  #onRemoved(id: number): void {
    if (this.#leaveRequests.ids.has(id)) this.#removedAtMs.set(id, this.#options.clock.monotonicMs());
    this.#leaveRequests.resolve(id);
  }

  /**
   * Records when a learner was added, and which members were removed while gossip still reports them alive. Call this
   * for each change that this node has applied, including those from earlier leaders. `index` is the change's log
   * index.
   */
  onChangeApplied({ changes }: ConfChangeV2, index = 0): void {
    for (const { type, nodeId } of changes) {
      if (type === ConfChangeType.addLearner) this.#lastLearnerChangeIndex = index;
      if (type !== ConfChangeType.removeNode) continue;
      const isAlive = this.observeGossip().some(({ raftId, status }) => raftId === nodeId && status === 'alive');
      if (isAlive) this.#removedAtMs.set(nodeId, this.#options.clock.monotonicMs());
    }
  }

  /** Records which members have responded. `intervals` is the number of loop intervals since the last call. */
  #observeMembers(intervals: number): void {
    const { log } = this.#options;
    if (log.leader() !== log.id) {
      // A follower has no replication progress to observe, so it reports no members.
      this.#health.observe([], '', intervals);
      this.#hasPendingChange = false;
      return;
    }
    const { progress, confState } = log.status();
    const gossip = this.observeGossip();
    const members = gossip.map(({ raftId, status }) => `${raftId} ${status}`);
    this.#health.observe(progress, [confState.voters, confState.learners, ...members].join(), intervals);
    if (this.#health.unchangedMs >= stableAfterMs) this.#warnAboutVoterLimits(gossip);
  }

  /** Warns if nodes disagree on `--voters`, because the voters would change with each new leader. */
  #warnAboutVoterLimits(gossip: readonly GossipMember[]): void {
    const { voters, logger, cluster } = this.#options;
    const others = gossip.filter((member) => member.cluster === cluster() && (member.voterLimit ?? voters) !== voters);
    const limits = others.map(({ name, voterLimit }) => `${name} ${voterLimit}`).join(', ');
    if (limits !== '' && limits !== this.#loggedLimits)
      logger.warn(
        { voters },
        `nodes have different values of --voters: ${limits}; using the leader's value, ${voters}; set the same value on all nodes`,
      );
    this.#loggedLimits = limits;
  }

  /** Whether this node, a learner, will become a voter as soon as it has caught up. */
  get isNeededAsVoter(): boolean {
    const { log } = this.#options;
    const gossip = this.observeGossip();
    const leader = gossip.find(({ raftId }) => raftId === log.leader());
    const limit = leader?.voterLimit;
    const self = gossip.find(({ raftId }) => raftId === log.id);
    // If gossip does not know the leader's limit yet, assume that this node is needed.
    if (limit === undefined) return true;
    return self?.mayVote !== false && log.status().confState.voters.length < targetVoterCount(limit);
  }

  /** Returns this node's view of the voters, for readiness and shutdown decisions. */
  observeVoters(): VoterView {
    const { log, ensureConnected } = this.#options;
    const connectToMember = ({ raftId, name }: GossipMember): boolean => ensureConnected(raftId, name);
    const { confState } = log.status();
    return {
      selfId: log.id,
      leader: log.leader(),
      confState,
      gossip: this.observeGossip(),
      ensureConnected: connectToMember,
    };
  }

  /**
   * Connects to the members until this node is added, because the leader adds only authenticated nodes. Dialing from
   * this side also lets the node log why it was rejected.
   */
  #connectUntilAdded(): void {
    const { log } = this.#options;
    const { voters, learners } = log.status().confState;
    if (!voters.includes(log.id) && !learners.includes(log.id)) this.#connectToMembers(this.observeGossip());
  }

  /**
   * Returns this node and the cluster's live nodes that have authenticated and can read all commands in the log. Dials
   * the live nodes that are not connected.
   */
  #connectToMembers(gossip: readonly GossipMember[]): Set<GossipMember> {
    const { log, cluster, ensureConnected, canRead } = this.#options;
    const isAuthenticated = ({ raftId, name, status, cluster: theirs }: GossipMember): boolean =>
      raftId === log.id ||
      (status === 'alive' && theirs === cluster() && ensureConnected(raftId, name) && canRead(raftId));
    return new Set(gossip.filter(isAuthenticated));
  }

  /** Returns the nodes in `authenticated` that have moved and have been reached at their new address. */
  #verifyMoves(authenticated: ReadonlySet<GossipMember>): Set<GossipMember> {
    const { log, directory, ensureConnected } = this.#options;
    const hasMoved = ({ raftId, name, rpcAddr }: GossipMember): boolean => {
      const identity = directory().get(raftId);
      if (identity === undefined || identity.name !== name || identity.rpcAddr === rpcAddr) return false;
      return raftId === log.id || ensureConnected(raftId, name, rpcAddr);
    };
    return new Set([...authenticated].filter(hasMoved));
  }

  /** Collects the state of all members, dialing those that are not connected, and returns the next change to make. */
  #planNextChange(): MembershipChange | undefined {
    const { log, directory, cluster, canRead, hasStopped, clock, removeFailedAfterMs, voters } = this.#options;
    const clusterId = cluster();
    if (clusterId === undefined) return undefined;
    const status = log.status();
    const gossip = this.observeGossip().filter((member) => !this.#checkRecentlyRemoved(member));
    // `MembershipView` defines these sets.
    const active = new Set<number>();
    const silent = new Set<number>();
    const unfit = new Set<number>();
    const caughtUp = new Set<number>();
    const confirmed = new Set<number>();
    for (const { id, isActive, matchIndex, hasRoom } of status.progress) {
      if (hasStopped(id)) continue;
      if (isActive) active.add(id);
      else if (this.#health.isSilent(id)) silent.add(id);
      if (matchIndex >= this.#probeIndex) confirmed.add(id);
      if (this.#health.isUnfit(id)) unfit.add(id);
      // A node that has acknowledged nothing may be unreachable, however short the log is.
      const hasEntries = matchIndex > 0 && matchIndex + maxCaughtUpLagEntries >= status.lastIndex;
      // A sole voter needs more proof before it promotes a learner. See `#lastLearnerChangeIndex`.
      const isStoring =
        status.confState.voters.length > 1 || (matchIndex >= this.#lastLearnerChangeIndex && hasRoom !== false);
      if (isActive && hasEntries && isStoring && (id === log.id || canRead(id))) caughtUp.add(id);
    }
    const authenticated = this.#connectToMembers(gossip);
    for (const node of authenticated)
      if (!directory().get(node.raftId) && this.#options.pollAdmission?.(node) === false) authenticated.delete(node);
    return nextChange({
      selfId: log.id,
      cluster: clusterId,
      confState: status.confState,
      forsaken: status.forsaken,
      hasStopped,
      identityOf: (id) => directory().get(id),
      gossip,
      authenticated,
      relocated: this.#verifyMoves(authenticated),
      caughtUp,
      active,
      silent,
      unfit,
      unchangedMs: this.#health.unchangedMs,
      leaving: new Set([...this.#leaveRequests.ids, ...(this.#isLeaving ? [log.id] : [])]),
      confirmed,
      isDurable: this.#options.isDurable,
      voterLimit: voters,
      nowMs: clock.monotonicMs(),
      missingSinceMs: (id) => this.#trackStatus(id, 'missed'),
      removeFailedAfterMs,
    });
  }

  async #applyChange(change: MembershipChange): Promise<void> {
    const { log } = this.#options;
    const { voters, learners } = log.status().confState;
    assert(change.type !== 'promote' || learners.includes(change.id), 'only a learner can be promoted');
    assert(change.type !== 'add-learner' || !voters.includes(change.id), 'cannot add a member that is already a voter');
    const removesVote = change.type === 'demote' || change.type === 'remove';
    assert(!removesVote || voters.some((id) => id !== change.id), 'cannot demote or remove the last voter');
    if (change.type === 'hand-over') return log.transferLeadership(change.id, 'membership');
    if (change.type === 'promote' || change.type === 'demote' || change.type === 'remove') {
      await log.changeMember({ type: change.type, id: change.id });
      return;
    }
    const writer = new ByteWriter();
    writeIdentity(writer, change.identity);
    await log.changeMember({ type: change.type, id: change.id, context: writer.copy() });
  }

  /**
   * Returns whether a removed node appears alive only because gossip is lagging. Such a node must not be added back.
   * Forgets the removal once that no longer applies.
   */
  #checkRecentlyRemoved({ raftId, status }: GossipMember): boolean {
    const atMs = this.#removedAtMs.get(raftId);
    if (atMs === undefined) return false;
    // Once gossip has reported the departure, forget the removal: if the node is alive later, it has returned.
    if (status === 'alive' && this.#options.clock.monotonicMs() - atMs < leaveGossipDelayMs) return true;
    this.#removedAtMs.delete(raftId);
    return false;
  }

  /** Removes the times of Raft IDs that are neither in gossip nor in the configuration, to limit their number. */
  #forgetUnknownIds(gossip: readonly GossipMember[]): void {
    const memberIds = new Set(gossip.map(({ raftId }) => raftId));
    const { voters, learners } = this.#options.log.status().confState;
    for (const id of [...voters, ...learners]) memberIds.add(id);
    for (const id of this.#statusTimes.keys()) if (!memberIds.has(id)) this.#statusTimes.delete(id);
    for (const id of this.#removedAtMs.keys()) if (!memberIds.has(id)) this.#removedAtMs.delete(id);
  }

  /** Records a member's status, and returns when it began. `missed` means that gossip does not list the member. */
  #trackStatus(id: number, status: PoolMember['status'] | 'missed'): number {
    const record = this.#statusTimes.get(id);
    if (record?.status === status) return record.sinceMs;
    const sinceMs = this.#options.clock.monotonicMs();
    this.#statusTimes.set(id, { status, sinceMs });
    return sinceMs;
  }
}
