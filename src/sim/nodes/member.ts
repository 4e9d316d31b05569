import { type Clock, SeededRandom } from '#base';
import { ReadLevel } from '#protocol';
import {
  type ConfState,
  DiskStorage,
  type LogStorage,
  MemoryStorage,
  type NodeId,
  RaftError,
  type RaftErrorCode,
  type RaftNodeOptions,
  type RaftStatus,
  type Transport,
} from '#raft';
import { SimulatedDisk } from '#raft/testing';
import { type Change, LocalLog, type PeerTime, SupersededError } from '#server/simulation';
import type { Connections } from '../platform/connections.ts';
import type { Pool } from '../platform/pool.ts';
import { VirtualProcess } from '../platform/process.ts';
import { SimulatedNode } from '../platform/simulated-node.ts';
import { slowFileSystem } from '../platform/slow-disk.ts';
import type { Scheduler } from '../scheduler.ts';
import { Violation } from '../violation.ts';
import { AheadOfDisk } from './ahead-of-disk.ts';
import { clusterId, hostOf, voterLimit, zoneOf } from './layout.ts';
import { observedMachine } from './machine.ts';
import { type DriverMutation, publishAgain } from './mutation.ts';
import { Promises } from './promises.ts';

const tickMs = 50;
const electionTicks = 10;
const directory = 'log';

/** The functions of the run that a member needs. */
export interface MemberWorld {
  readonly scheduler: Scheduler;
  readonly connections: Connections;
  readonly isDurable: boolean;
  readonly removeFailedAfterMs: number | undefined;
  readonly neverEvicts: boolean | undefined;
  readonly notifies: boolean | undefined;
  readonly readsAtLease: boolean | undefined;
  readonly mutation: DriverMutation | undefined;
  /** The clock speed for a new process. */
  clockRate(): number;
  syncMs(): number;
  /** Limits of the node for pending requests. Default: its own. */
  readonly limits: Pick<RaftNodeOptions<unknown>, 'maxPendingProposals' | 'maxPendingReads'>;
  readonly watchBytes: number;
  /** Called for each applied change of the cache. */
  cacheChanged(id: NodeId, change: Change): void;
  readonly pool: Pool;
  /** As in `AgentOptions`. */
  readonly service: string;
  readonly isEmbedded: boolean;
  /** Called when a node has met an older cluster. */
  superseded(member: Member): void;
  clocksOf(id: NodeId): PeerTime | undefined;
  note(text: string): void;
  /** Called when a node starts to serve clients. */
  started(node: SimulatedNode): void;
  /** Called for each event that is counted. */
  counted(what: string): void;
  /** Called when a proposal has succeeded on a node with this status. */
  replied(status: RaftStatus): void;
  /** Called when Raft has refused a proposal with this code. */
  told(code: RaftErrorCode): void;
  /** The error of the wall clock for a new process. */
  wallErrorMs(): number;
  /** How far the wall clock of a machine is permanently ahead. */
  wallAheadMs(id: NodeId): number;
  /**
   * Called when node `at` has applied a membership change. `term` is that of the entry at `index`, if the log still
   * contains it.
   */
  changed(at: NodeId, entry: { readonly index: number; readonly term: number | undefined }, members: ConfState): void;
  /** Called when a node becomes leader. */
  elected(id: NodeId): void;
  /** Called when a machine has applied an entry or restored a snapshot. */
  applied(id: NodeId, index: number, stateHash: string): void;
  /** Called when the process has ended because its disk failed, as required. */
  ended(member: Member): void;
  /** Called when a node without a disk has lost its state and cannot get another. */
  lost(member: Member): void;
  /** Called when a node has found a damaged file in its log. It must be replaced. */
  damaged(member: Member): void;
  /** Called for an error that no fault of this run explains. */
  fail(violation: Violation): void;
}

