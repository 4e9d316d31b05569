import { EventEmitter } from 'node:events';
import type { Gossip, GossipMember } from '#server/simulation';
import type { Scheduler } from '../scheduler.ts';
import type { VirtualProcess } from './process.ts';

export const gossipPort = 7_946;
const roundMs = 250;
const versions = { protocolMin: 1, protocolMax: 5, protocolCur: 2, delegateMin: 2, delegateMax: 5, delegateCur: 4 };

export interface PoolOptions {
  /** How long gossip needs to detect a failed node, in milliseconds. */
  readonly detectionMs: number;
  /** Whether the packets and connections of one node arrive at the other. Default: always. */
  readonly reaches?: (from: PoolAgent, to: PoolAgent) => boolean;
}

/** The network between the `PoolAgent`s, and its faults. `src/serf` has a simulation of the real protocol. */
export class Pool {
  readonly scheduler: Scheduler;
  readonly detectionMs: number;
  readonly reaches: (from: PoolAgent, to: PoolAgent) => boolean;
  /** The running agents, by their address. */
  readonly agents: Map<string, PoolAgent> = new Map();
  /** Without UDP, a ping over TCP only shows that a member runs. */
  hasUdp = true;
  readonly #slanderedUntilMs = new Map<string, number>();
  #version = 0;

  constructor(scheduler: Scheduler, { detectionMs, reaches = () => true }: PoolOptions) {
    this.scheduler = scheduler;
    this.detectionMs = detectionMs;
    this.reaches = reaches;
  }

  /** Orders the announcements of a name, as its incarnation does. */
  nextVersion(): number {
    return ++this.#version;
  }

  /** Makes the others report a running node as failed. */
  slander(name: string, durationMs: number): void {
    this.#slanderedUntilMs.set(name, this.scheduler.nowMs + durationMs);
  }

  isSlandered(name: string): boolean {
    return this.scheduler.nowMs < (this.#slanderedUntilMs.get(name) ?? 0);
  }

  heal(): void {
    this.#slanderedUntilMs.clear();
  }
}

export interface AgentOptions {
  readonly pool: Pool;
  readonly process: VirtualProcess;
  readonly name: string;
  readonly host: string;
  /** Stands for a DNS name: a search at the own address finds all agents with the same service. Default: none. */
  readonly service?: string | undefined;
}

interface Rumour {
  readonly member: GossipMember;
  readonly address: string;
  readonly version: number;
}

interface Known extends Rumour {
  member: GossipMember;
  silentMs: number;
  /** The view of that member which was merged last. */
  merged?: readonly Rumour[];
}

interface Search {
  readonly addresses: readonly string[];
  readonly onFound: ((address: string, who: 'other') => void) | undefined;
}

/**
 * Stands for `Serf`. Each agent has its own view of the pool, which lags. It learns of others only by an exchange over
 * TCP, or from the members that it knows.
 */
export class PoolAgent extends EventEmitter implements Gossip {
  readonly address: string;
  readonly process: VirtualProcess;
  readonly #pool: Pool;
  readonly #service: string | undefined;
  readonly #searches = new Set<Search>();
  readonly #others = new Map<string, Known>();
  #own: Rumour;
  /** Replaced at each change, like the next field. */
  #view: readonly Rumour[] = [];
  #members: readonly GossipMember[] = [];
  #stopRounds = (): void => {};

  constructor({ pool, process, name, host, service }: AgentOptions) {
    super();
    this.address = `${host}:${gossipPort}`;
    this.process = process;
    this.#pool = pool;
    this.#service = service;
    const member = { name, address: host, port: gossipPort, status: 'alive', tags: new Map(), ...versions } as const;
    this.#own = { member, address: this.address, version: pool.nextVersion() };
    this.#changed();
  }

  async start(): Promise<void> {
    if (this.process.isEnded) return;
    this.#pool.agents.set(this.address, this);
    this.#stopRounds = this.process.clock.every(roundMs, () => this.#round());
    this.process.onEnd(() => void this.stop());
  }

