import { type Logger, SeededRandom } from '@dcache/base';
import type { Transport, TransportHandler } from '@dcache/raft';
import { ClusterNode, type Group, type Links, nodeContextOf, type Restart, readinessOf } from 'dcache/simulation';
import { linksOf } from '../nodes/cache-node.js';
import type { Connections } from '../nodes/connections.js';
import { VirtualProcess } from '../nodes/process.js';
import type { Scheduler } from '../scheduler.js';
import type { Bucket, BucketUser, Reach } from './bucket.js';
import { DataDirectory } from './data-directory.js';
import { PoolAgent } from './pool.js';

export const takeoverMs = 4_000;

/** What all instances of a run share. */
export interface World {
  readonly scheduler: Scheduler;
  readonly bucket: Bucket;
  readonly isDurable: boolean;
  readonly usesDiscovery: boolean;
  readonly maxAgeMs: number;
  newId(): number;
  /** The connections between the nodes of the instance's history. */
  connectionsOf(instance: Instance): Connections;
  note(text: string): void;
  count(event: string): void;
  /** The application has learned that writes may be lost. */
  toldOfLoss(): void;
  written(instance: Instance, name: string): void;
  founded(instance: Instance): void;
  crashed(instance: Instance, error: Error): void;
}

export interface StoredSettings {
  readonly maxBytes?: number;
  readonly eviction?: 'sieve' | 'fifo';
}

export interface InstanceOptions {
  /** Only instances on the same side reach each other. Default 0. */
  readonly side?: number;
  /** It never meets another instance, as without `listen`. */
  readonly isAlone?: boolean;
  /** Its gossip reaches all sides, unlike its replication. */
  readonly gossipsAcross?: boolean;
  /** Default: an address that was never used. */
  readonly host?: string;
  /** It keeps its log in memory, also on a site with disks. */
  readonly lacksVolume?: boolean;
  readonly expect?: number;
  readonly wallAheadMs?: number;
  readonly folder?: DataDirectory;
  /** The options that become stored settings. With them, the instance keeps its limits as an embedded node does. */
  readonly settings?: StoredSettings;
}

/** An instance of an application. It runs the `ClusterNode` of the server, and starts, stops and replaces it as `Server` does. */
export class Instance implements BucketUser {
  readonly id: number;
  readonly isAlone: boolean;
  host: string;
  gossipsAcross: boolean;
  side: number;
  reach: Reach = 'good';
  recordMs = 0;
  folder: DataDirectory;
  /** A change takes effect at the next start. */
  settings: StoredSettings | undefined;
  /** Undefined while no process runs. */
  process: VirtualProcess | undefined;
  node: ClusterNode | undefined;
  agent: PoolAgent | undefined;
  isStopping = false;
  /** The last time at which it was down, or without a good storage. */
  troubledMs = 0;
  readonly #world: World;
  readonly #options: InstanceOptions;
  readonly #isDurable: boolean;
  #isReady = (): boolean => false;
  #entering: Promise<void> | undefined;

