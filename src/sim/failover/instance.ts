import { type NodeStatus, ReadLevel } from '#protocol';
import type { Message } from '#raft';
import type { ClusterNode } from '#server/simulation';
import { Bucket, type BucketUser, type Reach } from '../platform/bucket.ts';
import type { Connections } from '../platform/connections.ts';
import type { Pool } from '../platform/pool.ts';
import { VirtualProcess } from '../platform/process.ts';
import { SimulatedNode } from '../platform/simulated-node.ts';
import { slowMachine } from '../platform/slow-machine.ts';
import { Application, type ApplicationWorld } from './application.ts';
import { DataDirectory } from './data-directory.ts';

export const takeoverMs = 4_000;

/** What all instances of a run share. */
export interface World extends ApplicationWorld {
  readonly bucket: Bucket;
  readonly pool: Pool;
  readonly isDurable: boolean;
  readonly usesDiscovery: boolean;
  readonly maxAgeMs: number;
  readonly readsAtLease: boolean;
  /** Returns the Raft message that is sent instead, if any. */
  readonly rewrite: ((message: Message, sender: Instance) => Message | undefined) | undefined;
  /** The connections between the nodes of the instance's history. */
  connectionsOf(instance: Instance): Connections;
  /** The application has learned that writes may be lost. */
  toldOfLoss(): void;
  written(instance: Pick<Instance, 'id' | 'history'>, name: string): void;
  mayBeStale(instance: Instance): boolean;
  founded(instance: Instance): void;
  crashed(instance: Instance, error: Error): void;
}

export interface StoredSettings {
  readonly maxBytes?: number;
  readonly eviction?: 'sieve' | 'fifo' | 'none';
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
  /** It returns errors during an outage as a server does, instead of holding its clients. */
  readonly isServer?: boolean;
  /** Default: it has the backup location of the site. */
  readonly backup?: 'none' | 'separate' | undefined;
  readonly wallAheadMs?: number;
  /** A small number lets a short backlog reach the compaction of the log. */
  readonly trailingEntries?: number;
  readonly folder?: DataDirectory;
  /** The options that become stored settings. With them, the story writes all data, and no `Application` runs. */
  readonly settings?: StoredSettings;
}

/** An instance of an application. It runs a node with the options of an embedded one. */
export class Instance implements BucketUser {
  readonly id: number;
  readonly isAlone: boolean;
  host: string;
  gossipsAcross: boolean;
  side: number;
  reach: Reach = 'good';
  recordMs = 0;
  answersHeldUntilMs = 0;
  /** Applying an entry takes up to this time, as on a machine whose processors are busy. In milliseconds. */
  maxApplyMs = 0;
  /** When the last write that it has acknowledged was sent. */
  servedMs = 0;
  folder: DataDirectory;
  /** A change takes effect at the next start. */
  settings: StoredSettings | undefined;
  /** Undefined while no process runs. */
  process: VirtualProcess | undefined;
  server: SimulatedNode | undefined;
  /** Starts when the node is ready. */
  application: Application | undefined;
  isStopping = false;
  /** Whether the node was not ready when its stop began, so that moved connections may have been waiting. */
  #stopsInOutage = false;
  /** The last time at which it was down, or without a good storage. */
  troubledMs = 0;
  readonly #world: World;
  readonly #options: InstanceOptions;
  readonly #isDurable: boolean;
  readonly #bucket: Bucket;
  /** The last node whose entry into a cluster was reported. */
  #entered: ClusterNode | undefined;

  constructor(world: World, options: InstanceOptions) {
    this.#world = world;
    this.#options = options;
    this.#isDurable = world.isDurable && !options.lacksVolume;
    this.#bucket = options.backup === 'separate' ? new Bucket(world.scheduler) : world.bucket;
    this.id = world.newId();
    this.host = options.host ?? `10.0.${this.id >> 8}.${this.id & 255}`;
    this.gossipsAcross = options.gossipsAcross ?? false;
    this.isAlone = options.isAlone ?? false;
    this.settings = options.settings;
    this.side = options.side ?? 0;
    this.folder = options.folder ?? this.#emptyFolder();
  }

  get node(): ClusterNode | undefined {
    return this.server?.member;
  }

  get isReady(): boolean {
    return !this.isStopping && this.server?.isReady === true;
  }

  get status(): NodeStatus {
    return this.server!.supervisor.reportingNode.diagnostics.status();
  }

  /** Names its cluster. A copy of a folder has the same cluster id, but a history of its own. */
  get history(): string | undefined {
    return this.#historyOf(this.node);
  }

  #emptyFolder(): DataDirectory {
    return new DataDirectory(this.#world.newId(), this.#isDurable, this.#world.scheduler.below(2 ** 31));
  }

