import { ReadLevel } from '#protocol';
import { ask } from '../platform/ask.ts';
import { VirtualProcess } from '../platform/process.ts';
import type { SimulatedNode } from '../platform/simulated-node.ts';
import type { Scheduler } from '../scheduler.ts';
import { type CallWorld, ClientCalls } from './calls.ts';
import type { ChangeLog } from './change-log.ts';
import { NearClient, type NearWorld, seldomKeys } from './near-client.ts';
import { newAccounts } from './requests.ts';
import { Watcher } from './watcher.ts';

export interface ApplicationWorld extends CallWorld, Omit<NearWorld, 'longestLagMs'> {
  readonly log: ChangeLog;
  /** Whether the clocks are accurate enough for leases. */
  readonly usesLease: boolean;
  /** Writes each register, and delays the commit by `ms`. */
  writeSlowly(ms: number): void;
  watch(promise: Promise<unknown>): void;
}

/** The faults of applications. Each is counted. */
const faults = [
  ...(['client pause', 'client sleep', 'client jump', 'client end'] as const),
  ...(['client silence', 'client lag', 'client drop', 'client cut', 'client offline', 'client rush'] as const),
];

/** All events that are counted here. */
export const applicationEvents: readonly string[] = [
  ...faults,
  ...['watch event', 'watch resumed', 'watch compacted', 'near hit (local)', 'near hit (lease)', 'near drop'],
];

/** One application. Its process ends at random times and is restarted. */
interface Application {
  process: VirtualProcess;
  calls: ClientCalls;
  /** Some machines sleep, and the clocks of others are set. No clock can detect both together. */
  readonly sleeps: boolean;
  /** Keeps values for the duration of a lease. */
  readonly isLent: boolean;
  readonly run: (process: VirtualProcess, calls: ClientCalls) => Promise<void>;
}

/** Applications with watches or near caches. Each has its own process and faults. */
export class Applications {
  readonly #world: ApplicationWorld;
  readonly #all: Application[] = [];
  /** Watchers whose copy was not compared with that of a node yet. */
  readonly #watchers = new Set<Watcher>();
  #isHealed = false;
  #isOver = false;

  constructor(world: ApplicationWorld) {
    this.#world = world;
  }

