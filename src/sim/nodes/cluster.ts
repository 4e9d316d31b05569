import type { NodeId, RaftErrorCode, RaftStatus } from '#raft';
import type { Change } from '#server/simulation';
import type { Store } from '#store';
import { Connections } from '../platform/connections.ts';
import { Pool } from '../platform/pool.ts';
import { VirtualProcess } from '../platform/process.ts';
import type { SimulatedNode } from '../platform/simulated-node.ts';
import type { NodeView } from '../recording.ts';
import type { Scheduler } from '../scheduler.ts';
import type { TraceLog } from '../trace.ts';
import { Violation } from '../violation.ts';
import { checkStored } from './ahead-of-disk.ts';
import { startBareAgent } from './bare-agent.ts';
import { ChangeLog } from './change-log.ts';
import { voterLimit, zoneOf } from './layout.ts';
import type { LeaseReaders } from './lease-readers.ts';
import { Member } from './member.ts';
import { MembersCheck } from './members-check.ts';
import type { DriverMutation } from './mutation.ts';
import { Renewals } from './renewals.ts';

export interface DriverSettings {
  /** Desired number of nodes. */
  readonly size: number;
  readonly isDurable: boolean;
  /** Whether the eviction policy is `none`. */
  readonly neverEvicts?: boolean;
  /** Whether there are lease reads. The clocks then differ only as much as leases allow. */
  readonly usesLease: boolean;
  /** The node whose wall clock is wrong by an hour. 0 for none. */
  readonly wrongClock: NodeId;
  /** Whether all clocks show the real time. */
  readonly hasRightClocks?: boolean;
  /** Size of the changes that a node keeps for watches. */
  readonly watchBytes: number;
  readonly mutation: DriverMutation | undefined;
  /** Maximum number of pending proposals and of pending reads on a node. Default: the limits of the node. */
  readonly maxPending?: number;
  /** Whether transfers between accounts are Lua scripts. */
  readonly usesScripts?: boolean;
  /** Whether the nodes stop when they meet an older cluster. */
  readonly isEmbedded?: boolean;
  /** Whether keyspace notifications are on. */
  readonly notifies?: boolean;
  /** Whether reads without a level, such as those of Redis commands, have the level `lease`. */
  readonly readsAtLease?: boolean;
  /** Whether a node in memory that has ended is started again under its name. */
  readonly reusesNames?: boolean;
  /** Default: a few seconds, so that removals happen in every run. */
  readonly removeFailedAfterMs?: number;
  /** The longest pauses of processes on an overloaded machine. Each overload selects one. */
  readonly overloadPausesMs?: readonly number[] | undefined;
}

/** All members of a run, and the checks that concern them together. */
export class DriverCluster {
  readonly scheduler: Scheduler;
  readonly settings: DriverSettings;
  readonly connections: Connections;
  readonly members: Map<NodeId, Member> = new Map();
  readonly gossip: Pool;
  /** Nodes that cannot return: stopped nodes without a disk, and those with a damaged log. */
  readonly dead: Set<NodeId> = new Set();
  readonly log: ChangeLog;
  readonly renewals: Renewals;
  /** Number of events by name. */
  readonly counts: Map<string, number> = new Map();
  /** Number of refused proposals by error code. */
  readonly told: Partial<Record<RaftErrorCode, number>> = {};
  /** Current maximum duration of a sync. */
  maxSyncMs = 1;
  /** Clients do not write before this time. */
  quietUntilMs = 0;
  /** Whether this cluster is about to meet an older one. */
  mayBeSuperseded = false;
  readonly #membersCheck: MembersCheck;
  /** Called when a node starts to serve clients. */
  onStarted: (node: SimulatedNode) => void = () => {};
  /** Called when a node becomes leader. */
  onElected: () => void = () => {};
  /** Called when the cluster begins again, with the store of the first node that does so. */
  onRenewed: (store: Store) => void = () => {};
  /** Called for each change that a node applies. It may throw a `Violation`. */
  /** Undefined in runs whose clocks are too bad for leases. */
  leaseReaders: LeaseReaders | undefined;
  onChange: (change: Change) => void = () => {};
  readonly #trace: TraceLog;
  /** Hash of the state at each index. */
  readonly #states = new Map<number, string>();
  #violation: Violation | undefined;
  readonly #service: string;
  #stranger: VirtualProcess | undefined;
  #lastId: number;
  #lastTerm = 0;

