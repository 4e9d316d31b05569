import { SeededRandom } from '#base';
import { ReadLevel } from '#protocol';
import { DiskStorage, MemoryStorage, type Message, type NodeId } from '#raft';
import { SimulatedDisk } from '#raft/testing';
import { featureLevel, LeaseView, LocalLog } from '#server/simulation';
import { clusterId, hostOf } from '../nodes/layout.ts';
import { ask } from '../platform/ask.ts';
import { Connections } from '../platform/connections.ts';
import { Pool } from '../platform/pool.ts';
import { VirtualProcess } from '../platform/process.ts';
import type { SimulatedNodeOptions } from '../platform/simulated-node.ts';
import { SimulatedNode } from '../platform/simulated-node.ts';
import { slowFileSystem } from '../platform/slow-disk.ts';
import { slowMachine } from '../platform/slow-machine.ts';
import { settle } from '../platform/turn.ts';
import { Scheduler } from '../scheduler.ts';
import type { NodeVersion } from './released-node.ts';

const thisVersion: NodeVersion = { SimulatedNode, DiskStorage, LocalLog, LeaseView, featureLevel, ask };

export interface ScriptedOptions {
  /** Default 1. */
  readonly seed?: number;
  /** The virtual time by which the script must have ended. Default 120,000. */
  readonly timeLimitMs?: number;
  /** The size of the log's files. Starting a new file takes several syncs. Default 256 KiB. */
  readonly segmentBytes?: number;
  /** The CPU time for applying a log entry of this size. Default: none. */
  readonly entryMs?: (bytes: number) => number;
  /** The one-way delay between nodes. */
  readonly hopMs: number;
  /** The duration of a sync. With 0, the cluster is in memory. */
  readonly syncMs: number;
  /** With 0.5, each sync takes 0.5 to 1.5 times as long. Default 0. */
  readonly jitter?: number;
  readonly readsAtLease?: boolean;
  /** By node id. Default: this version. */
  readonly versions?: Readonly<Record<NodeId, NodeVersion>> | undefined;
  /** Returns the message that is sent instead, for a mutation. */
  readonly rewrite?: ((message: Message) => Message) | undefined;
}

/** Three complete nodes in virtual time, without random faults. Only hops, syncs and timers take time. Node 1 leads. */
export class ScriptedCluster {
  readonly scheduler: Scheduler;
  readonly connections: Connections;
  readonly members: readonly [ScriptedMember, ScriptedMember, ScriptedMember];
  readonly pool: Pool;
  readonly options: ScriptedOptions;
  /** The number of syncs of all nodes. */
  syncs = 0;

  constructor(options: ScriptedOptions) {
    this.options = options;
    this.scheduler = new Scheduler(new SeededRandom(options.seed ?? 1));
    this.connections = new Connections(this.scheduler, () => {});
    this.pool = new Pool(this.scheduler, { detectionMs: 1_500 });
    this.connections.quality = {
      minDelayMs: options.hopMs,
      maxDelayMs: options.hopMs,
      stragglers: 0,
      loss: 0,
      duplication: 0,
    };
    this.members = [new ScriptedMember(1, this), new ScriptedMember(2, this), new ScriptedMember(3, this)];
  }

  /** Bootstraps the cluster, and advances the time until `script` has ended. */
  async run<Result>(script: () => Promise<Result>): Promise<Result> {
    const { timeLimitMs = 120_000 } = this.options;
    let isDone = false;
    const finish = (): void => {
      isDone = true;
    };
    const result = this.#bootstrap().then(script);
    result.then(finish, finish);
    do await settle();
    while (!isDone && this.scheduler.step(timeLimitMs));
    if (!isDone) throw new Error(`the script has not ended within ${timeLimitMs} ms of virtual time`);
    return result;
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.scheduler.after(ms, resolve));
  }

  async #bootstrap(): Promise<void> {
    for (const member of this.members) await member.start(this.options.versions?.[member.id], member.id === 1);
    const { log } = this.members[0].node.replica;
    while (log.status().confState.voters.length < this.members.length) await this.sleep(100);
    // The nodes become ready.
    await this.sleep(1_000);
  }
}

