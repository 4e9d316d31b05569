/**
 * Simulates three replicas of the cache: the server's state machine and store behind complete `RaftNode`s. The random
 * load has times to live, exceeds the size of the cache, and includes reads and changed limits. One replica is isolated
 * until it needs a snapshot, and one has a power failure. Each replica reports a hash of its state after every entry.
 * Replicas with the same index must have the same hash. The eviction algorithm switches at a random time before the power failure.
 */
import { SeededRandom } from '#base';
import { type Command, CommandType, recencyEvictionLevel, type TransactionWrite, UpdateType } from '#protocol';
import type { NodeId } from '#raft';
import type { EvictionPolicy } from '#store';
import { Connections } from '../platform/connections.ts';
import { Scheduler } from '../scheduler.ts';
import { TraceLog } from '../trace.ts';
import { Violation } from '../violation.ts';
import { type CacheMutation, CacheReplica, setCommand } from './replica.ts';
import { transactionOf, updateOf } from './updates.ts';

export interface CacheRunOptions {
  readonly seed: number;
  readonly eviction?: EvictionPolicy;
  readonly mutation?: CacheMutation;
}

export interface CacheRunResult {
  readonly violation: Violation | undefined;
  /** A digest of all events. With the same seed, it is the same. */
  readonly digest: string;
  /** For each replica, the number of states that were compared with another one. */
  readonly compared: readonly number[];
  readonly evictions: readonly number[];
  readonly expirations: readonly number[];
  /** Number of snapshots that were installed from another replica. */
  readonly snapshots: number;
  /** The feature level of each replica at the end. */
  readonly levels: readonly number[];
}

const ids: readonly NodeId[] = [1, 2, 3];
const maxBytes = 60_000;
const keyCount = 500;
/** Virtual duration of each phase: without faults, with an isolated replica, after a power failure. */
const thirdMs = 1000;
const waitLimitMs = 20_000;
const textEncoder = new TextEncoder();

/** Does not reject for errors within the run, which are part of the result. */
export async function simulateCache(options: CacheRunOptions): Promise<CacheRunResult> {
  const run = new CacheRun(options);
  let violation: Violation | undefined;
  try {
    await run.go();
  } catch (error) {
    violation =
      error instanceof Violation ? error : new Violation('exception', String((error as Error).stack ?? error));
  }
  return run.result(violation);
}

class CacheRun {
  readonly #scheduler: Scheduler;
  readonly #trace = new TraceLog(0);
  readonly #connections: Connections;
  readonly #replicas: readonly CacheReplica[];
  readonly #eviction: EvictionPolicy;
  /** The hash of the state at each index, and the replica that reported it first. */
  readonly #states = new Map<number, { readonly by: NodeId; readonly stateHash: string }>();
  readonly #compared = new Map<NodeId, number>(ids.map((id) => [id, 0]));
  #violation: Violation | undefined;
  #isLoaded = true;
  #writes = 0;
  #switchAtMs = 0;
  /** Updates that the replicas prepare, before the next entries contain them. */
  readonly #announced: Command[] = [];

