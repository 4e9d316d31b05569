import { utf8 } from '#base';
import { CommandType } from '#protocol';
import { RaftError } from '#raft';
import { BackupError } from '#server/simulation';
import { Bucket } from '../platform/bucket.ts';
import { Connections } from '../platform/connections.ts';
import type { PoolAgent } from '../platform/pool.ts';
import { Pool } from '../platform/pool.ts';
import type { Scheduler } from '../scheduler.ts';
import type { TraceLog } from '../trace.ts';
import { type Check, Violation } from '../violation.ts';
import type { Choices } from './choices.ts';
import { DataDirectory } from './data-directory.ts';
import { Instance, type InstanceOptions, type World } from './instance.ts';
import { Leaders } from './leaders.ts';
import { Ledger } from './ledger.ts';
import { Period } from './period.ts';

/** Interval of the writes to each instance, in milliseconds. */
const roundMs = 250;

/** The instances of one application, their network, their backup and their clients. */
export class Site implements World {
  readonly scheduler: Scheduler;
  readonly bucket: Bucket;
  readonly pool: Pool;
  readonly ledger: Ledger;
  readonly isDurable: boolean;
  /** Whether the instances have `listen` and `peers`. */
  readonly hasPeers: boolean;
  /** Whether they have discovery in place of `peers`. */
  readonly usesDiscovery: boolean;
  readonly maxAgeMs: number;
  readonly readsAtLease: boolean;
  readonly database: number;
  readonly protocol: 2 | 3;
  readonly choose: Choices['choose'];
  readonly published: Map<string, number[]> = new Map();
  period: Period;
  rewrite: World['rewrite'];
  readonly instances: Instance[] = [];
  readonly counts: Map<string, number> = new Map();
  violation: Violation | undefined;
  /** No client writes. */
  isIdle = false;
  /** These may stop because of a takeover. */
  mayBeAbandoned: readonly Instance[] = [];
  readonly #trace: TraceLog;
  readonly #leaders = new Leaders((check, message) => this.fail(check, message));
  readonly #connections = new Map<string, Connections>();
  readonly #aliases = new Map<string, string>();
  /** The histories that had released the backup when they were replaced. */
  readonly #handedOver = new Set<string | undefined>();
  #lastId = 0;
  #writes = 0;