  start(): void {
    const { scheduler, log, counted, usesLease } = this.#world;
    const filters = [
      { prefix: Buffer.from('') },
      { prefix: Buffer.from('short') },
      { keys: newAccounts(1).keys.map((key) => Buffer.from(key)) },
    ];
    for (let i = 1 + scheduler.below(2); i > 0; i--) {
      const watcher = new Watcher(scheduler.pick(filters), log, counted);
      this.#watchers.add(watcher);
      this.#add(false, (process, calls) => watcher.run(calls, process, (keys) => readRevisions(calls, keys)));
    }
    // Allows for the slowest clocks, and for a pause of both the node and the client.
    const world = { ...this.#world, longestLagMs: usesLease ? 15_000 : 25_000 };
    const levels = ['lease', 'local'] as const;
    // The leader lends its lease to near caches all the time. This would hide faults in the shorter leases of followers.
    const lends = usesLease && scheduler.chance(0.75);
    for (const level of lends ? (['lease', scheduler.pick(levels)] as const) : (['local'] as const))
      this.#add(level === 'lease', (process, calls) =>
        new NearClient(world, process, calls, level).work(() => this.#isOver),
      );
    this.#writeSeldom();
    this.#trouble();
  }

  /** Ends all faults. */
  heal(): void {
    this.#isHealed = true;
    for (const { process } of this.#all) process.resume();
  }

  /** Whether all copies were compared with a node at the same position. Throws a `Violation` if one differs. */
  isLevel(nodes: readonly SimulatedNode[]): boolean {
    for (const watcher of this.#watchers) {
      const node = nodes.find(({ replica }) => replica.stateMachine.appliedIndex === watcher.position?.index);
      if (node === undefined) continue;
      watcher.compare((key) => node.replica.stateMachine.read(Buffer.from(key))?.revision);
      this.#watchers.delete(watcher);
    }
    return this.#watchers.size === 0;
  }

  end(): void {
    this.#isOver = true;
    for (const { process } of this.#all) process.end();
  }

  #add(isLent: boolean, run: Application['run']): void {
    const application = { ...this.#begin(), sleeps: this.#world.scheduler.chance(0.5), isLent, run };
    this.#all.push(application);
    this.#world.watch(run(application.process, application.calls));
  }

  #begin(): Pick<Application, 'process' | 'calls'> {
    const { scheduler, usesLease } = this.#world;
    // Leases allow clock rates to differ by a tenth.
    const rate = usesLease ? scheduler.between(0.99, 1.01) : scheduler.between(0.8, 1.25);
    const process = new VirtualProcess(scheduler, rate, scheduler.between(-1_000, 1_000));
    return { process, calls: new ClientCalls(this.#world, process) };
  }

  /** Writes keys that are read often and changed rarely. */
  #writeSeldom(): void {
    const { scheduler } = this.#world;
    scheduler.after(scheduler.between(100, 1_500), () => {
      if (this.#isHealed || this.#isOver) return;
      this.#writeOne();
      this.#writeSeldom();
    });
  }

  #writeOne(): void {
    const { scheduler, members, watch } = this.#world;
    const { node, process } = scheduler.pick(members());
    if (node !== undefined && !process?.isPaused && !this.#world.isQuiet())
      watch(ask(node.connect(), 'set', scheduler.pick(seldomKeys), 'x').catch(() => {}));
  }

  #trouble(): void {
    const { scheduler, counted } = this.#world;
    scheduler.after(scheduler.between(100, 4_000), () => {
      if (this.#isHealed || this.#isOver) return;
      const fault = scheduler.pick(faults);
      if (this.#inflict(fault, scheduler.pick(this.#all), scheduler)) counted(fault);
      this.#trouble();
    });
  }

  /** Returns false if the fault is not possible now. */
  #inflict(fault: (typeof faults)[number], application: Application, scheduler: Scheduler): boolean {
    const { process, calls, sleeps } = application;
    switch (fault) {
      case 'client pause':
        process.pause(scheduler.between(10, 2_500));
        return true;
      case 'client sleep':
        if (sleeps) process.sleep(scheduler.between(10, 2_500));
        return sleeps;
      case 'client jump':
        if (!sleeps) process.setWall(scheduler.between(-5_000, 5_000));
        return !sleeps;
      case 'client silence':
        return calls.disturb('silence');
      case 'client lag':
        return calls.disturb('lag');
      case 'client drop':
        return calls.disturb('drop');
      case 'client cut':
        return calls.disturb('cut');
      case 'client offline':
        this.#cutOff(calls, scheduler);
        return true;
      case 'client end':
        this.#restart(application, scheduler.between(1, 5_000));
        return true;
      case 'client rush':
        return this.#rush(scheduler);
    }
  }

  /** Much changes meanwhile, so that a node may no longer know all that the client has missed. */
  #cutOff(calls: ClientCalls, scheduler: Scheduler): void {
    const forMs = scheduler.between(500, 4_500);
    calls.cutOff(forMs);
    for (let count = scheduler.below(30); count > 0; count--)
      scheduler.after(scheduler.between(0, forMs), () => this.#isHealed || this.#writeOne());
  }

  #restart(application: Application, afterMs: number): void {
    application.process.end();
    this.#world.scheduler.after(afterMs, () => {
      // If two faults end a client at the same time, only one new client starts. Otherwise no fault would end the
      // second one.
      if (this.#isOver || !application.process.isEnded) return;
      Object.assign(application, this.#begin());
      this.#world.watch(application.run(application.process, application.calls));
    });
  }

  /**
   * Ends all clients with leases, starts slow writes, and restarts the clients together while the writes are in
   * progress.
   */
  #rush(scheduler: Scheduler): boolean {
    const lent = this.#all.filter(({ isLent }) => isLent);
    // Long enough for their leases to expire, so that no client observes the writes.
    const goneMs = scheduler.between(1_000, 1_500);
    const slowMs = scheduler.between(100, 250);
    for (const application of lent) {
      this.#restart(application, goneMs);
      scheduler.after(goneMs + 0.6 * slowMs, () => this.#isHealed || application.calls.disturb('lag'));
    }
    if (lent.length > 0) scheduler.after(goneMs - 20, () => this.#isHealed || this.#world.writeSlowly(slowMs));
    return lent.length > 0;
  }
}

/** Repeats a read until it succeeds. */
async function readRevisions(calls: ClientCalls, keys: readonly string[]): Promise<readonly number[]> {
  const bytes = keys.map((key) => Buffer.from(key));
  for (;;) {
    try {
      const found = await calls.ask(
        () => calls.any(),
        ({ replica }) => replica.router.readMany(bytes, { level: ReadLevel.linearizable }),
      );
      return found.map((entry) => entry?.revision ?? 0);
    } catch {
      await calls.pause();
    }
  }
}
