import { SeededRandom } from '#base';
import { settle } from '../platform/turn.ts';
import type { RunResult } from '../raft/run.ts';
import { Scheduler } from '../scheduler.ts';
import { TraceLog } from '../trace.ts';
import { Violation } from '../violation.ts';
import { Fleet } from './fleet.ts';
import { voterLimit } from './layout.ts';
import { meet } from './meeting.ts';
import type { Member } from './member.ts';

/*
 * Generates the life of an application with an embedded cluster, and checks what docs/embedded.md promises: no acknowledged write is
 * lost, writes continue after each step, and the younger of two clusters stops. Steps follow each other without a pause, or after up
 * to three seconds.
 */

export interface DeploymentResult extends Omit<RunResult, 'summary'> {
  readonly summary: {
    readonly simulatedSeconds: number;
    /** The number of acknowledged writes. */
    readonly operations: number;
    /** How often each step and each event has happened. */
    readonly counts: ReadonlyMap<string, number>;
  };
}

const steps = ['start', 'replace', 'roll', 'stop', 'shrink', 'kill', 'kill', 'restart', 'split', 'takeover'] as const;
const maxInstances = 8;
/** Time limits in milliseconds. Both are shorter than the time after which a dead member is removed. */
const readyMs = 20_000;
const writeMs = 10_000;

/** Errors inside the run are part of the result. The promise does not reject. */
export async function simulateDeployment(options: {
  readonly seed: number;
  readonly traceLines?: number;
}): Promise<DeploymentResult> {
  await settle();
  const { seed, traceLines = 0 } = options;
  const scheduler = new Scheduler(new SeededRandom(seed));
  const trace = new TraceLog(traceLines);
  const deployment = new Deployment(scheduler, trace);
  const { fleet, fleets } = deployment;
  let isOver = false;
  fleet.cluster.watch(deployment.go().then(() => (isOver = true)));
  const found = (): Violation | undefined => fleets.find(({ cluster }) => cluster.violation)?.cluster.violation;
  try {
    while (!isOver && !found() && scheduler.step(Number.POSITIVE_INFINITY)) await settle();
  } catch (error) {
    fleet.cluster.fail(new Violation('exception', String((error as Error).stack ?? error)));
  }
  const failed = found();
  const violation = failed && { check: failed.check, message: failed.message, atMs: scheduler.nowMs };
  for (const one of fleets) one.end();
  const { counts } = fleet.cluster;
  const summary = { simulatedSeconds: scheduler.nowMs / 1_000, operations: fleet.acknowledged.length, counts };
  return { seed, violation, digest: trace.digest(), trace: trace.lines(), summary };
}

class Deployment {
  readonly fleet: Fleet;
  readonly fleets: Fleet[];
  readonly #scheduler: Scheduler;
  readonly #trace: TraceLog;
  readonly #isDurable: boolean;
  /** The instances that were killed, and how many more kills the cluster must survive. */
  #killed: Member[] = [];
  #survives = 0;

  constructor(scheduler: Scheduler, trace: TraceLog) {
    this.#scheduler = scheduler;
    this.#trace = trace;
    this.#isDurable = scheduler.chance(0.4);
    this.fleet = new Fleet(scheduler, this.#isDurable, trace);
    this.fleets = [this.fleet];
  }

  async go(): Promise<void> {
    const { fleet } = this;
    const scheduler = this.#scheduler;
    fleet.write();
    await this.#start(scheduler.pick([3, 3, 3, 4, 5, 6]));
    for (let left = 4 + scheduler.below(7); left > 0; left--) {
      const step = scheduler.pick(steps);
      fleet.cluster.note(`step ${step}, ${this.#isDurable ? 'on disk' : 'in memory'}`);
      if (await this.#take(step)) fleet.cluster.count(step);
      // The next step often comes before the cluster has had time for anything.
      if (scheduler.chance(0.5)) continue;
      await this.#writes(step);
      await fleet.sleep(scheduler.between(0, 3_000));
    }
    await this.#writes('the last step');
    for (const member of fleet.running) {
      await fleet.until(`node ${member.id} to be ready`, readyMs, () => fleet.isReady(member));
      await fleet.checkData(member);
    }
  }

  /** Returns false if the step is not possible, or if the manual promises nothing for it now. */
  async #take(step: (typeof steps)[number]): Promise<boolean> {
    const { fleet } = this;
    const scheduler = this.#scheduler;
    const { running } = fleet;
    const some = (count: number): Member[] => {
      const rest = [...running];
      return Array.from({ length: count }, () => rest.splice(scheduler.below(rest.length), 1)[0]!);
    };
    switch (step) {
      case 'start':
        if (running.length >= maxInstances) return false;
        await this.#start(1 + scheduler.below(2));
        return true;
      case 'replace':
        // All new instances first. The old ones end together, or one after the other.
        if (2 * running.length > maxInstances) return false;
        await this.#start(running.length);
        await this.#stop(running, scheduler.pick([0, 2_000]));
        return true;
      case 'roll':
        for (const member of some(running.length)) {
          await this.#start(1);
          await this.#stop([member], 0);
        }
        return true;
      case 'stop':
      case 'shrink':
        if (running.length === 1) return false;
        await this.#stop(some(step === 'stop' ? 1 : 1 + scheduler.below(running.length - 1)), scheduler.pick([0, 500]));
        return true;
      case 'kill': {
        if (this.#survives === 0) return false;
        const [member] = some(1) as [Member];
        this.#survives--;
        this.#killed.push(member);
        fleet.kill(member);
        await fleet.sleep(scheduler.between(0, 500));
        if (scheduler.chance(0.4)) return true;
        await this.#start(1);
        // The moment at which the replacement is ready is the worst one for the next crash.
        if (scheduler.chance(0.5)) await this.#take('kill');
        return true;
      }
      case 'restart': {
        const member = this.#isDurable ? this.#killed.pop() : undefined;
        if (member) await this.#restart([member]);
        return member !== undefined;
      }
      case 'split':
        return this.fleets.length === 1 && this.#split();
      case 'takeover':
        return running.length >= 3 && this.#forceQuorum(some(1 + scheduler.below(Math.floor(running.length / 2))));
    }
  }

  /** Starts new instances and waits until they are ready. The cluster must then survive what its size allows. */
  async #start(count: number): Promise<void> {
    const { fleet } = this;
    const started = Array.from({ length: count }, () => fleet.start());
    await fleet.until('new instances to be ready', readyMs, () => started.every((member) => fleet.isReady(member)));
    this.#survives = survivedBy(fleet.running.length);
  }

  async #restart(members: readonly Member[]): Promise<void> {
    const { fleet } = this;
    for (const member of members) fleet.restart(member);
    await fleet.until('restarted instances to be ready', readyMs, () => members.every((one) => fleet.isReady(one)));
  }