export class ScriptedMember {
  readonly id: NodeId;
  readonly name: string;
  /** The duration of the syncs that begin from now on. */
  syncMs: number;
  process!: VirtualProcess;
  node!: SimulatedNode;
  readonly #cluster: ScriptedCluster;
  readonly #disk: SimulatedDisk;
  #version = thisVersion;
  #find!: (key: Uint8Array) => unknown;

  constructor(id: NodeId, cluster: ScriptedCluster) {
    this.id = id;
    this.name = `node${id}`;
    this.syncMs = cluster.options.syncMs;
    this.#cluster = cluster;
    this.#disk = new SimulatedDisk({ random: new SeededRandom(id) });
  }

  async start(version: NodeVersion = thisVersion, isFounder = false): Promise<void> {
    const { id, name } = this;
    const { scheduler, connections, pool, options } = this.#cluster;
    const { entryMs, jitter = 0, segmentBytes = 2 ** 18, rewrite = (message) => message } = options;
    const process = new VirtualProcess(scheduler, 1, 0);
    const { clock } = process;
    const random = new SeededRandom(id);
    const onSync = (): number => {
      this.#cluster.syncs++;
      return this.syncMs * scheduler.between(1 - jitter, 1 + jitter);
    };
    const fileSystem = slowFileSystem(this.#disk.mount(), scheduler, process, onSync, false);
    const files = { directory: 'log', nodeId: id, segmentBytes, fileSystem, clock, random };
    const isInMemory = options.syncMs === 0;
    this.process = process;
    this.#version = version;
    const disk = isInMemory ? undefined : await version.DiskStorage.open(files);
    const storage = disk ?? new MemoryStorage();
    const nodeOptions: SimulatedNodeOptions = {
      name,
      host: hostOf(id),
      service: 'all',
      pool,
      process,
      clusterId,
      settings: {
        ...(isFounder && { bootstrap: true, join: [] }),
        inMemory: isInMemory,
        maxBytes: 2 ** 24,
        eviction: 'none',
        readConsistency: options.readsAtLease ? ReadLevel.lease : ReadLevel.linearizable,
      },
      openLog: async () => new version.LocalLog(storage, id, disk, '', !isInMemory),
      ...(entryMs && { extendMachine: (Base) => slowMachine(Base, (bytes) => process.spend(entryMs(bytes))) }),
      connections: () => connections,
      featureOf: (peer) => this.#cluster.members[peer - 1]!.#version.featureLevel,
      watch: (transport) => ({ ...transport, send: (to, messages) => transport.send(to, messages.map(rewrite)) }),
      onFatal: (error) => {
        if (!process.isEnded) throw error;
      },
    };
    this.node = new version.SimulatedNode(nodeOptions);
    await this.node.supervisor.start();
    const { leaseTable, log } = this.node.replica;
    this.#find = new version.LeaseView(leaseTable.memory, clock, () => log.renewLease()).guard(
      () => undefined,
      () => 0,
    );
  }

  /** Runs a Redis `SET` on this node. */
  set(key: string, value: string): Promise<unknown> {
    return this.#version.ask(this.node.connect(), 'set', key, value);
  }

  /** Whether an accelerated client may read this key from the store now. Like such a read, it asks for a lease. */
  mayRead(key: string): boolean {
    return this.#find(Buffer.from(key)) !== 'ask';
  }

  /** Asks for leases until the process ends. */
  keepReading(): void {
    this.process.clock.every(5, () => this.mayRead('other'));
  }

  /** Simulates a power failure. */
  crash(): void {
    this.#disk.crash();
    this.process.end();
  }
}
