/**
 * Simulates complete nodes in virtual time: the parts of the server on `RaftNode`s, with their log on a simulated disk,
 * and their connections, timers and promises. `../raft/run.ts` simulates only the Raft core, with a driver of its own.
 */
import { SeededRandom } from '#base';
import type { Store } from '#store';
import type { CacheAction } from '../checker/cache-model.ts';
import { type CacheFault, judgeCache } from '../checker/judge-cache.ts';
import { SearchLimitError } from '../checker/search.ts';
import { HistoryRecorder } from '../history.ts';
import type { SimulatedNode } from '../platform/simulated-node.ts';
import { settle } from '../platform/turn.ts';
import type { RunResult } from '../raft/run.ts';
import type { Recording } from '../recording.ts';
import { Scheduler } from '../scheduler.ts';
import { TraceLog } from '../trace.ts';
import { Violation } from '../violation.ts';
import { Applications } from './applications.ts';
import { DriverClient } from './clients.ts';
import { DriverCluster, type DriverSettings } from './cluster.ts';
import { Expiry, type ExpiryWorld } from './expiry.ts';
import { DriverFaults, drawFaults, machineFaults, scriptFaults } from './faults.ts';
import { LeaseReaders } from './lease-readers.ts';
import { Locks } from './locks.ts';
import { Messages } from './messages.ts';
import { DriverOperator } from './operator.ts';
import type { DriverRunOptions, DriverRunResult } from './options.ts';
import { Pipelines, type PipelineWorld } from './pipelines.ts';
import { Publishers } from './publishers.ts';
import {
  collections,
  counter,
  deposit,
  newAccounts,
  type RequestWorld,
  read,
  registers,
  storedValue,
  write,
} from './requests.ts';

/** A run has at least 500 operations per minute. */
const msPerOperation = 120;

/** A run should have 10 faults per minute. Some are possible only in certain states or sizes of the cluster. */
const msPerFault = 6_000;
const maxExtensions = 4;

/**
 * Each operation of unknown outcome doubles the states that accounts can be in: with about 18, a checker cannot judge
 * them.
 */
const maxOpenPerAccounts = 12;

/** Virtual time in which the repaired cluster must be complete and serve every client. */
const recoveryMs = 60_000;

/** Errors inside the run are part of the result. The promise does not reject. */
export async function simulateDriver(options: DriverRunOptions): Promise<DriverRunResult> {
  await settle();
  const run = new DriverRun(options);
  const { trace } = run;
  let violation: RunResult['violation'];
  try {
    await run.go();
  } catch (error) {
    const check = error instanceof Violation ? error.check : 'exception';
    const message = error instanceof Violation ? error.message : String((error as Error).stack ?? error);
    const { nowMs } = run.scheduler;
    violation = { check, message, atMs: error instanceof Violation ? (error.atMs ?? nowMs) : nowMs };
    trace.add(nowMs, `VIOLATION ${check}: ${message}`);
  }
  run.end();
  return { seed: options.seed, violation, digest: trace.digest(), trace: trace.lines(), summary: run.summary() };
}

class DriverRun {
  readonly scheduler: Scheduler;
  readonly trace: TraceLog;
  readonly #durationMs: number;
  readonly #recording: Recording | undefined;
  readonly #settings: DriverSettings;
  readonly #cluster: DriverCluster;
  readonly #operator: DriverOperator;
  readonly #faults: DriverFaults;
  readonly #history = new HistoryRecorder<CacheAction>(() => this.scheduler.nowMs);
  readonly #messages: Messages;
  readonly #expiry: Expiry;
  readonly #locks: Locks | undefined;
  readonly #pipelines: Pipelines;
  readonly #publishers: Publishers | undefined;
  readonly #applications: Applications;
  readonly #clients: DriverClient[] = [];
  readonly #valueLength: number;
  readonly #hasPipelines: boolean;
  #accounts = newAccounts(1);
  /** Operations on accounts that have an unknown outcome. */
  #openTransfers = 0;
  #clientIds = 0;
  #values = 0;
  /** Number of promises of nodes that clients wait for. */
  #waiting = 0;
  #isHealed = false;

