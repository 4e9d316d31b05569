/**
 * Simulates the Raft core. The seed selects the cluster, its settings, its faults and its clients. After the faults,
 * the run repairs everything, requires that the cluster becomes available again, and checks the results of the clients.
 */
import { AssertionError, SeededRandom } from '#base';
import { checkLinearizable } from '../checker/check.ts';
import { type RegisterAction, registerModel } from '../checker/model.ts';
import { renderExplanation } from '../checker/render.ts';
import { HistoryRecorder } from '../history.ts';
import type { Recording } from '../recording.ts';
import { Scheduler } from '../scheduler.ts';
import { TraceLog } from '../trace.ts';
import { type Check, Violation } from '../violation.ts';
import { Checkers } from './checkers.ts';
import { keys, SimClient } from './clients.ts';
import { Cluster } from './cluster.ts';
import { type FaultPlan, Faults } from './faults.ts';
import type { Mutation } from './mutation.ts';
import type { SimNode } from './node.ts';
import { Operator } from './operator.ts';
import type { NodeSettings } from './world.ts';

export interface RunOptions {
  readonly seed: number;
  /** A known bug to plant. Default none. */
  readonly mutation?: Mutation | undefined;
  /** Checks to skip. Default none. */
  readonly without?: readonly Check[];
  /** Overrides the settings that the seed selects. */
  readonly settings?: Partial<Omit<NodeSettings, 'mutation'>>;
  readonly faults?: Partial<FaultPlan>;
  /** Number of voters. Default: selected by the seed. */
  readonly size?: number;
  /** Number of trace lines to keep. Default 0. The digest is always computed. */
  readonly traceLines?: number;
  /** Records the run. Default none. */
  readonly recording?: Recording | undefined;
  /** Duration of the phase with faults, in virtual milliseconds. Default 4000. */
  readonly durationMs?: number;
}

export interface RunResult {
  readonly seed: number;
  /** Undefined if all checks passed. */
  readonly violation: { readonly check: Check; readonly message: string; readonly atMs: number } | undefined;
  /** A digest of all events. Equal seeds have equal digests. */
  readonly digest: string;
  readonly trace: readonly string[];
  readonly summary: RunSummary;
}

/** Statistics of a run, which show whether it was meaningful. */
export interface RunSummary {
  readonly size: number;
  readonly isAsync: boolean;
  readonly isDurable: boolean;
  readonly elections: number;
  readonly committed: number;
  readonly operations: number;
  readonly delivered: number;
  readonly dropped: number;
  readonly changes: number;
  readonly crashes: number;
  /** How often each kind of fault occurred. */
  readonly faults: ReadonlyMap<string, number>;
}

/** Virtual time in which the repaired cluster must be complete and serve every client. */
const recoveryMs = 20_000;
/** Number of events after which a run is considered endless. */
const maxTraceLines = 3_000_000;

/** Errors inside the run are part of the result, and not thrown. */
export function simulate(options: RunOptions): RunResult {
  const trace = new TraceLog(options.traceLines ?? 0);
  const run = new Run(options, trace);
  let violation: RunResult['violation'];
  try {
    run.go();
  } catch (error) {
    const atMs = run.scheduler.nowMs;
    if (error instanceof Violation) {
      violation = { check: error.check, message: error.message, atMs: error.atMs ?? atMs };
    } else if (error instanceof Error) {
      const where = error instanceof AssertionError ? '' : `\n${error.stack}`;
      violation = { check: 'exception', message: `${error.name}: ${error.message}${where}`, atMs };
    } else throw error;
  }
  if (violation !== undefined) trace.add(run.scheduler.nowMs, `VIOLATION ${violation.check}: ${violation.message}`);
  return { seed: options.seed, violation, digest: trace.digest(), trace: trace.lines(), summary: run.summary() };
}

class Run {
  readonly scheduler: Scheduler;
  readonly #options: RunOptions;
  readonly #trace: TraceLog;
  readonly #size: number;
  readonly #cluster: Cluster;
  readonly #checkers: Checkers;
  readonly #operator: Operator;
  readonly #faults: Faults;
  readonly #history = new HistoryRecorder<RegisterAction>(() => this.scheduler.nowMs);
  readonly #clients: SimClient[] = [];
  #contexts = 0;
  #clientIds = 0;
  #values = 0;