/** A node of the cluster: its disk, and the process that may run on it. */
export class Member {
  readonly id: NodeId;
  /** A node in memory that restarts has a new id and the same name. */
  readonly name: string;
  readonly ahead: AheadOfDisk;
  readonly #world: MemberWorld;
  readonly #disk: SimulatedDisk;
  readonly #promises: Promises;
  #process: VirtualProcess | undefined;
  #node: SimulatedNode | undefined;
  /** Number of syncs that will fail. */
  #failures = 0;
  /** No sync completes before this time. */
  #hangsUntilMs = 0;
  /** When the free space of the disk was last limited. Infinite while it is limited. */
  #fullUntilMs = 0;
  /** The log file with a flipped bit. */
  #damagedFile: string | undefined;
  #hasLeft = false;
  #startedMs = 0;
  /** The last part of its lease that it has lent to near caches. */
  #lent: { readonly process: VirtualProcess; readonly term: number; readonly untilMs: number } | undefined;
  /** Whether it was asked to leave and is still running. */
  isLeaving = false;
  /** How far the wall clock of its machine is ahead. */
  readonly #wallAheadMs: number;

  constructor(id: NodeId, name: string, world: MemberWorld) {
    this.id = id;
    this.name = name;
    this.#world = world;
    this.ahead = new AheadOfDisk(world);
    this.#wallAheadMs = world.wallAheadMs(id);
    this.#promises = new Promises(id, electionTicks * tickMs);
    this.#disk = new SimulatedDisk({ random: new SeededRandom(world.scheduler.below(2 ** 31)) });
  }

  /** Undefined while no process runs or it is still starting. */
  get node(): SimulatedNode | undefined {
    return this.#node;
  }

  get process(): VirtualProcess | undefined {
    return this.#process;
  }

  get isUp(): boolean {
    return this.#process !== undefined;
  }

  /** Whether it was asked to leave. It cannot return then. */
  get hasLeft(): boolean {
    return this.#hasLeft;
  }

  /** The time since the last start has finished. A hung disk can delay that long after the start of the process. */
  get uptimeMs(): number {
    return this.#world.scheduler.nowMs - this.#startedMs;
  }

  /** Whether its disk has hung or had limited space after this time. */
  hadDiskFaultSince(sinceMs: number): boolean {
    return (
      this.#world.isDurable && Math.max(this.#hangsUntilMs, this.ahead.logHangsUntilMs, this.#fullUntilMs) > sinceMs
    );
  }

  /** Whether near caches still rely on its leadership of a term before this one. */
  hasLentBefore(term: number): boolean {
    const lent = this.#lent;
    return lent !== undefined && lent.term < term && lent.process.uptimeMs() < lent.untilMs;
  }

  /** Starts a process with the data on the disk. By default, it finds all nodes of its service. */
  start(isFounder: boolean, join: readonly string[] | undefined = isFounder ? [] : undefined): void {
    const { scheduler, clockRate, note, fail } = this.#world;
    const process = new VirtualProcess(scheduler, clockRate(), this.#wallAheadMs + this.#world.wallErrorMs());
    this.#process = process;
    note(`start ${this.id}`);
    this.#open(process, isFounder, join).catch((error: unknown) => {
      if (error instanceof Violation) fail(error);
      else if (!process.isEnded && !this.#mayEnd(error as Error))
        fail(new Violation('exception', `node ${this.id} does not start: ${(error as Error).stack}`));
    });
  }

  /** Makes the next sync fail. The process must end, and must not treat the data as durable. (Pitfall 4) */
  failSync(): void {
    this.#failures++;
    this.#disk.failNextSync();
  }

  /** Blocks all syncs for at least this time. (Pitfall 21) */
  hangDisk(durationMs: number): void {
    this.#hangsUntilMs = Math.max(this.#hangsUntilMs, this.#world.scheduler.nowMs + durationMs);
  }