  #historyOf(node: ClusterNode | undefined): string | undefined {
    const cluster = node?.localNode.log?.cluster;
    return cluster && (this.isAlone ? `${cluster} on ${this.id}` : cluster);
  }

  start(): void {
    const world = this.#world;
    const { scheduler } = world;
    const process = new VirtualProcess(scheduler, scheduler.between(0.99, 1.01), this.#options.wallAheadMs ?? 0);
    this.process = process;
    this.isStopping = this.#stopsInOutage = false;
    this.troubledMs = scheduler.nowMs;
    world.note(`${this.id} starts`);
    this.server = this.#newServer(process);
    this.server.supervisor.start().catch((error: Error) => {
      if (!process.isEnded && !this.isStopping) world.crashed(this, error);
    });
  }

  /** Stops in order. Also resolves if the process is killed meanwhile. */
  async stop(): Promise<void> {
    const { server, process } = this;
    if (!server || !process || this.isStopping) return;
    this.#world.note(`${this.id} stops`);
    this.isStopping = true;
    await new Promise<void>((resolve, reject) => {
      process.onEnd(resolve);
      process.post(() => {
        this.#stopsInOutage = !server.isReady;
        server.supervisor.leave().then(resolve, reject);
      });
    });
    if (this.process === process) this.kill();
  }

  kill(): void {
    if (!this.process) return;
    this.#world.note(`${this.id} ends`);
    this.process.end();
    this.folder.disk?.endProcess();
    this.process = this.server = this.application = undefined;
  }

  cutPower(): void {
    this.folder.disk?.crash();
    this.kill();
  }

  /** Causes an election, unless no other member is left. */
  hearOfLaterTerm(): void {
    const other = this.node?.replica.status() && this.node.replica.log.otherMemberIds()[0];
    if (other) this.server!.hearOfLaterTerm(other);
  }

  /** Call it periodically. Reports how a new node has entered its cluster. */
  poll(): void {
    const { node } = this;
    if (!node || node === this.#entered || !this.isReady) return;
    this.#entered = node;
    const host = {
      id: this.id,
      node: this.server!,
      process: this.process!,
      mayBeStale: () => this.#world.mayBeStale(this),
      stopsInOutage: () => this.#stopsInOutage,
    };
    if (!this.settings) this.application ??= new Application(this.#world, host);
    if (node.localNode.hasBootstrapped) this.#world.founded(this);
    else if (node.localNode.discovery) this.#world.count('discovered');
  }

  #newServer(process: VirtualProcess): SimulatedNode {
    const world = this.#world;
    const usesDiscovery = world.usesDiscovery && !this.isAlone;
    const hasPeers = !this.isAlone && !usesDiscovery;
    const { trailingEntries } = this.#options;
    const emptyFolder = (): void => {
      this.folder = this.#emptyFolder();
    };
    const server: SimulatedNode = new SimulatedNode({
      name: `n${this.id}`,
      host: this.host,
      service: hasPeers ? 'peers' : undefined,
      pool: world.pool,
      process,
      settings: {
        inMemory: !this.#isDurable,
        watchBytes: 262_144,
        readConsistency: this.isAlone || world.readsAtLease ? ReadLevel.lease : ReadLevel.linearizable,
        ...(hasPeers ? { bootstrapExpect: this.#options.expect ?? 1 } : { bootstrap: true }),
        ...(this.#options.backup !== 'none' && {
          backup: 'sim://backup',
          backupIntervalMs: 1_500,
          backupRetentionMs: 8_000,
          backupTakeoverMs: takeoverMs,
          backupMaxAgeMs: world.maxAgeMs,
        }),
        ...(usesDiscovery && { removeFailedAfterMs: 10_000 }),
        ...(trailingEntries !== undefined && { trailingEntries }),
        ...this.settings,
      },
      context: {
        followsOptions: true,
        defaultEviction: 'none',
        yieldsToOlderCluster: true,
        backup: {
          usesDiscovery,
          holdsClients: !this.#options.isServer,
          onWritesLost: () => world.toldOfLoss(),
          onFinalUploadFailed: () => world.toldOfLoss(),
          onHandedOver: () => world.count('stood by'),
          onResumed: () => world.count(this.node?.localNode.hasBootstrapped ? 'resumed' : 'joined its successor'),
        },
      },
      openLog: () => {
        // The promises of a killed process still continue, and must not touch the disk.
        if (process.isEnded) return new Promise(() => {});
        if (!this.#isDurable) emptyFolder();
        return this.folder.open(world.scheduler, process, this.isAlone ? 'everysec' : 'always');
      },
      extendMachine: (Machine) =>
        slowMachine(Machine, () => {
          if (this.maxApplyMs > 0) process.spend(world.scheduler.between(0, this.maxApplyMs));
        }),
      setLogAside: emptyFolder,
      textFile: (name) => ({
        read: async () => this.folder.files.get(name) ?? '',
        replace: async (text) => void this.folder.files.set(name, text),
      }),
      watch: (transport) => ({
        ...transport,
        send: (to, messages) => {
          const { rewrite } = world;
          transport.send(to, rewrite ? messages.flatMap((message) => rewrite(message, this) ?? []) : messages);
        },
      }),
      storage: this.#bucket.connect(this, process, (object) =>
        world.written({ id: this.id, history: this.#historyOf(server.member) }, object),
      ),
      connections: () => world.connectionsOf(this),
      onLog: (message) => world.note(`${this.id}: ${message}`),
      onFatal: (error) => world.crashed(this, error),
    });
    return server;
  }
}
