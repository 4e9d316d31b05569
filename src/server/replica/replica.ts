import { hostLimits } from '#base';
import { type Command, maxEntryBytes, type Reply, ServingMonitor } from '#protocol/commands';
import { RaftNode, type RaftStatus } from '#raft';
import type { CacheStateMachine } from '#state';
import type { DepartureResult } from '../cluster/membership/departure.ts';
import type { GossipMember } from '../cluster/membership/membership-view.ts';
import type { PeerTime } from '../cluster/peers/handshake.ts';
import type { PeerIdentity } from '../cluster/peers/peer-socket.ts';
import type { Relay } from '../cluster/peers/relay.ts';
import type { TaskLink } from '../cluster/peers/task-link.ts';
import type { TimeProbe } from '../cluster/peers/time-probe.ts';
import { createClockWatch } from '../log/clock-watch.ts';
import { createEvictionUpgrade } from '../log/eviction-upgrade.ts';
import { startExpiry } from '../log/expiry-clock.ts';
import type { LogTime } from '../log/log-time.ts';
import type { RaftReplicatedLog } from '../log/replicated-log.ts';
import { TouchFeed } from '../log/touch-feed.ts';
import type { VoterClocks } from '../log/voter-clocks.ts';
import { trackLeaderLoss } from '../serving/leader-loss.ts';
import { maxOutageMs, trackOutage } from '../serving/outage.ts';
import { LeaseTable } from './lease/lease-table.ts';
import { withMemberNames } from './member-names.ts';
import { createMemberParts, type MemberParts } from './member-parts.ts';
import { MemoryReturn } from './memory-return.ts';
import type { MessageStream } from './messages/message-stream.ts';
import type { NearCaches } from './near/near-caches.ts';
import type { PeriodicTasks } from './periodic-tasks.ts';
import type { Links, ReplicaOptions } from './replica-options.ts';
import { isMember, maxBarrierMs } from './replica-reader.ts';
import { createRequestParts } from './request-parts.ts';
import type { Requests } from './requests.ts';
import type { Router } from './router.ts';
import { withEntrySkipping } from './skipping-machine.ts';
import { createStateParts } from './state-parts.ts';
import type { ChangeFeed } from './watch/change-feed.ts';
import type { WriteParts } from './write-path.ts';

const maxTrailingBytes = 64 * 1_048_576;
/** Interval at which an idle store frees some of the memory of deleted entries, in milliseconds. */
const cleanupIntervalMs = 100;
/** Interval of the tasks passed to `addPeriodicTask` while the node is applying writes, in milliseconds. */
const periodicTaskIntervalMs = 100;

/**
 * This node's replica of the cache: the Raft log, the replicated state, and the components that route requests. The
 * constructor creates the components in dependency order. Call `start` once the node knows its cluster.
 */
export class Replica {
  readonly log: RaftReplicatedLog;
  readonly time: LogTime;
  readonly leaseTable: LeaseTable = new LeaseTable();
  readonly timeProbe: TimeProbe;
  readonly stateMachine: CacheStateMachine;
  readonly changes: ChangeFeed;
  readonly links: Links;
  readonly relay: Relay;
  readonly messages: MessageStream;
  /** The components that manage the members and monitor their health. */
  readonly cluster: MemberParts;
  /** Decides whether this node can serve its clients. */
  readonly serving: ServingMonitor;
  /** Handles backup lookup frames from peers. Set by the backup. */
  onBackupLookup: ((from: number, payload: Uint8Array) => void) | undefined;
  /** Invalidates the caches that clients keep locally. */
  readonly near: NearCaches;
  /** Carries scripts and other leader tasks between nodes. These are unrelated to the periodic tasks below. */
  readonly tasks: TaskLink;
  /** The components that a write passes after the router. */
  readonly writes: WriteParts;
  readonly router: Router;
  readonly requests: Requests;
  readonly #options: ReplicaOptions<Replica>;
  readonly #checkOutage: (() => boolean) | undefined;
  readonly #voterClocks: VoterClocks;
  readonly #periodicTasks: PeriodicTasks;
  /** Functions that stop the periodic tasks. */
  readonly #taskStoppers: (() => void)[] = [];
  #node: RaftNode<readonly Reply[]> | undefined;
  #isStarted = false;
  /** Whether `replaceState` has loaded any state. */
  #hasRestoredState = false;
  #isLoadingState = false;