  /** Half of the instances call `stop`, which waits for clients. The others end on a signal. */
  async #stop(members: readonly Member[], apartMs: number): Promise<void> {
    const { fleet } = this;
    const scheduler = this.#scheduler;
    const stays = await Promise.all(
      members.map(async (member, at) => {
        await fleet.sleep(at * apartMs);
        return fleet.stop(member, scheduler.chance(0.5) ? 0 : scheduler.between(0, 1_000));
      }),
    );
    const needed = members.filter((_, at) => stays[at]);
    // An instance with a disk stays a member only if another one is down. The cluster serves again when it returns.
    if (needed.length > 0 && this.#killed.length === 0)
      throw new Violation('members', `node ${needed[0]!.id} could not leave: ${fleet.cluster.describe()}`);
    await this.#restart(needed);
    // Until the next start, an instance that was killed may count as a failure.
    const hasKilled = this.#killed.length > 0;
    this.#survives = hasKilled ? 0 : Math.min(this.#survives, survivedBy(fleet.running.length));
  }

  /** New instances bootstrap a cluster behind a partition, which heals. */
  async #split(): Promise<boolean> {
    // The clocks of the instances differ, and must agree on which cluster is older.
    await this.fleet.sleep(3_000);
    const younger = new Fleet(this.#scheduler, this.#isDurable, this.#trace, this.fleet);
    this.fleets.push(younger);
    const started = Array.from({ length: 1 + this.#scheduler.below(4) }, () => younger.start());
    younger.write();
    await younger.until('a second cluster', readyMs, () => started.every((member) => younger.isReady(member)));
    await meet(this.fleet, younger);
    return true;
  }

  /** All other instances are lost for good. If they were a majority, an operator lets these continue. */
  async #forceQuorum(survivors: readonly Member[]): Promise<boolean> {
    const { fleet } = this;
    await this.#writes('the step before a takeover');
    // Only the writes that have reached a survivor are promised.
    const promised = [...fleet.acknowledged];
    await fleet.checkData(this.#scheduler.pick(survivors));
    for (const member of fleet.running) if (!survivors.includes(member)) fleet.kill(member);
    for (const member of fleet.cluster.members.values()) if (!member.isUp) fleet.cluster.dead.add(member.id);
    this.#killed = [];
    await fleet.sleep(5_000);
    const isNeeded = fleet.cluster.leader() === undefined;
    if (isNeeded) fleet.acknowledged.splice(0, Number.POSITIVE_INFINITY, ...promised);
    if (isNeeded) await this.#scheduler.pick(survivors).node!.replica.cluster.forceQuorum();
    await this.#start(1);
    return isNeeded;
  }

  #writes(after: string): Promise<void> {
    const sinceMs = this.#scheduler.nowMs;
    return this.fleet.until(`a write after ${after}`, writeMs, () => this.fleet.lastWriteMs > sinceMs);
  }
}

/** How many instances of a cluster may be killed. */
function survivedBy(instances: number): number {
  return Math.floor((Math.min(instances, voterLimit) - 1) / 2);
}