  /** With `neighbour`, it is a second cluster in the same network. */
  constructor(scheduler: Scheduler, settings: DriverSettings, trace: TraceLog, neighbour?: DriverCluster) {
    this.scheduler = scheduler;
    this.settings = settings;
    this.#trace = trace;
    this.log = new ChangeLog(() => scheduler.nowMs);
    this.connections = new Connections(scheduler, (text) => this.note(text));
    this.gossip = neighbour?.gossip ?? new Pool(scheduler, { detectionMs: 1_500 });
    this.#service = neighbour ? 'second' : 'first';
    this.#lastId = neighbour ? 500 : 0;
    this.#membersCheck = new MembersCheck(this.members, this.connections);
    const hasStopped = ({ id, node }: Member): boolean => node?.replica.cluster.leaveNotices.byRaftId.has(id) ?? true;
    this.renewals = new Renewals(this.members, hasStopped);
  }

  /** The first violation. */
  get violation(): Violation | undefined {
    return this.#violation;
  }

  note(text: string): void {
    this.#trace.add(this.scheduler.nowMs, text);
  }

  count(what: string): void {
    this.counts.set(what, (this.counts.get(what) ?? 0) + 1);
  }

  fail(violation: Violation): void {
    this.#violation ??= violation;
  }

  /** Observes a promise that may only reject with a `Violation`. */
  watch(promise: Promise<unknown>): void {
    promise.catch((error: unknown) => this.#thrown(error));
  }

  #check(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.#thrown(error);
    }
  }

  #thrown(error: unknown): void {
    const isFound = error instanceof Violation;
    this.fail(isFound ? error : new Violation('exception', String((error as Error).stack ?? error)));
  }

  /** Creates a node with a new id and an empty disk, without starting it. */
  add(): Member {
    this.#stranger?.end();
    const { scheduler, connections, settings } = this;
    const member = new Member(++this.#lastId, this.freeName() ?? `node${this.#lastId}`, {
      scheduler,
      connections,
      isDurable: settings.isDurable,
      removeFailedAfterMs: settings.removeFailedAfterMs,
      neverEvicts: settings.neverEvicts,
      notifies: settings.notifies,
      readsAtLease: settings.readsAtLease,
      mutation: settings.mutation,
      // The lease of the driver allows clock speeds to differ by a fifth.
      clockRate: () => {
        if (settings.hasRightClocks) return 1;
        return settings.usesLease ? scheduler.between(0.92, 1.08) : scheduler.between(0.6, 1.6);
      },
      wallErrorMs: () => (settings.hasRightClocks ? 0 : scheduler.between(-1000, 1000)),
      syncMs: () => scheduler.between(0.1, this.maxSyncMs),
      limits:
        settings.maxPending === undefined
          ? {}
          : { maxPendingProposals: settings.maxPending, maxPendingReads: settings.maxPending },
      watchBytes: settings.watchBytes,
      cacheChanged: (id, change) => this.#check(() => this.#changed(id, change)),
      pool: this.gossip,
      service: this.#service,
      isEmbedded: settings.isEmbedded ?? false,
      superseded: (younger) => this.watch(this.#superseded(younger)),
      clocksOf: (id) => this.members.get(id)?.node?.replica.identity().time,
      note: (text) => this.note(text),
      started: (node) => this.onStarted(node),
      counted: (what) => this.count(what),
      replied: (status) => this.#check(() => checkStored(status, this.members.values())),
      told: (code) => {
        this.told[code] = (this.told[code] ?? 0) + 1;
      },
      // At most one wall clock is wrong. With three nodes, one may be down, and then the lower of the two other clocks
      // counts.
      wallAheadMs: (id) => (id === settings.wrongClock ? 3_600_000 : 0),
      changed: (at, entry, confState) => {
        const before = this.#membersCheck.count;
        this.#check(() => this.#membersCheck.changed(at, entry, confState));
        if (this.#membersCheck.count === before) return;
        this.count('membership change');
        this.note(`members at ${entry.index}: voters ${confState.voters}, learners ${confState.learners}`);
      },
      elected: (id) => this.#elected(id),
      applied: (id, index, stateHash) => this.#applied(id, index, stateHash),
      ended: (ended) => scheduler.after(scheduler.between(1, 200), () => this.restart(ended)),
      lost: (empty) => {
        this.count('lost state');
        this.#giveUp(empty);
      },
      damaged: (broken) => {
        this.count('damage found');
        this.#giveUp(broken);
      },
      fail: (violation) => this.fail(violation),
    });
    this.members.set(member.id, member);
    return member;
  }

  /** The name of a node that has ended, and was not started again. */
  freeName(): string | undefined {
    if (!this.settings.reusesNames) return undefined;
    const last = new Map([...this.members.values()].map((member) => [member.name, member]));
    return [...last.values()].find(({ id, isUp }) => this.dead.has(id) && !isUp)?.name;
  }

  #changed(id: NodeId, change: Change): void {
    this.log.take(id, change);
    this.onChange(change);
    this.leaseReaders?.changed(id, change);
    if (change.kind !== 'replaced' || !this.renewals.replaced(id, change.revision)) return;
    this.count('renewal');
    const { store, keyCount } = this.members.get(id)!.node!.replica.stateMachine;
    this.note(`node ${id} begins again with ${keyCount} keys`);
    if (keyCount > 0) this.count('renewal with keys');
    this.log.renewed(change.revision, (key) => store.peekMeta(Buffer.from(key, 'latin1'))?.revision);
    this.onRenewed(store);
  }

  /** Adds a node of another cluster to the gossip pool, for this time. */
  admitStranger(durationMs: number): void {
    // A new node adopts the only cluster that it sees, which is the stranger's while all members are slandered.
    if (this.staying().some(({ isUp, node }) => isUp && node?.replica.identity().cluster === undefined)) return;
    const process = new VirtualProcess(this.scheduler, 1, 0);
    const agent = startBareAgent({ pool: this.gossip, process, name: 'stranger' }, 1_000, 'another');
    void agent.join(
      this.staying().flatMap(({ node }) => (node?.replica.hasLeader ? node.member.localNode.serf.address : [])),
    );
    this.#stranger?.end();
    this.#stranger = process;
    this.scheduler.after(durationMs, () => process.end());
  }

  async #superseded(member: Member): Promise<void> {
    if (!this.mayBeSuperseded) throw new Violation('two-clusters', `node ${member.id} of the older cluster stops`);
    member.isLeaving = true;
    await member.node?.supervisor.stop();
    this.#giveUp(member);
  }

  /** Marks a node that cannot return. */
  #giveUp(member: Member): void {
    this.dead.add(member.id);
    member.kill();
  }

  /** Restarts a node if it can return and is down. */
  restart(member: Member): void {
    if (member.isUp || member.hasLeft || this.dead.has(member.id)) return;
    // A node that finds only another cluster after its start takes its directory for the wrong one, and stops.
    this.#stranger?.end();
    member.start(false);
  }

  /** The running leader with the highest term, and its status. */
  leader(): { readonly member: Member; readonly status: RaftStatus } | undefined {
    let best: { member: Member; status: RaftStatus } | undefined;
    for (const member of this.members.values()) {
      if (member.node === undefined || member.process?.isPaused) continue;
      const status = member.node.replica.log.status();
      if (status.role === 'leader' && (best === undefined || status.term > best.status.term)) best = { member, status };
    }
    return best;
  }

  /**
   * Delays commits for `ms`, and returns the leader if there is one. Hanging disks let the barrier of a read overtake a write.
   * Without disks, the messages to the leader are late.
   */
  slowCommits(ms: number): Member | undefined {
    const leader = this.leader()?.member;
    if (leader === undefined) return undefined;
    if (this.settings.isDurable) {
      for (const member of this.members.values()) member.hangDisk(ms);
    } else {
      this.connections.lag(leader.id, ms);
      this.scheduler.after(ms, () => this.connections.lag(leader.id, 0));
    }
    return leader;
  }

  /** Nodes that should be members: all except those that have left or cannot return. */
  staying(): readonly Member[] {
    return [...this.members.values()].filter(({ id, hasLeft }) => !hasLeft && !this.dead.has(id));
  }

  /**
   * Whether all nodes that should be members are running members with the complete log, enough of them vote, and there
   * are no others.
   */
  isWhole(): boolean {
    const found = this.leader();
    if (found === undefined) return false;
    const { voters, learners } = found.status.confState;
    const staying = this.staying();
    if (voters.length !== Math.min(voterLimit, staying.length)) return false;
    if (voters.length + learners.length !== staying.length) return false;
    return staying.every(({ id, node }) => {
      const status = node?.replica.log.status();
      return (
        status !== undefined &&
        (voters.includes(id) || learners.includes(id)) &&
        status.appliedIndex === status.lastIndex &&
        status.appliedIndex === found.status.lastIndex &&
        status.confState.voters.join() === voters.join()
      );
    });
  }

  /** Whether the voters are spread over the zones as evenly as possible. */
  isSpread(): boolean {
    const confState = this.leader()?.status.confState;
    if (confState === undefined) return false;
    const inZone = (ids: readonly NodeId[], zone: string): number => ids.filter((id) => zoneOf(id) === zone).length;
    const max = Math.max(...[...'abc'].map((zone) => inZone(confState.voters, zone)));
    // A zone without learners cannot have more voters.
    return [...'abc'].every(
      (zone) => inZone(confState.learners, zone) === 0 || inZone(confState.voters, zone) + 1 >= max,
    );
  }

  /** The current state of all nodes, for a recording. */
  *views(): Iterable<readonly [NodeId, NodeView]> {
    for (const { id, node, process, hasLeft } of this.members.values()) {
      if (hasLeft || this.dead.has(id)) continue;
      const status = node?.replica.log.status();
      const { term = 0, firstIndex = 0, lastIndex = 0, commitIndex = 0 } = status ?? {};
      const role = status === undefined ? 'down' : process?.isPaused ? 'paused' : status.role;
      yield [id, { role, term, firstIndex, lastIndex, commitIndex }];
    }
  }

  /** Describes the state of all nodes for an error message. */
  describe(): string {
    const nodes = this.staying().map(({ id, node }) => {
      const status = node?.replica.log.status();
      if (status === undefined) return `${id} down`;
      const { term, role, leader, commitIndex, appliedIndex, lastIndex, confState } = status;
      const { voters, learners } = confState;
      return `${id} t${term} ${role} leader ${leader} commit ${commitIndex} applied ${appliedIndex} last ${lastIndex} voters ${voters} learners ${learners}`;
    });
    return nodes.join('; ');
  }

  #elected(leader: NodeId): void {
    const { term, forsaken, appliedIndex } = this.members.get(leader)!.node!.replica.log.status();
    if (forsaken.size > 0) this.#recovered(leader, forsaken, appliedIndex);
    if (term > this.#lastTerm) this.count('election');
    this.#lastTerm = Math.max(this.#lastTerm, term);
    if (this.settings.mutation === 'lease-with-wild-clocks')
      for (const { id, process, node } of this.members.values())
        process?.setRate(id === leader || node?.replica.log.status().role === 'leader' ? 0.1 : 3);
    if (this.settings.usesLease) this.#checkLeases(leader);
    this.onElected();
  }

  /** A leader was elected without a majority. The log after `appliedIndex` may be written anew. */
  #recovered(leader: NodeId, forsaken: ReadonlySet<NodeId>, appliedIndex: number): void {
    this.count('recovery');
    this.leaseReaders?.forget();
    this.#check(() => this.renewals.elected(leader, forsaken));
    for (const index of this.#states.keys()) if (index > appliedIndex) this.#states.delete(index);
    this.#membersCheck.rewind(appliedIndex);
    this.log.fork(this.members.get(leader)!.node!.replica.stateMachine.appliedIndex);
  }

  /** While a node has a lease or has lent one, there must be no other leader with a later term. */
  #checkLeases(elected: NodeId): void {
    const term = this.members.get(elected)?.node?.replica.log.status().term ?? 0;
    for (const member of this.members.values()) {
      const { id, node } = member;
      const raft = node?.replica.log.node;
      const hasLease = raft !== undefined && raft.status().term < term && raft.isLeaseValid();
      if (!hasLease && (id === elected || !member.hasLentBefore(term))) continue;
      const what = `node ${elected} was elected in term ${term} while node ${id} had a valid lease`;
      this.fail(new Violation('lease', what));
    }
  }

  #applied(id: NodeId, index: number, hash: string): void {
    const known = this.#states.get(index);
    if (known === undefined) this.#states.set(index, hash);
    else if (known !== hash)
      this.fail(new Violation('state-machine-safety', `node ${id} has another state at index ${index}`));
  }
}
