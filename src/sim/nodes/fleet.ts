import { ask } from '../platform/ask.ts';
import type { Scheduler } from '../scheduler.ts';
import type { TraceLog } from '../trace.ts';
import { Violation } from '../violation.ts';
import { DriverCluster } from './cluster.ts';
import type { Member } from './member.ts';

/** Pause between two writes of the application, in milliseconds. */
const writeEveryMs = 400;

/** The instances of an application that embed one cluster: how they start and end, and what they have written. */
export class Fleet {
  readonly cluster: DriverCluster;
  /** The keys whose writes were acknowledged, and when the last of them was sent. */
  readonly acknowledged: string[] = [];
  lastWriteMs = 0;
  readonly #scheduler: Scheduler;
  #writes = 0;

  constructor(scheduler: Scheduler, isDurable: boolean, trace: TraceLog, neighbour?: Fleet) {
    this.#scheduler = scheduler;
    // The defaults of the server, so that no step of a deployment can wait for the removal of a dead member.
    const removeFailedAfterMs = isDurable ? 600_000 : 30_000;
    const settings = { size: 0, usesLease: true, wrongClock: 0, watchBytes: 1_024, mutation: undefined };
    this.cluster = new DriverCluster(
      scheduler,
      { ...settings, isDurable, isEmbedded: true, removeFailedAfterMs },
      trace,
      neighbour?.cluster,
    );
  }

  /** The instances that run and were not told to stop. */
  get running(): Member[] {
    return [...this.cluster.members.values()].filter(({ isUp, isLeaving }) => isUp && !isLeaving);
  }

  /** Starts an instance with a new name and address. The first one bootstraps the cluster. */
  start(): Member {
    const member = this.cluster.add();
    member.start(this.cluster.members.size === 1);
    return member;
  }

  /** Whether `embedRedis` would resolve. */
  isReady({ node, isLeaving }: Member): boolean {
    return !isLeaving && node?.isReady === true;
  }

  /** An instance with a disk can be started again with `restart`. */
  kill(member: Member): void {
    if (!this.cluster.settings.isDurable) this.cluster.dead.add(member.id);
    member.crash();
  }

  restart(member: Member): void {
    member.isLeaving = false;
    member.start(false);
  }

  /** Ends an instance as `Server.leave` does, after its clients have had `drainMs`. Resolves with whether it is still a member. */
  async stop(member: Member, drainMs: number): Promise<boolean> {
    const { isDurable } = this.cluster.settings;
    member.isLeaving = true;
    this.cluster.note(`node ${member.id} is told to stop`);
    await this.sleep(drainMs);
    const result = await member.stop();
    this.cluster.count(`departure ${result}`);
    const stays = isDurable && result !== 'left';
    if (!stays) member.leave();
    return stays;
  }

  /** Writes a new key at some instance, again and again. */
  write(): void {
    const { nowMs } = this.#scheduler;
    this.#scheduler.after(this.#scheduler.between(0, 2 * writeEveryMs), () => this.write());
    const nodes = this.running.flatMap(({ node }) => node ?? []);
    if (nodes.length === 0) return;
    const key = `key ${++this.#writes}`;
    ask(this.#scheduler.pick(nodes).connect(), 'set', key, '1').then(
      () => {
        this.acknowledged.push(key);
        this.lastWriteMs = Math.max(this.lastWriteMs, nowMs);
      },
      () => {},
    );
  }

  /** Throws a `Violation` if this instance lacks an acknowledged write. */
  async checkData({ id, node }: Member): Promise<void> {
    const keys = [...this.acknowledged];
    const found = await ask(node!.connect(), 'exists', ...keys);
    if (Number(found) !== keys.length)
      throw new Violation('linearizability', `node ${id} has ${Number(found)} of ${keys.length} acknowledged writes`);
  }

  /** Throws a `Violation` if this is not true in time. */
  async until(what: string, withinMs: number, isTrue: () => boolean): Promise<void> {
    for (const endMs = this.#scheduler.nowMs + withinMs; !isTrue(); await this.sleep(20))
      if (this.#scheduler.nowMs > endMs)
        throw new Violation('liveness', `waited ${withinMs} ms for ${what}: ${this.cluster.describe()}`);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#scheduler.after(ms, resolve);
    });
  }

  /** Ends all processes. */
  end(): void {
    for (const { process } of this.cluster.members.values()) process?.end();
  }
}