  constructor(world: World, options: InstanceOptions) {
    this.#world = world;
    this.#options = options;
    this.#isDurable = world.isDurable && !options.lacksVolume;
    this.id = world.newId();
    this.host = options.host ?? `10.0.${this.id >> 8}.${this.id & 255}`;
    this.gossipsAcross = options.gossipsAcross ?? false;
    this.isAlone = options.isAlone ?? false;
    this.settings = options.settings;
    this.side = options.side ?? 0;
    this.folder = options.folder ?? new DataDirectory(world.newId(), this.#isDurable);
  }

  get isReady(): boolean {
    return this.node?.isAvailable === true && this.#isReady();
  }

  /** Names its cluster. A copy of a folder has the same cluster id, but a history of its own. */
  get history(): string | undefined {
    const cluster = this.node?.localNode.log?.cluster;
    return cluster && (this.isAlone ? `${cluster} on ${this.id}` : cluster);
  }

  start(restart?: Restart): void {
    const world = this.#world;
    const { scheduler } = world;
    const process = new VirtualProcess(scheduler, scheduler.between(0.99, 1.01), this.#options.wallAheadMs ?? 0);
    if (restart || !this.#isDurable) this.folder = new DataDirectory(world.newId(), this.#isDurable);
    [this.process, this.isStopping, this.troubledMs] = [process, false, scheduler.nowMs];
    world.note(`${this.id} starts${restart ? ' empty' : ''}`);
    this.#entering = this.#run(process, restart).catch((error: Error) => {
      if (!process.isEnded && !this.isStopping) world.crashed(this, error);
    });
  }

  /** Stops in order. Also resolves if the process is killed meanwhile. */
  async stop(): Promise<void> {
    const { node, process } = this;
    if (!process || this.isStopping) return;
    this.#world.note(`${this.id} stops`);
    this.isStopping = true;
    const leave = async (): Promise<void> => {
      await new Promise<void>((resolve) => process.post(resolve));
      if (!node?.group.status()) return;
      node.interrupt();
      await this.#entering;
      await node.resign();
      node.group.requests.close();
      await node.group.requests.drain(process.clock);
      await node.depart(true);
      await node.group.stop();
    };
    await Promise.race([leave(), new Promise<void>((resolve) => process.onEnd(resolve))]);
    if (this.process === process) this.kill();
  }

  kill(): void {
    if (!this.process) return;
    this.#world.note(`${this.id} ends`);
    this.process.end();
    this.folder.disk?.endProcess();
    this.process = this.node = this.agent = undefined;
  }

  async #run(process: VirtualProcess, restart: Restart | undefined): Promise<void> {
    const world = this.#world;
    const { clock } = process;
    const { host } = this;
    const name = `n${this.id}`;
    const usesDiscovery = world.usesDiscovery && !this.isAlone;
    let attach = (): void => {};
    const log = await this.folder.open(clock, this.isAlone ? 'everysec' : 'always', () => attach());
    if (process.isEnded) return;
    const pool = { join: [`${host}:7946`], bootstrapExpect: this.#options.expect ?? 1 };
    const settings = {
      id: name,
      addr: '127.0.0.1:0',
      resp: true,
      rpcPort: 0,
      inMemory: !this.#isDurable,
      dataDir: '/data',
      watchBytes: 262_144,
      ...(this.isAlone || usesDiscovery ? { bootstrap: true } : pool),
      backup: 'sim://backup',
      backupIntervalMs: 1_500,
      backupRetentionMs: 8_000,
      backupTakeoverMs: takeoverMs,
      ...(usesDiscovery && { removeFailedAfterMs: 10_000 }),
      backupMaxAgeMs: world.maxAgeMs,
      ...this.settings,
    };
    const agent = new PoolAgent(name, host, process);
    const node = new ClusterNode({
      ...nodeContextOf(settings, {
        clock,
        logger: this.#logger(),
        ...(this.settings && { followsOptions: true, defaultEviction: 'none' }),
      }),
      // Without the guard, so that an exception ends the run.
      clock,
      simulated: { serf: agent as never, log },
      storage: world.bucket.connect(this, process, (object) => world.written(this, object)),
      raft: { random: new SeededRandom(world.scheduler.below(2 ** 31)), defer: (run) => process.defer(run) },
      connect: (group) => {
        const lazy = this.#lazyLinks(group, process);
        attach = lazy.attach;
        return lazy.links;
      },
      observeRead: () => {},
      yieldsToOlderCluster: true,
      hooks: {
        usesDiscovery,
        holdsClients: true,
        onWritesLost: () => world.toldOfLoss(),
        onHandedOver: () => world.count('stood by'),
      },
      isReady: () => this.#isReady(),
      restart,
      onRestart: (next) => {
        if (this.isStopping) return;
        this.kill();
        this.start(next);
      },
      onFatal: (error) => process.isEnded || world.crashed(this, error),
    });
    let hasEntered = false;
    this.node = node;
    this.#isReady = readinessOf(node.group, () => hasEntered && !node.isStandby && !this.isStopping, clock);
    await node.open();
    await node.localNode.setAddress(`${host}:9200`, {});
    if (!this.isAlone) this.agent = agent;
    const founds = await node.enter(() => {});
    if (process.isEnded) return;
    hasEntered = true;
    if (this.settings) node.capacity.start(this.#isReady);
    if (founds) world.founded(this);
    if (usesDiscovery && !founds) world.count('discovered');
    if (restart) world.count(founds ? 'resumed' : 'joined its successor');
  }

  /** Only nodes of the same cluster connect, and a node may start Raft before it has one. */
  #lazyLinks(group: Group, process: VirtualProcess): { readonly links: Links; attach(): void } {
    let handler: TransportHandler | undefined;
    let real: Links | undefined;
    const attach = (): void => {
      if (real || !handler || process.isEnded || this.history === undefined) return;
      const connections = this.#world.connectionsOf(this);
      const plain = { watch: (transport: Transport) => transport, clocksOf: () => undefined, publishesAgain: false };
      real = linksOf(group, { id: this.folder.raftId, process, connections, ...plain });
      real.start(handler);
    };
    const start = (given: TransportHandler): void => {
      handler = given;
      attach();
    };
    const links = new Proxy({} as Links, {
      get: (_, name: keyof Links) => (name === 'start' ? start : real ? real[name] : () => undefined),
    });
    return { links, attach };
  }

  #logger(): Logger {
    const say = (_: object, message: string): void => {
      this.#world.note(`${this.id}: ${message}`);
      if (message.startsWith('a handler failed')) this.#world.crashed(this, new Error(message));
      if (message.startsWith('the backup lacks the last writes')) this.#world.toldOfLoss();
      if (message.includes('none answers through the backup')) this.#world.count('failed over');
      if (message.includes('has a diverged timeline')) this.#world.count('diverged');
    };
    return { debug: () => {}, info: say, warn: say, error: say };
  }
}