  constructor(options: ReplicaOptions<Replica>) {
    this.#options = options;
    const nameOf = (id: number): string | undefined => this.nameOf(id);
    const state = createStateParts(options, {
      nameOf,
      isStarted: () => this.#isStarted,
      onStamp: (stampMs) => this.#onStamp(stampMs),
    });
    this.log = state.log;
    this.#voterClocks = state.voterClocks;
    this.time = state.time;
    this.#periodicTasks = state.periodicTasks;
    this.stateMachine = state.stateMachine;
    this.changes = state.changes;
    this.links = options.connect(this);

    this.cluster = createMemberParts(options, state, this.links, {
      nameOf,
      status: () => this.status(),
      memberNames: () => (this.status() ? this.requests.knownServers().map(({ id }) => id) : []),
      volume: () => this.writes.volume,
      appendProbe: () => this.writes.writeBatcher.appendTime(),
    });

    const isUp = (): boolean => this.serving.state !== 'fenced' && this.ensureLeaderConnected();
    if (options.isEmbedded)
      this.#checkOutage = trackOutage({ leader: () => this.log.leader(), isUp }, options.settings, options.clock);
    this.serving = new ServingMonitor({
      clock: options.clock,
      phase: 'starting',
      isCaughtUp: options.isCaughtUp,
      hasLeader: () => this.hasLeader,
      whyNoLeader: () => options.localNode.noClusterAdvice,
      whyStuck: () => this.cluster.health.node.checkStuck(),
      pollLocalOutage: (ticks, retract) => this.cluster.localOutage.poll(ticks, retract),
      checkTransient: this.#checkOutage,
    });
    if (this.#checkOutage) this.serving.listen(this.#checkOutage);
    const parts = createRequestParts(options, state, this.links, {
      nameOf,
      serving: this.serving,
      hasHungDisk: () => this.cluster.health.node.hasHungDisk,
      leaseTable: this.leaseTable,
    });
    this.timeProbe = parts.timeProbe;
    this.messages = parts.messages;
    this.relay = parts.relay;
    this.near = parts.near;
    this.tasks = parts.tasks;
    this.writes = parts;
    this.router = parts.router;
    this.requests = parts.requests;
  }

  /**
   * Starts the Raft node and then the periodic tasks. Requests are rejected until `beforeOpen` has resolved.
   *
   * If `shouldBootstrap` is set, this creates a cluster. No member is added until `configure` has written the first
   * entries, because a member that runs an older version would prevent those entries from being appended.
   */
  async start(
    shouldBootstrap: boolean,
    configure?: () => Promise<void>,
    beforeOpen?: () => Promise<void>,
  ): Promise<void> {
    const { log, near, cluster } = this;
    const node = this.#createRaftNode(shouldBootstrap);
    this.#node = node;
    log.attach(node);
    node.on('fatal', this.#options.onFatal);
    node.on(
      'leader-change',
      trackLeaderLoss({
        abandonedWrites: this.writes.abandonedWrites,
        status: () => log.status(),
        hasUnansweredRequests: () => this.writes.forwarder.inFlight > 0 || this.tasks.hasSentRecently,
        hasWitness: this.#options.settings.backup !== undefined,
        links: this.links,
        clock: this.#options.clock,
      }),
    );
    node.on('leader-change', ({ leader, term }) => this.#onLeaderChange(leader, term));
    node.on('membership-change', ({ change, index }) => cluster.membership.onChangeApplied(change, index));
    node.on('membership-change', () => this.messages.membersChanged());
    node.on('membership-change', () => cluster.lostNodes.onMembersChange());
    node.on('membership-change', () => this.#options.onMembersChange?.());
    node.on('membership-change', () => cluster.health.onMembersChange());
    node.on('membership-change', () => this.#watchForPauses());
    await node.start();
    this.#isStarted = true;
    // A single voter becomes leader without an election timeout, so near caches may still hold leases that it granted
    // before the restart.
    if (!shouldBootstrap && log.status().confState.voters.length === 1) near.delayWrites(node.leaseMs);
    this.#startTasks();
    if (beforeOpen) await beforeOpen();
    if (this.serving.phase === 'closed') return;
    this.serving.open();
    if (shouldBootstrap && configure) await configure();
    cluster.membership.start();
  }

  /**
   * Lets a bootstrapping node load the state machine before `start`. `fill` returns whether it loaded any state.
   * Watchers receive no events for the individual keys.
   */
  async replaceState(fill: () => Promise<boolean>): Promise<boolean> {
    const { stateMachine, changes } = this;
    stateMachine.onChange = undefined;
    this.#isLoadingState = true;
    this.#hasRestoredState = await fill();
    this.#isLoadingState = false;
    this.time.observe(stateMachine.stampMs);
    stateMachine.onChange = changes.record;
    const { appliedIndex: index, revision } = stateMachine;
    if (this.#hasRestoredState) changes.record({ index, place: 0, kind: 'replaced', key: new Uint8Array(), revision });
    return this.#hasRestoredState;
  }

  /**
   * Adds a task that runs ten times a second during writes, and once a second when idle. Does nothing before `start`,
   * or after the tasks have been stopped.
   */
  addPeriodicTask(task: () => void): void {
    const areTasksRunning = this.#taskStoppers.length > 0;
    if (areTasksRunning) this.#taskStoppers.push(this.#periodicTasks.every(periodicTaskIntervalMs, task));
  }

  /** Stops the periodic tasks and membership reconciliation. Requests are still served. */
  stopTasks(): void {
    this.cluster.membership.stop();
    for (const stop of this.#taskStoppers.splice(0)) stop();
  }

  /** Leaves the cluster permanently. A leader first replaces the departing voters. Never rejects. */
  async leave(): Promise<DepartureResult> {
    this.cluster.membership.markLeaving();
    for (const stop of this.#taskStoppers.splice(0)) stop();
    const result = await this.cluster.departure.leave();
    await this.messages.waitForSuccessor();
    this.cluster.membership.stop();
    // A durable node sends no leave notice, because it can be restarted with its log.
    if (this.#options.settings.inMemory)
      this.cluster.leaveNotices.retireAndAnnounce(this.cluster.recovery.hasRecovered);
    return result;
  }

  /** Stops the Raft node, and closes its log and connections. Returns undefined if the replica has not started. */
  stop(): Promise<void> | undefined {
    this.messages.stop();
    this.cluster.health.stop();
    this.writes.abandonedWrites.stop();
    // Raft does not report the connections that it closes itself, so requests to the leader would keep waiting.
    this.writes.forwarder.linkDown(this.log.leader());
    this.tasks.onLeaderChange();
    return this.#node?.stop();
  }

  /** Returns the Raft status, or undefined if the replica has not started. */
  status(): RaftStatus | undefined {
    return this.#isStarted ? this.log.status() : undefined;
  }

  get hasLeader(): boolean {
    return this.log.leader() !== 0;
  }

  /**
   * Dials the leader if necessary, and returns whether it is connected. Unlike `hasLeader`, this is false as soon as
   * the connection closes. Raft takes seconds to detect the loss.
   */
  ensureLeaderConnected(): boolean {
    if (!this.hasLeader || this.log.isLeader) return this.hasLeader;
    const name = this.nameOf(this.log.leader());
    return name === undefined || this.links.ensureConnected(this.log.leader(), name);
  }

  /** Whether this node is in the Raft configuration. */
  get isMember(): boolean {
    return this.#isStarted && isMember(this.log.status());
  }

  /** The name of the node with this Raft ID. If the log does not contain it yet, the name comes from gossip. */
  nameOf(id: number): string | undefined {
    const { localNode, settings } = this.#options;
    if (id === localNode.openLog.raftId) return settings.id;
    return this.stateMachine.directory.get(id)?.name ?? this.gossipOf(id)?.name;
  }

  // Callbacks for peer connections.

  /** The identity that this node sends when a connection opens. */
  identity(): PeerIdentity {
    const { raftId, cluster } = this.#options.localNode.openLog;
    const time = { wallMs: this.#voterClocks.wallMs(), logMs: this.time.knownMs() };
    return { id: raftId, name: this.#options.settings.id, cluster, level: this.stateMachine.level, time };
  }

  /** Called when a peer connection opens. `peerTime` contains the peer's clock readings. */
  linkUp(id: number, peerTime: PeerTime | undefined): void {
    this.cluster.lostNodes.onConnect(id);
    if (peerTime) {
      this.#voterClocks.observePeer(id, peerTime.wallMs);
      this.time.observePeer(peerTime.logMs);
    }
    this.relay.linkUp(id);
    this.messages.membersChanged(id);
    this.cluster.leaveNotices.linkUp(id);
    this.#checkOutage?.();
    this.#options.onLinkChange?.(id, /* isOpen */ true);
    this.cluster.health.onConnect(id);
    this.cluster.membership.poll();
  }

  /** Called when a peer connection closes. */
  linkDown(id: number): void {
    this.writes.forwarder.linkDown(id);
    this.cluster.lostNodes.onDisconnect(id);
    this.tasks.linkDown(id);
    this.messages.linkDown(id);
    this.#checkOutage?.();
    this.#options.onLinkChange?.(id, /* isOpen */ false);
    this.cluster.health.onDisconnect(id);
    this.relay.links.onChange(id, /* isOpen */ false);
  }

  /** The gossip member with this Raft ID. If the log knows the ID, the member must have the same name there. */
  gossipOf(id: number): GossipMember | undefined {
    const recordedName = this.stateMachine.directory.get(id)?.name;
    return this.cluster.membership
      .observeGossip()
      .find((member) => member.raftId === id && (recordedName === undefined || member.name === recordedName));
  }

  #createRaftNode(shouldBootstrap: boolean): RaftNode<readonly Reply[]> {
    const { settings, localNode, raft, clock, logger } = this.#options;
    const { stateMachine } = this;
    stateMachine.hasReaders = () => this.log.hasPassedBarrier || this.router.reader.hasReadLocally;
    const keepsState = this.#hasRestoredState || stateMachine.revision > 0;
    return new RaftNode<readonly Reply[]>({
      id: localNode.openLog.raftId,
      storage: localNode.openLog.storage,
      transport: this.links,
      stateMachine: withEntrySkipping(stateMachine, settings.skipEntry ?? [], logger),
      ...(shouldBootstrap && { bootstrap: { context: localNode.identity(), keepsState } }),
      hasWitness: settings.backup !== undefined,
      acceptsTerm: (term) => this.cluster.recovery.checkTerm(term),
      leaseReader: this.leaseTable,
      maxProposalBytes: maxEntryBytes(settings.maxValueBytes),
      snapshotLogBytes: hostLimits().snapshotLogBytes,
      maxUnappliedBytes: hostLimits().queues.unappliedBytes,
      catchUpBytes: hostLimits().queues.catchUpBytes,
      readTimeoutMs: Math.min(maxBarrierMs, settings.requestTimeoutMs),
      // An entry that is in the log may still commit, so a late success is better than an unknown outcome.
      proposalTimeoutMs: Math.max(maxBarrierMs, 2 * settings.requestTimeoutMs),
      trailingEntries: settings.trailingEntries,
      trailingBytes: trailingBytesOf(stateMachine.store.stats().maxBytes, settings.inMemory),
      clock,
      logger: withMemberNames(logger, (id) => this.nameOf(id)),
      outcomeTimeoutMs: this.#options.isEmbedded ? maxOutageMs(settings) : settings.requestTimeoutMs,
      ...raft,
    });
  }

  /** Starts monitoring, key expiry and the other background tasks. */
  #startTasks(): void {
    const { log, stateMachine } = this;
    this.cluster.quorum.start();
    this.cluster.health.start();
    this.#watchForPauses();
    this.cluster.nearbyLog.start();
    const stopExpiry = startExpiry(log, this.writes.writeBatcher, stateMachine, this.time, this.#periodicTasks);
    const touchFeed = new TouchFeed(
      stateMachine,
      (command) => this.router.write(command),
      this.#periodicTasks,
      () => log.isLeader,
    );
    const memoryReturn = new MemoryReturn();
    const stopCleanup = this.#periodicTasks.every(cleanupIntervalMs, () => {
      const hasMore = stateMachine.tidy();
      const { storage } = this.#options.localNode.openLog;
      const logBytes = storage.isDurable ? 0 : storage.sizeBytes;
      const hasSizeChanged = memoryReturn.poll(stateMachine.store.stats().allocatedBytes, logBytes);
      if (hasSizeChanged || hasMore) this.#periodicTasks.wake();
    });
    this.#taskStoppers.push(
      () => this.cluster.quorum.stop(),
      () => this.cluster.nearbyLog.stop(),
      stopExpiry,
      () => touchFeed.stop(),
      stopCleanup,
    );
    const append = (command: Command): Promise<Reply> => this.writes.writeBatcher.append(command);
    this.addPeriodicTask(createEvictionUpgrade({ stateMachine, isLeader: () => log.isLeader, append }));
    this.addPeriodicTask(createClockWatch(this.time, this.#options.clock, this.#options.logger));
  }

  /** A single node drops no writes, so it saves the timer that detects pauses. */
  #watchForPauses(): void {
    if (this.log.otherMemberIds().length > 0 && !this.#options.isEmbedded) this.writes.abandonedWrites.start();
    else this.writes.abandonedWrites.stop();
  }

  /** Advances log time to a timestamp that the state machine has applied. */
  #onStamp(stampMs: number): void {
    // Ignore timestamps during a restore. Log time never decreases, but bootstrapping may rewind the backup's time.
    if (this.#isLoadingState) return;
    this.time.observe(stampMs);
    this.timeProbe.check(stampMs);
    this.#periodicTasks.wake();
  }

  #onLeaderChange(leader: number | undefined, term: number): void {
    const { logger } = this.#options;
    // A new node learns the ID of the leader before its log contains the name.
    const name = leader === undefined ? undefined : this.nameOf(leader);
    const message = leader === undefined ? 'there is no leader' : `${name ?? leader} became leader`;
    logger.info({ leader: name, raftId: leader, term }, message);
    if (leader !== undefined) this.writes.forwarder.setLeader(leader);
    if (!this.log.isLeader) this.near.closeAll();
    this.writes.writeBatcher.onLeaderChange();
    this.tasks.onLeaderChange();
    this.messages.onLeaderChange();
    if (leader !== undefined) this.cluster.recovery.onLeaderElected(leader, term);
    this.cluster.health.onMembersChange();
    this.cluster.membership.poll();
    this.serving.update();
  }
}

/**
 * Returns how many bytes of applied entries the log retains for lagging followers. An in-memory log must fit the node's
 * memory budget. Its limit grows with the cache size, because a follower needs the entries that are written while it is
 * receiving a snapshot.
 */
function trailingBytesOf(maxBytes: number, inMemory: boolean): number {
  if (!inMemory) return maxTrailingBytes;
  return Math.min(maxTrailingBytes, Math.max(hostLimits().tables.trailingLogBytes, Math.floor(maxBytes / 8)));
}