  /** Syncs that begin from now on no longer hang. */
  repairDisk(): void {
    this.#hangsUntilMs = Math.min(this.#hangsUntilMs, this.#world.scheduler.nowMs);
    this.ahead.logHangsUntilMs = Math.min(this.ahead.logHangsUntilMs, this.#world.scheduler.nowMs);
  }

  /** Flips a bit in the log. The node must continue to work, or end with an error that names the file. (Pitfall 6) */
  damage(): void {
    const { scheduler, note } = this.#world;
    const files = this.#disk.list(directory).map((name) => `${directory}/${name}`);
    const file = scheduler.pick(files.filter((path) => this.#disk.contents(path).length > 0));
    const position = scheduler.below(this.#disk.contents(file).length);
    note(`a bit flips in ${file} of node ${this.id} at ${position}`);
    this.#disk.flipBit(file, position);
    this.#damagedFile = file;
  }

  /** Limits the free space of the disk to `bytes`, or removes the limit. */
  setRoom(bytes: number | undefined): void {
    this.#disk.capacityBytes = bytes === undefined ? Number.POSITIVE_INFINITY : this.#disk.usedBytes + bytes;
    this.#fullUntilMs = bytes === undefined ? Math.min(this.#fullUntilMs, this.#world.scheduler.nowMs) : Infinity;
  }

  /** Whether the process may end because of a failed disk; it has then ended. A full disk is no reason. */
  #mayEnd(error: Error): boolean {
    if (this.#damagedFile !== undefined && error.message.includes(this.#damagedFile)) {
      this.#world.damaged(this);
      return true;
    }
    if (this.#failures === 0) return false;
    this.#failures--;
    this.#world.note(`node ${this.id} ends: its disk failed`);
    this.kill();
    this.#world.ended(this);
    return true;
  }

  /** Simulates a power failure of its machine. */
  crash(): void {
    this.#world.note(`crash ${this.id}`);
    this.#disk.crash();
    this.#end();
  }

  /**
   * Ends the process as with `kill -9`. The data that it has written is in the page cache, but only synced data is on
   * disk.
   */
  kill(): void {
    this.#world.note(`kill ${this.id}`);
    this.#disk.endProcess();
    this.#end();
  }

  /** Calls `Server.leave`, and ends the process. Returns how the departure has ended. */
  async stop(): Promise<string> {
    const process = this.#process!;
    const { replica, supervisor } = this.#node!;
    const leave = replica.leave.bind(replica);
    let how = 'ended';
    replica.leave = async () => (how = await leave());
    this.isLeaving = true;
    await new Promise<void>((resolve, reject) => {
      process.onEnd(resolve);
      process.post(() => void supervisor.leave().then(resolve, reject));
    });
    this.#world.note(`node ${this.id} has left: ${how}`);
    if (!process.isEnded) this.kill();
    return how;
  }

  /** Ends its process permanently. */
  leave(): void {
    this.#hasLeft = true;
    this.kill();
  }

  #end(): void {
    if (this.#process === undefined) return;
    const process = this.#process;
    this.ahead.ended();
    this.#process = undefined;
    this.#node = undefined;
    process.end();
  }

  async #open(process: VirtualProcess, isFounder: boolean, join: readonly string[] | undefined): Promise<void> {
    const { scheduler, isDurable, mutation, connections, syncMs, note, fail } = this.#world;
    const random = new SeededRandom(scheduler.below(2 ** 31));
    const { clock } = process;
    const isLying = mutation === 'sync-does-nothing';
    const takesMs = (isLogWrite: boolean): number =>
      Math.max(syncMs(), Math.max(this.#hangsUntilMs, isLogWrite ? this.ahead.logHangsUntilMs : 0) - scheduler.nowMs);
    const disk = isDurable
      ? await DiskStorage.open({
          directory,
          nodeId: this.id,
          segmentBytes: 65_536,
          cacheBytes: 1_000,
          fileSystem: slowFileSystem(this.#disk.mount(), scheduler, process, takesMs, isLying),
          clock,
          random,
        })
      : undefined;
    const storage = disk ?? new MemoryStorage();
    if (isDurable) this.#promises.started(storage);
    if (disk) this.ahead.opened(disk);
    const { pool, service, isEmbedded, watchBytes, removeFailedAfterMs = 4_000 } = this.#world;
    const node = new SimulatedNode({
      name: this.name,
      host: hostOf(this.id),
      pool,
      service,
      process,
      settings: {
        bootstrap: isFounder,
        ...(join && { join }),
        inMemory: !isDurable,
        maxBytes: 16 * 1_048_576,
        eviction: this.#world.neverEvicts ? 'none' : 'sieve',
        voters: voterLimit,
        zone: zoneOf(this.id),
        removeFailedAfterMs,
        notifyKeyspaceEvents: this.#world.notifies ? 'Kg' : '',
        readConsistency: this.#world.readsAtLease ? ReadLevel.lease : ReadLevel.linearizable,
      },
      sizes: { watchBytes, trailingEntries: 15 },
      context: { yieldsToOlderCluster: isEmbedded },
      clusterId: isEmbedded ? undefined : clusterId,
      openLog: async () => new LocalLog(storage, this.id, disk, '', isDurable),
      connections: () => connections,
      extendMachine: (Machine) =>
        observedMachine(Machine, {
          mutation,
          applied: (index, hash) => this.#world.applied(this.id, index, hash),
          fail,
        }),
      watch: (transport) => this.#watched(transport, storage, clock),
      raft: {
        ...this.#world.limits,
        tickMs,
        electionTicks,
        snapshotEntries: 40,
        snapshotChunkBytes: 1_024,
        snapshotWindow: 2,
        snapshotTimeoutMs: 10_000,
        maxPromotionLag: 10,
      },
      clocksOf: (id) => this.#world.clocksOf(id),
      onFatal: (error) => {
        if (error instanceof Violation) return fail(error);
        if (error instanceof SupersededError) return this.#world.superseded(this);
        // Without a disk, there is no memory for a second copy of the state. A node that has lost its state must be
        // replaced.
        if (!isDurable && error instanceof RaftError && error.reason === 'state-lost') this.#world.lost(this);
        else if (!this.#mayEnd(error))
          fail(new Violation('exception', `node ${this.id} has ended: ${error.message} (${String(error.cause)})`));
      },
    });
    node.replica.changes.listen((change) => this.#world.cacheChanged(this.id, change));
    await node.supervisor.start();
    if (process.isEnded) return;
    if (mutation === 'publish-again') publishAgain(node.replica);
    this.#node = node;
    this.#startedMs = scheduler.nowMs;
    const raft = node.replica.log.node;
    this.ahead.started(raft);
    const propose = raft.propose.bind(raft);
    raft.propose = (data) =>
      propose(data).then(
        (reply) => {
          this.#world.replied(raft.status());
          return reply;
        },
        (error: unknown) => {
          if (error instanceof RaftError) this.#world.told(error.code);
          throw error;
        },
      );
    const lendLease = raft.lendLease.bind(raft);
    raft.lendLease = () => {
      const ms = lendLease();
      if (ms > 0) this.#lent = { process, term: raft.status().term, untilMs: clock.monotonicMs() + ms };
      return ms;
    };
    const lead = (): void => {
      if (!process.isEnded && raft.status().role === 'leader') this.#world.elected(this.id);
    };
    raft.on('leader-change', ({ leader, term }) => {
      note(`node ${this.id} sees leader ${leader} in term ${term}`);
      if (leader === this.id) lead();
    });
    raft.on('snapshot-installed', ({ from, index }) => {
      this.#world.counted('snapshot');
      note(`node ${this.id} has a snapshot at ${index} from ${from}`);
    });
    raft.on('membership-change', ({ index, confState }) =>
      this.#world.changed(this.id, { index, term: storage.term(index) }, confState),
    );
    note(`started ${this.id}`);
    this.#world.started(node);
    lead();
  }

  /** Wraps the transport, to check the messages of this node. */
  #watched(transport: Transport, storage: LogStorage, clock: Clock): Transport {
    return {
      ...transport,
      start: (handler) => {
        return transport.start({
          ...handler,
          onMessages: (from, messages) => {
            const term = (): number => this.#node?.replica.log.status().term ?? 0;
            // One by one, because a message can raise the term, so that the node ignores the heartbeats behind it.
            for (const message of messages) {
              this.#promises.received(message, term, clock.monotonicMs());
              handler.onMessages(from, [message]);
            }
          },
        });
      },
      send: (to, messages) => {
        try {
          for (const message of messages) this.#promises.sent(message, storage, clock.monotonicMs());
        } catch (error) {
          this.#world.fail(error as Violation);
        }
        transport.send(to, messages);
      },
    };
  }
}