  constructor(options: DriverRunOptions) {
    const scheduler = new Scheduler(new SeededRandom(options.seed));
    const { mutation } = options;
    const size = scheduler.pick([3, 3, 3, 4, 5, 5, 7]);
    const isDurableBySeed = scheduler.chance(0.7);
    const isDurable = options.isDurable ?? isDurableBySeed;
    const mix = drawFaults(scheduler, isDurableBySeed);
    // This has random numbers of its own, so the runs of all other seeds are as they were before these faults existed.
    const special = new SeededRandom(~options.seed);
    const isOfMachines = special.below(8) === 0;
    const isOfScripts = options.faults ? options.faults.includes('comeback') : !isOfMachines && special.below(16) === 0;
    const faultEveryMs = scheduler.pick([1_000, 3_000, 6_000]);
    const usesLease = scheduler.chance(0.6) || mutation === 'lease-with-wild-clocks';
    const hasRightClocks = options.hasRightClocks ?? (options.seed % 4 === 0 && mutation !== 'lease-with-wild-clocks');
    this.scheduler = scheduler;
    this.trace = new TraceLog(options.traceLines ?? 0);
    this.#valueLength = scheduler.pick([0, 500, 4000]);
    this.#hasPipelines = options.hasPipelines ?? false;
    this.#durationMs = options.durationMs ?? 60_000;
    this.#settings = {
      size: options.size ?? size,
      isDurable,
      ...(options.neverEvicts && { neverEvicts: true }),
      usesLease,
      mutation,
      // If the clock of the first node is ahead, so is log time, which then hides how long no node was running.
      wrongClock: scheduler.chance(0.3) ? 1 + Number(isDurable) + scheduler.below(3 - Number(isDurable)) : 0,
      watchBytes: scheduler.pick([1_024, 4_096, 65_536]),
      ...(isOfMachines ? { maxPending: 2, usesScripts: true } : {}),
      ...(isOfScripts || this.#hasPipelines ? { usesScripts: true } : {}),
      // Notifications keep the writes of a script from being merged, so half of the runs have none.
      ...(this.#hasPipelines && { notifies: options.seed % 2 === 1, readsAtLease: usesLease }),
      ...(this.#hasPipelines && special.below(4) === 0 ? { maxPending: 2 + special.below(3) } : {}),
      ...(options.faults?.includes('lost majority') ? { reusesNames: true } : {}),
      ...(hasRightClocks ? { hasRightClocks, wrongClock: 0 } : {}),
      overloadPausesMs: options.overloadPausesMs,
    };
    this.#cluster = new DriverCluster(scheduler, this.#settings, this.trace);
    this.#recording = options.recording;
    this.#cluster.connections.recording = options.recording;
    const world: ExpiryWorld = {
      scheduler,
      members: () => this.#cluster.staying(),
      renewals: () => this.#cluster.renewals.count,
      watch: (promise) => this.#cluster.watch(promise),
      fail: (violation) => this.#cluster.fail(violation),
    };
    this.#expiry = new Expiry(world);
    this.#locks = hasRightClocks ? new Locks(world) : undefined;
    this.#cluster.onChange = (change) => this.#locks?.changed(change);
    if (usesLease)
      this.#cluster.leaseReaders = new LeaseReaders({
        ...world,
        members: () => this.#cluster.members.values(),
        isOver: () => this.#isHealed,
        counted: (what) => this.#cluster.count(what),
      });
    const ofPipelines: PipelineWorld = {
      ...world,
      leader: () => this.#cluster.leader()?.member,
      counted: (what) => this.#cluster.count(what),
    };
    this.#messages = new Messages(ofPipelines, this.#cluster.connections);
    this.#pipelines = new Pipelines(ofPipelines);
    this.#publishers = this.#hasPipelines
      ? new Publishers(ofPipelines, this.#cluster.connections, this.#settings.notifies)
      : undefined;
    this.#applications = new Applications({
      scheduler,
      usesLease,
      history: this.#history,
      log: this.#cluster.log,
      members: () => this.#cluster.staying(),
      quality: () => this.#cluster.connections.quality,
      writeSlowly: (ms) => {
        const leader = this.#cluster.slowCommits(ms);
        for (const key of leader === undefined ? [] : registers)
          this.#cluster.watch(this.#newClient().send(write(this.#requestWorld, key), leader));
      },
      note: (text) => this.#cluster.note(text),
      counted: (what) => this.#cluster.count(what),
      isQuiet: () => this.#isQuiet,
      watch: (promise) => this.#cluster.watch(promise),
      nextClient: () => ++this.#clientIds,
      nextValue: () => this.#requestWorld.nextValue(),
    });
    this.#cluster.onStarted = (node) => {
      if (this.#publishers) this.#cluster.watch(this.#publishers.join(node));
    };
    this.#cluster.onRenewed = (store) => this.#beginAgain(store);
    this.#operator = new DriverOperator(this.#cluster);
    this.#operator.isRestless = options.isRestless ?? true;
    this.#faults = new DriverFaults(
      this.#cluster,
      this.#operator,
      options.faults ?? (isOfMachines ? machineFaults : isOfScripts ? scriptFaults : mix),
      options.faultEveryMs ?? faultEveryMs,
    );
    this.#cluster.note(`seed=${options.seed} ${JSON.stringify(this.#settings)}`);
  }

  async go(): Promise<void> {
    const { scheduler } = this;
    this.#cluster.add().start(true);
    this.#operator.start();
    for (let i = scheduler.below(3) + 2; i > 0; i--) this.#clients.push(this.#newClient());
    for (const client of this.#clients) this.#cluster.watch(client.work());
    await this.#await(scheduler.nowMs + recoveryMs, 'the cluster to be founded', () => this.#isWhole());
    this.#cluster.onElected = () => this.#probeLeaders();
    if (this.#hasPipelines) this.#faults.onPlanned = (inMs) => this.#sendAround(inMs);
    this.#faults.start();
    this.#publish();
    this.#applications.start();
    this.#cluster.leaseReaders?.start();
    await this.#work(scheduler.nowMs + this.#durationMs);
    // Extend a run with few operations or faults until it is meaningful.
    while (this.#history.size < this.#durationMs / msPerOperation) await this.#work(scheduler.nowMs + 1_000);
    const latestMs = scheduler.nowMs + maxExtensions * this.#durationMs;
    while (this.#faults.count < this.#durationMs / msPerFault && scheduler.nowMs < latestMs)
      await this.#work(scheduler.nowMs + 1_000);
    for (const client of this.#clients) client.stop();
    this.#operator.isRestless = false;
    this.#isHealed = true;
    this.#faults.heal();
    this.#applications.heal();
    await this.#recover();
    this.#judge();
  }

  /** Ends all processes, so that nothing of this run remains in the event loop. */
  end(): void {
    this.#applications.end();
    for (const { process } of this.#cluster.members.values()) process?.end();
  }

  summary(): DriverRunResult['summary'] {
    const { size, isDurable, usesLease } = this.#settings;
    const { delivered, dropped } = this.#cluster.connections;
    const { counts } = this.#cluster;
    return {
      size,
      isDurable,
      usesLease,
      simulatedSeconds: this.scheduler.nowMs / 1_000,
      operations: this.#history.size,
      faults: this.#faults.count,
      crashes: this.#faults.crashes,
      changes: counts.get('membership change') ?? 0,
      snapshots: counts.get('snapshot') ?? 0,
      counts,
      told: this.#cluster.told,
      published: this.#messages.published,
      delivered,
      dropped,
    };
  }

  /** Processes the events until `endMs`. Between two events, all promises that can continue do so. */
  async #work(endMs: number): Promise<void> {
    while (this.scheduler.step(endMs)) {
      await settle();
      this.#recording?.poll(this.scheduler.nowMs, () => this.#cluster.views(), this.#cluster.connections.cuts);
      if (this.#cluster.violation !== undefined) throw this.#cluster.violation;
    }
  }

  async #await(deadlineMs: number, what: string, isTrue: () => boolean): Promise<void> {
    while (!isTrue()) {
      if (this.scheduler.nowMs >= deadlineMs)
        throw new Violation('liveness', `waited ${recoveryMs} ms for ${what}: ${this.#cluster.describe()}`);
      await this.#work(Math.min(deadlineMs, this.scheduler.nowMs + 20));
    }
  }

  #isWhole(): boolean {
    return (
      !this.#operator.isReplacing && this.#cluster.staying().length === this.#settings.size && this.#cluster.isWhole()
    );
  }

  get #isQuiet(): boolean {
    return this.scheduler.nowMs < this.#cluster.quietUntilMs;
  }

  #newClient(): DriverClient {
    return new DriverClient({
      ...this.#requestWorld,
      history: this.#history,
      members: () => this.#cluster.staying(),
      note: (text) => this.#cluster.note(text),
      leftOpen: (keys) => {
        if (keys !== this.#accounts.name || ++this.#openTransfers % maxOpenPerAccounts !== 0) return;
        this.#cluster.count('new accounts');
        this.#accounts = newAccounts(1 + this.#openTransfers / maxOpenPerAccounts);
      },
      nextClient: () => ++this.#clientIds,
      isQuiet: () => this.#isQuiet,
      waiting: (change) => {
        this.#waiting += change;
      },
    });
  }

  get #requestWorld(): RequestWorld {
    const { usesLease, usesScripts, mutation } = this.#settings;
    return {
      scheduler: this.scheduler,
      accounts: () => this.#accounts,
      usesLease,
      usesScripts: usesScripts ?? false,
      skipsBarrier: ({ replica }) =>
        mutation === 'read-at-followers' ||
        (mutation === 'read-without-barrier' && replica.log.status().role === 'leader'),
      // Some values are long, so that the log fills its segments.
      nextValue: () => String(++this.#values).padEnd(this.#values % 2 === 0 ? this.#valueLength : 0, '.'),
    };
  }

  /** At random times, publishes messages and sends pipelines on a running node, or writes a value with a short time to live. */
  #publish(): void {
    const { scheduler } = this;
    scheduler.after(scheduler.between(10, 600), () => {
      if (this.#isHealed) return;
      this.#publish();
      if (this.#isQuiet) return;
      if (scheduler.chance(0.1)) this.#expiry.write();
      if (this.#locks && scheduler.chance(0.2)) this.#locks.take(scheduler.pick(this.#cluster.staying()));
      const member = scheduler.pick([...this.#cluster.members.values()]);
      if (member.node === undefined || member.process?.isPaused) return;
      for (let count = 1 + scheduler.below(3); count > 0; count--)
        this.#messages.publish(member, this.#settings.usesScripts ?? false);
      if (this.#settings.usesScripts && scheduler.chance(this.#hasPipelines ? 0.5 : 0.1)) this.#pipelines.begin();
      if (this.#publishers && scheduler.chance(0.3)) this.#publishers.begin();
    });
  }

  /** Most faults of the order need commands that are on their way when a fault begins. */
  #sendAround(faultInMs: number): void {
    const { scheduler } = this;
    // A publisher begins with a pause.
    scheduler.after(Math.max(0, faultInMs - scheduler.between(150, 200)), () => {
      if (!this.#isHealed && !this.#isQuiet) this.#publishers?.begin();
    });
    for (const member of this.#cluster.members.values())
      scheduler.after(Math.max(0, faultInMs - scheduler.between(-10, 20)), () => {
        if (!this.#isHealed && !this.#isQuiet && member.node) this.#messages.publish(member, true);
      });
    for (let count = 2; count > 0; count--)
      scheduler.after(Math.max(0, faultInMs - scheduler.between(0, 20)), () => {
        if (!this.#isHealed && !this.#isQuiet) this.#pipelines.begin();
      });
  }

  /**
   * Stale reads are most likely after an election. As soon as the new leader has accepted a write, this reads it
   * several times from every node that considers itself the leader.
   */
  #probeLeaders(): void {
    for (const delayMs of [0, this.scheduler.between(0, 150), this.scheduler.between(0, 400)])
      this.scheduler.after(delayMs, () => this.#cluster.watch(this.#probe()));
  }

  async #probe(): Promise<void> {
    const world = this.#requestWorld;
    const key = this.scheduler.pick(registers);
    const elected = this.#cluster.leader()?.member;
    if (elected !== undefined) this.#locks?.take(elected);
    if (elected !== undefined) await this.#newClient().send(write(world, key), elected);
    for (const member of this.#cluster.members.values())
      if (member.node?.replica.log.status().role === 'leader')
        this.#cluster.watch(this.#newClient().send(read(world, key), member));
  }

  async #recover(): Promise<void> {
    await this.#await(this.scheduler.nowMs + 3 * recoveryMs, 'the disks to work', () => this.#faults.stalls.open === 0);
    const deadline = this.scheduler.nowMs + recoveryMs;
    await this.#await(deadline, 'the clients to finish', () => this.#clients.every((client) => client.isIdle));
    const client = this.#newClient();
    for (const key of [...registers, counter, ...this.#accounts.keys])
      await this.#serve(deadline, `a read of ${key}`, () => client.send(read(this.#requestWorld, key)));
    await this.#serve(deadline, 'a write', () => client.send(deposit(this.#requestWorld)));
    await this.#await(deadline, 'all members to be level', () => this.#isWhole());
    // A voter that works is only replaced some time after the last change.
    const isSpread = (): boolean => this.#isWhole() && this.#cluster.isSpread();
    await this.#await(this.scheduler.nowMs + 2 * recoveryMs, 'the voters to be spread over the zones', isSpread);
    await this.#await(deadline, 'every promise to be settled', () => this.#waiting === 0);
    await this.#reachAll(deadline);
    const nodes = (): SimulatedNode[] => this.#cluster.staying().flatMap(({ node }) => node ?? []);
    await this.#await(deadline, 'every watch to be level', () => this.#applications.isLevel(nodes()));
    await this.#await(
      this.scheduler.nowMs + recoveryMs,
      'the replies to all pipelines',
      () => this.#pipelines.open === 0,
    );
  }

  /** Requires that messages published on the repaired cluster reach every node. */
  async #reachAll(deadlineMs: number): Promise<void> {
    const { nowMs } = this.scheduler;
    await this.#await(deadlineMs, 'messages to reach all nodes', () =>
      this.#messages.reachAll(this.#cluster.staying(), nowMs),
    );
  }

  /** Repeats a request until it succeeds, because the repaired cluster may still be electing a leader. */
  async #serve(deadlineMs: number, what: string, ask: () => Promise<boolean>): Promise<void> {
    let isServed = false;
    const serve = async (): Promise<void> => {
      while (!isServed && this.scheduler.nowMs < deadlineMs) isServed = await ask();
    };
    this.#cluster.watch(serve());
    await this.#await(deadlineMs, what, () => isServed);
  }

  /** Begins a new period of the history, whose first writes are the values that the cluster has kept. */
  #beginAgain(store: Store): void {
    this.#history.beginAgain();
    const accounts = Array.from({ length: 1 + this.#openTransfers / maxOpenPerAccounts }, (_, i) => newAccounts(1 + i));
    const singles = [...registers, counter].map((key) => ({ name: key, keys: [key] }));
    for (const { name, keys } of [...singles, ...accounts]) {
      const action = keys.flatMap((key) => storedValue(store, key) ?? []);
      if (action.length > 0) this.#history.ok(this.#history.invoke('survivor', name, action), action);
    }
  }

  #judge(): void {
    const isCounter = (key: string): boolean => !(registers as readonly string[]).includes(key);
    let fault: CacheFault | undefined;
    try {
      for (const [period, operations] of this.#history.periods().entries()) {
        // `#beginAgain` does not describe the collections that were kept.
        const skipped = period > 0 && this.#settings.neverEvicts ? collections : [];
        fault ??= judgeCache(
          operations.filter(({ key }) => !skipped.includes(key)),
          isCounter,
        );
      }
    } catch (error) {
      if (!(error instanceof SearchLimitError)) throw error;
      this.#cluster.count('not judged');
    }
    if (fault === undefined) return;
    const atMs = fault.position === undefined ? undefined : this.#history.timeOf(fault.position);
    throw new Violation('linearizability', fault.message, atMs);
  }
}