  constructor(options: RunOptions, trace: TraceLog) {
    const scheduler = new Scheduler(new SeededRandom(options.seed));
    this.scheduler = scheduler;
    this.#options = options;
    this.#trace = trace;
    const size = scheduler.pick([1, 2, 3, 3, 3, 3, 3, 4, 5, 5]);
    const settings = { ...drawSettings(scheduler), ...options.settings, mutation: options.mutation };
    const plan = { ...drawFaults(scheduler), ...options.faults };
    this.#size = options.size ?? size;
    this.#checkers = new Checkers({
      nodes: () => [...this.#cluster.nodes.values(), ...this.#cluster.removed],
      without: new Set(options.without),
    });
    this.#cluster = new Cluster(scheduler, settings, this.#checkers, trace);
    this.#operator = new Operator(this.#cluster, this.#size);
    this.#faults = new Faults(this.#cluster, this.#operator, plan);
    trace.add(0, `seed=${options.seed} size=${this.#size} ${JSON.stringify(settings)} ${JSON.stringify(plan)}`);
  }

  go(): void {
    const { scheduler } = this;
    if (this.#options.recording !== undefined) this.#cluster.record(this.#options.recording);
    this.#cluster.bootstrap(this.#size);
    this.#operator.start();
    for (let i = scheduler.below(3) + 2; i > 0; i--) this.#clients.push(this.#newClient());
    for (const client of this.#clients) client.start();
    this.#cluster.onElected = () => this.#probeLeaders();
    this.#faults.start();
    this.#runUntil(this.#options.durationMs ?? 4_000);
    for (const client of this.#clients) client.stop();
    this.#faults.heal();
    this.#recover();
    this.#judge();
  }

  summary(): RunSummary {
    const { settings, delivered, dropped } = this.#cluster;
    return {
      size: this.#size,
      isAsync: settings.isAsync,
      isDurable: settings.isDurable,
      elections: this.#checkers.elections,
      committed: this.#checkers.committedIndex,
      operations: this.#history.size,
      delivered,
      dropped,
      changes: this.#operator.changes,
      crashes: this.#cluster.crashes,
      faults: this.#faults.counts,
    };
  }

  #newClient(): SimClient {
    return new SimClient({
      scheduler: this.scheduler,
      history: this.#history,
      nodes: () => [...this.#cluster.nodes.values()],
      note: (text) => this.#cluster.note(text),
      nextContext: () => ++this.#contexts,
      nextClient: () => ++this.#clientIds,
      nextValue: () => String(++this.#values),
    });
  }

  /** Stale reads are most likely after an election: sends a read to every node that considers itself the leader. */
  #probeLeaders(): void {
    const ask = (): void => {
      for (const node of this.#cluster.nodes.values())
        if (node.isLeader) this.#newClient().read(this.scheduler.pick(keys), () => {}, node);
    };
    this.scheduler.after(0, ask);
    this.scheduler.after(this.scheduler.between(0, 30), ask);
    const elected = this.#cluster.leader()?.node;
    const leaders = (): SimNode[] => [...this.#cluster.nodes.values()].filter((node) => node.isLeader);
    if (elected === undefined || leaders().length < 2) return;
    // The deposed leaders lack this write. Delayed acknowledgements must not make them answer reads without it.
    const key = this.scheduler.pick(keys);
    const poll = (): void => {
      for (const node of leaders()) this.#newClient().read(key, () => {}, node);
      this.#cluster.late.release();
    };
    this.#newClient().write(key, (ok) => ok && poll(), elected);
  }

  /** Requires that the repaired cluster becomes complete, serves every key, and that every node catches up. */
  #recover(): void {
    const deadline = this.scheduler.nowMs + recoveryMs;
    this.#await(deadline, 'a leader and all members', () => this.#operator.isDone());
    this.#await(deadline, 'the clients to finish', () => this.#clients.every((client) => client.isIdle));
    const client = this.#newClient();
    for (const key of keys) {
      this.#serve(deadline, `a write of ${key}`, (done) => client.write(key, done));
      this.#serve(deadline, `a read of ${key}`, (done) => client.read(key, done));
    }
    this.#await(deadline, 'all members to apply the same', () => this.#isLevel());
  }

  /** Repeats a request until it succeeds, because the repaired cluster may still be electing a leader. */
  #serve(deadlineMs: number, what: string, ask: (done: (ok: boolean) => void) => void): void {
    let isServed = false;
    const again = (): void =>
      ask((ok) => {
        if (ok) isServed = true;
        else if (this.scheduler.nowMs < deadlineMs) again();
      });
    again();
    this.#await(deadlineMs, what, () => isServed);
  }

  #isLevel(): boolean {
    const found = this.#cluster.leader();
    if (found === undefined) return false;
    const { commit, lastIndex, confState } = found.status;
    if (commit !== lastIndex) return false;
    const members = JSON.stringify(confState);
    return [...confState.voters, ...confState.learners].every((id) => {
      const node = this.#cluster.nodes.get(id);
      return node?.machine.applied === commit && JSON.stringify(node.status()?.confState) === members;
    });
  }

  #await(deadlineMs: number, what: string, isTrue: () => boolean): void {
    while (!isTrue()) {
      if (this.scheduler.nowMs >= deadlineMs) throw new Violation('liveness', this.#stuck(what));
      this.#runUntil(Math.min(deadlineMs, this.scheduler.nowMs + 20));
    }
  }

  #stuck(what: string): string {
    const nodes = [...this.#cluster.nodes.values()].map((node) => {
      const status = node.status();
      if (status === undefined) return `${node.id} down`;
      const { term, role, leader, commit, applied, lastIndex } = status;
      return `${node.id} t${term} role ${role} leader ${leader} commit ${commit} applied ${applied} last ${lastIndex} voters ${node.confState.voters}`;
    });
    return `waited ${recoveryMs} ms without faults for ${what}: ${nodes.join('; ')}`;
  }

  #runUntil(endMs: number): void {
    const { scheduler } = this;
    const { recording } = this.#options;
    scheduler.run(endMs, () => {
      recording?.poll(scheduler.nowMs, () => this.#cluster.views(), this.#cluster.network.cuts);
      return this.#trace.count > maxTraceLines;
    });
    if (this.#trace.count > maxTraceLines) throw new Violation('liveness', 'the run does not end');
  }

  #judge(): void {
    const verdict = checkLinearizable(registerModel, this.#history.operations());
    if (!verdict.isLinearizable && this.#options.without?.includes('linearizability') !== true)
      throw new Violation(
        'linearizability',
        renderExplanation(registerModel, verdict.explanation, 'event'),
        this.#history.timeOf(verdict.explanation.failed.returnedAt!),
      );
  }
}

function drawSettings(scheduler: Scheduler): Omit<NodeSettings, 'mutation'> {
  const checkQuorum = scheduler.chance(0.8);
  const settings = {
    isAsync: scheduler.chance(0.4),
    readOnly: 'safe' as const,
    checkQuorum,
    preVote: checkQuorum && scheduler.chance(0.8),
    electionTicks: scheduler.pick([5, 10]),
    maxSizePerMessage: scheduler.pick([0, 64, 1024, 1024 * 1024]),
    maxCommittedSizePerReady: scheduler.pick([1, 64, 1024 * 1024]),
    maxInflightMessages: scheduler.pick([1, 3, 256]),
    isDurable: scheduler.chance(0.7),
  };
  // Small windows go with a limit of two entries.
  return { ...settings, maxApplyAheadSize: settings.maxInflightMessages === 3 ? 3_000 : 1024 * 1024 };
}

function drawFaults(scheduler: Scheduler): FaultPlan {
  const some = (): boolean => scheduler.chance(0.6);
  return {
    partitions: some(),
    crashes: some(),
    pauses: some(),
    clockSkew: some(),
    badNetwork: some(),
    badDisk: some(),
    transfers: some(),
    compactions: some(),
    membership: some(),
    intervalMs: scheduler.pick([50, 100, 200, 400]),
  };
}