  constructor({ seed, eviction = 'sieve', mutation }: CacheRunOptions) {
    this.#eviction = eviction;
    this.#scheduler = new Scheduler(new SeededRandom(seed));
    this.#connections = new Connections(this.#scheduler, (text) => this.#note(text));
    this.#replicas = ids.map(
      (id) =>
        new CacheReplica(id, {
          scheduler: this.#scheduler,
          connections: this.#connections,
          store: { maxBytes, eviction },
          mutation,
          note: (text) => this.#note(text),
          applied: (by, index, stateHash) => this.#compare(by, index, stateHash),
          fail: (violation) => {
            this.#violation ??= violation;
          },
        }),
    );
  }

  async go(): Promise<void> {
    const scheduler = this.#scheduler;
    for (const replica of this.#replicas) replica.start(replica.id === 1);
    await this.#until('a leader', () => this.#leader() !== undefined);
    for (const id of ids.slice(1)) await this.#join(id);
    this.#switchAtMs = scheduler.nowMs + scheduler.between(0, 2 * thirdMs);
    this.#load();
    await this.#work(scheduler.nowMs + thirdMs);

    // Keep the replica isolated until the others have compacted the entries that it needs.
    const leader = this.#leader()!.id;
    const lone = scheduler.chance(0.3) ? leader : scheduler.pick(ids.filter((id) => id !== leader));
    this.#connections.partition(
      [lone],
      ids.filter((id) => id !== lone),
    );
    this.#note(`cut off ${lone}`);
    await this.#work(scheduler.nowMs + thirdMs);
    this.#connections.heal();

    const dark = scheduler.pick(this.#replicas.filter(({ id }) => id !== lone));
    await this.#work(scheduler.nowMs + thirdMs / 3);
    dark.crash();
    await this.#work(scheduler.nowMs + thirdMs / 3);
    dark.start(false);
    await this.#work(scheduler.nowMs + thirdMs / 3);

    this.#isLoaded = false;
    await this.#until('all replicas to be level', () => this.#isLevel());
    const hashes = new Set(this.#replicas.map((replica) => replica.stateHash));
    if (hashes.size !== 1) throw new Violation('state-machine-safety', `states differ at the end: ${[...hashes]}`);
  }

  result(violation: Violation | undefined): CacheRunResult {
    for (const replica of this.#replicas) replica.end();
    return {
      violation,
      digest: `${this.#trace.digest()} ${this.#replicas[0]!.stateHash}`,
      compared: ids.map((id) => this.#compared.get(id)!),
      evictions: this.#replicas.map((replica) => replica.evictions),
      expirations: this.#replicas.map((replica) => replica.expirations),
      snapshots: this.#replicas.reduce((sum, replica) => sum + replica.snapshots, 0),
      levels: this.#replicas.map((replica) => replica.level),
    };
  }

  #note(text: string): void {
    this.#trace.add(this.#scheduler.nowMs, text);
  }

  #compare(by: NodeId, index: number, stateHash: string): void {
    const known = this.#states.get(index);
    if (known === undefined) {
      this.#states.set(index, { by, stateHash });
      return;
    }
    if (known.by !== by) for (const id of [by, known.by]) this.#compared.set(id, this.#compared.get(id)! + 1);
    if (known.stateHash !== stateHash)
      this.#violation ??= new Violation(
        'state-machine-safety',
        `replica ${by} has the state ${stateHash} at index ${index}, replica ${known.by} had ${known.stateHash}`,
      );
  }

  /** The leader with the highest term. */
  #leader(): CacheReplica | undefined {
    const leaders = this.#replicas.filter((replica) => replica.node?.status().role === 'leader');
    return leaders.sort((a, b) => b.node!.status().term - a.node!.status().term)[0];
  }

  async #join(id: NodeId): Promise<void> {
    for (const type of ['add-learner', 'promote'] as const) {
      let state: 'waits' | 'asked' | 'done' = 'waits';
      await this.#until(`${type} ${id}`, () => {
        const node = this.#leader()?.node;
        if (state !== 'waits' || node === undefined) return state === 'done';
        state = 'asked';
        // A learner must catch up before its promotion, so repeat the request.
        node.changeMembership({ type, id }).then(
          () => {
            state = 'done';
          },
          () => {
            state = 'waits';
          },
        );
        return false;
      });
    }
  }

  /** Proposes an entry every few milliseconds on each replica that considers itself the leader. */
  #load(): void {
    const scheduler = this.#scheduler;
    scheduler.after(scheduler.between(1, 8), () => {
      if (!this.#isLoaded) return;
      this.#load();
      for (const replica of this.#replicas) for (let i = 0; i < 3; i++) replica.read(this.#key());
      const commands = this.#announced.splice(0);
      for (let count = scheduler.below(8); count > 0; count--) commands.push(this.#command());
      for (const [at, one] of commands.entries()) {
        if (one.type !== CommandType.update || one.update.type !== UpdateType.items || scheduler.chance(0.8)) continue;
        this.#announced.push(one);
        commands[at] = { type: CommandType.prepare, key: one.key, update: one.update };
      }
      const reader = scheduler.pick(this.#replicas);
      const keys = reader.takeTouched(20);
      const missedBytes = reader.takeMissedBytes() || undefined;
      if (keys.length > 0 || missedBytes) commands.push({ type: CommandType.touch, keys, missedBytes });
      if (scheduler.nowMs >= this.#switchAtMs && reader.level < recencyEvictionLevel)
        commands.push({ type: CommandType.raise, level: recencyEvictionLevel });
      for (const replica of this.#replicas) if (replica.node?.status().role === 'leader') replica.propose(commands);
    });
  }

  #command(): Command {
    const scheduler = this.#scheduler;
    if (scheduler.chance(0.1))
      return transactionOf(
        scheduler,
        () => this.#key(),
        () => this.#write(),
      );
    const kind = scheduler.below(100);
    if (kind < 2) {
      const limit = Math.floor(maxBytes * scheduler.between(0.5, 1.2));
      return { type: CommandType.configure, maxBytes: limit, eviction: this.#eviction };
    }
    return this.#write();
  }

  #write(): TransactionWrite {
    const scheduler = this.#scheduler;
    const kind = scheduler.below(100);
    if (kind < 13) return { type: CommandType.delete, key: this.#key() };
    if (kind < 33) return updateOf(scheduler, () => this.#key());
    const bytes = scheduler.chance(0.1) ? scheduler.below(4000) : scheduler.below(300);
    const ttlMs = scheduler.chance(0.5) ? scheduler.pick([20, 100, 500, scheduler.below(2000) + 1]) : 0;
    return setCommand(this.#key(), bytes, ttlMs, ++this.#writes % 512);
  }

  #key(): Uint8Array {
    return textEncoder.encode(`key ${Math.floor(this.#scheduler.random.next() ** 2 * keyCount)}`);
  }

  #isLevel(): boolean {
    const all = this.#replicas.map(({ node }) => node?.status());
    const last = Math.max(...all.map((status) => status?.lastIndex ?? 0));
    return all.every((status) => status?.appliedIndex === last) && this.#leader() !== undefined;
  }

  /** Processes the events until `endMs`. Between two events, all promises that can continue do so. */
  async #work(endMs: number): Promise<void> {
    while (this.#scheduler.step(endMs)) {
      await new Promise((resolve) => setImmediate(resolve));
      if (this.#violation !== undefined) throw this.#violation;
    }
  }

  async #until(what: string, isTrue: () => boolean): Promise<void> {
    const deadlineMs = this.#scheduler.nowMs + waitLimitMs;
    while (!isTrue()) {
      if (this.#scheduler.nowMs >= deadlineMs) throw new Violation('liveness', `waited ${waitLimitMs} ms for ${what}`);
      await this.#work(this.#scheduler.nowMs + 10);
    }
  }
}