  constructor(scheduler: Scheduler, trace: TraceLog, choices: Choices) {
    this.scheduler = scheduler;
    this.#trace = trace;
    this.bucket = new Bucket(scheduler);
    this.pool = new Pool(scheduler, { detectionMs: 3_000, reaches: (from, to) => this.#gossips(from, to) });
    this.choose = choices.choose.bind(choices);
    this.isDurable = this.choose('disk', [false, true]);
    const network = this.choose('network', ['none', 'peers', 'discovery']);
    this.hasPeers = network !== 'none';
    this.usesDiscovery = network === 'discovery';
    this.maxAgeMs = this.choose('maxAgeMs', [0, 0, 0, 3_000]);
    this.readsAtLease = this.choose('readsAtLease', [false, true]);
    this.database = this.choose('database', [0, 1]);
    this.protocol = this.choose('protocol', [2, 3]);
    this.period = new Period(scheduler, 0);
    this.ledger = new Ledger(this);
    this.note(`${this.isDurable ? 'on disk' : 'in memory'}, ${this.hasPeers ? 'with' : 'without'} peers`);
    if (this.usesDiscovery) this.note('with discovery');
    this.#round();
  }

  get running(): Instance[] {
    return this.instances.filter(({ process, isStopping }) => process && !isStopping);
  }

  get serving(): Instance[] {
    return this.running.filter(({ isReady, history }) => isReady && history === this.ledger.writer);
  }

  get standbys(): Instance[] {
    return this.running.filter(({ node }) => node?.isStandby);
  }

  start(options: InstanceOptions = {}): Instance {
    const instance = new Instance(this, { isAlone: !this.hasPeers, ...options });
    this.instances.push(instance);
    instance.start();
    return instance;
  }

  /** Puts instances on a side of the network. */
  move(instances: readonly Instance[], side: number): void {
    this.note(`${instances.map(({ id }) => id)} move to side ${side}`);
    for (const instance of instances) instance.side = side;
    for (const connections of this.#connections.values()) connections.heal();
    for (const instance of this.instances) if (instance.history) this.connectionsOf(instance);
  }

  connectionsOf({ history, side, folder }: Instance): Connections {
    const connections = this.#connections.get(history!) ?? new Connections(this.scheduler, () => {});
    this.#connections.set(history!, connections);
    const beyond = this.instances.filter((other) => other.side !== side).map((other) => other.folder.raftId);
    connections.partition([folder.raftId], beyond);
    return connections;
  }

  newId(): number {
    return ++this.#lastId;
  }

  /** The ids of snapshots are random, and decide nothing. The trace numbers them, so that it repeats. */
  note(text: string): void {
    const alias = (id: string): string => {
      if (!this.#aliases.has(id)) this.#aliases.set(id, `#${this.#aliases.size + 1}`);
      return this.#aliases.get(id)!;
    };
    this.#trace.add(this.scheduler.nowMs, text.replace(/\b(dca0)?[\da-f]{12}\b/g, alias));
  }

  count(event: string): void {
    this.counts.set(event, (this.counts.get(event) ?? 0) + 1);
  }

  fail(check: Check, message: string): void {
    this.violation ??= new Violation(check, message);
  }

  toldOfLoss(): void {
    this.note('an application learns of a loss');
    this.ledger.isLossTold = true;
  }

  written(instance: Pick<Instance, 'id' | 'history'>, name: string): void {
    if (name.startsWith('log/')) this.note(`${instance.id} adds ${name}`);
    const { writer } = this.ledger;
    const hasReleased = ({ history, node }: Instance): boolean =>
      history === writer &&
      node?.localNode.log !== undefined &&
      node.backup?.failover.facts().last?.isReleased === true;
    const isClaim = name.startsWith('log/') && instance.history !== writer;
    if (isClaim && writer !== undefined && this.instances.some(hasReleased)) this.#handedOver.add(writer);
    this.ledger.written(instance, name);
  }

  mayBeStale({ history }: Instance): boolean {
    return history !== this.ledger.writer && history !== this.ledger.leased && !this.#handedOver.has(history);
  }

  founded({ id, node, process }: Instance): void {
    const aheadMs = node!.replica.time.nowMs() - process!.clock.wallMs();
    if (aheadMs > 61_000) this.fail('log-time', `${id} has inherited a time that is ${aheadMs} ms ahead of its clock`);
  }

  /** Only the object store or a full disk may prevent a start. The host then tries again. */
  crashed(instance: Instance, error: Error): void {
    if (this.mayBeAbandoned.includes(instance) && /TAKEOVER/.test(error.message)) return instance.kill();
    const code = (error instanceof BackupError || error instanceof RaftError) && error.code;
    // A simulated disk has no origin file, so it is refused after 16 later writers. The operator moves it away.
    if (code === 'foreign' && this.instances.length > 17) instance.folder = new DataDirectory(this.newId(), true);
    else if (code !== 'disk-full' && !(error instanceof BackupError && code === 'storage'))
      this.fail('exception', `${instance.id} has ended: ${error.stack}`);
    instance.kill();
    this.scheduler.after(1_000, () => instance.process ?? instance.start());
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.scheduler.after(ms, resolve));
  }

  /** Resolves while many requests are under way. */
  rush(): Promise<void> {
    for (const { application } of this.instances) application?.rush(12);
    return this.sleep(8);
  }

  /** Returns false if it is not true in time. */
  async waitFor(withinMs: number, isTrue: () => boolean): Promise<boolean> {
    for (const endMs = this.scheduler.nowMs + withinMs; !isTrue(); await this.sleep(100))
      if (this.scheduler.nowMs > endMs) return false;
    return true;
  }

  /** Throws a `Violation` if it is not true in time. */
  async until(what: string, withinMs: number, isTrue: () => boolean): Promise<void> {
    if (await this.waitFor(withinMs, isTrue)) return;
    const states = this.running.map(
      ({ id, node, application }) =>
        `${id} ${node?.localNode.log && node.localNode.action().kind} (${application?.describe()})`,
    );
    throw new Violation('liveness', `waited ${withinMs} ms until ${what}; the actions: ${states.join(', ')}`);
  }

  #round(): void {
    const { scheduler } = this;
    scheduler.after(roundMs, () => this.#round());
    for (const one of this.instances) {
      if (!one.process || one.reach !== 'good' || one.recordMs > 0) one.troubledMs = scheduler.nowMs;
      if (one.node && !this.isIdle) scheduler.after(scheduler.between(0, roundMs), () => void this.write(one));
      one.poll();
      this.#leaders.observe(one);
    }
  }

  #gossips(from: PoolAgent, to: PoolAgent): boolean {
    const [one, other] = [from, to].map((agent) => this.instances.find(({ process }) => process === agent.process));
    if (!one || !other || one.isAlone || from.process.isPaused) return false;
    return one.side === other.side || one.gossipsAcross || other.gossipsAcross;
  }

  /** Writes 100 keys a second for this long, without waiting for the replies. */
  async keepWriting(instance: Instance, ms: number): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= 10) {
      void this.write(instance);
      await this.sleep(10);
    }
  }

  /** Writes a new key. Never rejects. */
  async write(instance: Instance, bytes = 1): Promise<void> {
    const { node, process, history } = instance;
    if (node?.replica.serving.phase !== 'open' || !history || process!.isPaused) return;
    const write = { key: `key ${++this.#writes}`, history, sentMs: this.scheduler.nowMs };
    await node.replica.requests
      .write({ type: CommandType.set, key: utf8(write.key), value: new Uint8Array(bytes), ttlMs: 0, flags: 0 })
      .then(
        () => {
          instance.servedMs = Math.max(instance.servedMs, write.sentMs);
          this.#leaders.observe(instance);
          this.ledger.acknowledge(write);
        },
        () => {},
      );
  }
}