  async stop(): Promise<void> {
    this.#stopRounds();
    if (this.#isRunning) this.#pool.agents.delete(this.address);
  }

  localMember(): GossipMember {
    return this.#own.member;
  }

  member(name: string): GossipMember | undefined {
    return this.#members.find((member) => member.name === name);
  }

  members(): readonly GossipMember[] {
    return this.#members;
  }

  stats(): undefined {}

  async setTags(tags: Parameters<Gossip['setTags']>[0]): Promise<void> {
    this.#announce({ tags: new Map(tags instanceof Map ? tags : Object.entries(tags)) });
  }

  forceLeave(): Promise<void> {
    return Promise.reject(new Error('no simulated operator declares a node as left'));
  }

  leave(): Promise<void> {
    this.#announce({ status: 'left' });
    return new Promise((resolve) => this.process.clock.after(500, resolve));
  }

  async join(addresses: readonly string[]): Promise<number> {
    const answers = await Promise.all(addresses.map((address) => this.#exchange(this.#pool.agents.get(address))));
    return answers.filter(Boolean).length;
  }

  seek(...[addresses, options]: Parameters<Gossip['seek']>): ReturnType<Gossip['seek']> {
    const search = { addresses, onFound: options?.onFound };
    return {
      start: async () => {
        this.#searches.add(search);
        this.#search(search);
        return [];
      },
      stop: () => this.#searches.delete(search),
    };
  }

  get #isRunning(): boolean {
    return this.#pool.agents.get(this.address) === this;
  }

  #talksTo(other: PoolAgent | undefined): other is PoolAgent {
    if (other === undefined || other === this || !other.#isRunning || !this.#isRunning) return false;
    return this.#pool.reaches(this, other) && this.#pool.reaches(other, this);
  }

  #announce(change: Partial<GossipMember>): void {
    this.#own = { ...this.#own, member: { ...this.#own.member, ...change }, version: this.#pool.nextVersion() };
    this.#changed();
  }

  #search({ addresses, onFound }: Search): void {
    const service = addresses.includes(this.address) ? this.#service : undefined;
    for (const [address, other] of this.#pool.agents) {
      const isSought = addresses.includes(address) || (service !== undefined && service === other.#service);
      if (!isSought || this.#others.get(other.#own.member.name)?.address === address || !this.#talksTo(other)) continue;
      void this.#exchange(other).then((hasAnswered) => hasAnswered && onFound?.(address, 'other'));
    }
  }

  /** A push-pull. The request has the view at its start, so the receivers of two requests do not learn of each other. */
  #exchange(other: PoolAgent | undefined): Promise<boolean> {
    const { scheduler } = this.#pool;
    const send = (from: PoolAgent, to: PoolAgent, onArrival: () => void): void => {
      const view = from.#view;
      scheduler.after(scheduler.between(0.5, 5), () =>
        to.process.post(() => {
          if (!to.#isRunning) return;
          onArrival();
          if (to.#merge(view)) to.#changed();
        }),
      );
    };
    return new Promise((resolve) => {
      const cancel = this.process.clock.after(2_000, () => resolve(false));
      const onReply = (): void => {
        cancel();
        resolve(true);
      };
      if (this.#talksTo(other)) send(this, other, () => send(other, this, onReply));
    });
  }

  #round(): void {
    const pool = this.#pool;
    if (!this.#isRunning) return;
    for (const search of this.#searches) this.#search(search);
    let hasChanged = false;
    for (const [name, known] of this.#others) {
      const other = pool.agents.get(known.address);
      const answers = this.#talksTo(other) && other.#own.member.name === name;
      known.silentMs = answers ? 0 : known.silentMs + roundMs;
      const status = known.silentMs >= pool.detectionMs || pool.isSlandered(name) ? 'failed' : 'alive';
      if (known.member.status !== 'left' && known.member.status !== status) {
        known.member = { ...known.member, status };
        hasChanged = true;
      }
      // A member that has restarted has forgotten this one.
      if (answers && !other.#others.has(this.#own.member.name)) void this.#exchange(other);
      if (!answers || !pool.hasUdp || known.merged === other.#view || pool.scheduler.chance(0.2)) continue;
      known.merged = other.#view;
      if (this.#merge(other.#view)) hasChanged = true;
    }
    if (hasChanged) this.#changed();
  }

  /** Returns whether the view had news. As in memberlist, an unknown member counts only while it is alive. */
  #merge(view: readonly Rumour[]): boolean {
    let hasNews = false;
    for (const { member, address, version } of view) {
      const known = this.#others.get(member.name);
      const isNews = known ? version > known.version : member.status === 'alive';
      if (!isNews || member.name === this.#own.member.name) continue;
      const silentMs = member.status === 'alive' ? 0 : this.#pool.detectionMs;
      this.#others.set(member.name, { member, address, version, silentMs });
      hasNews = true;
    }
    return hasNews;
  }

  #changed(): void {
    this.#view = [this.#own, ...this.#others.values()];
    this.#members = this.#view.map(({ member }) => member);
    if (this.#isRunning) queueMicrotask(() => this.#isRunning && this.emit('member-update'));
  }
}
