import { TextMap, TextSet } from '@dcache/base';
import type { DcacheError, JobResult } from '@dcache/protocol/commands';
import { type Change, nameOf } from '@dcache/state';
import type { RespServer, WaitPlan } from '../command/command.js';
import type { LeaderTask } from '../command/leader-task.js';

/** A task and its scheduling state on the leader. */
export interface QueuedTask {
  readonly task: LeaderTask;
  readonly settle: (result: JobResult | DcacheError) => void;
  /** When the task arrived, on the monotonic clock. */
  readonly sinceMs: number;
  /** Set when a blocking command found no items and had to wait. */
  plan: WaitPlan | undefined;
  isParked: boolean;
  /** Whether the task has a result in a batch that has not been applied yet. */
  isTaken: boolean;
  /** How many batches containing this task have failed their checks. */
  failures: number;
}

/** Blocked tasks from all nodes, indexed by key in arrival order. */
export class ParkedTasks {
  readonly #server: () => RespServer;
  readonly #onReady: () => void;
  readonly #byName = new TextMap<Set<QueuedTask>>();
  #ready = new TextSet();
  #stopListening: (() => void) | undefined;

  /** `onReady` is called when an awaited key changes. It must not read the cache: a log entry may be half applied. */
  constructor(server: () => RespServer, onReady: () => void) {
    this.#server = server;
    this.#onReady = onReady;
  }

  get isEmpty(): boolean {
    return this.#byName.size === 0;
  }

  get hasReady(): boolean {
    return this.#ready.size > 0;
  }

  get all(): readonly QueuedTask[] {
    return [...new Set([...this.#byName.values()].flatMap((tasks) => [...tasks]))];
  }

  of(name: string): ReadonlySet<QueuedTask> | undefined {
    return this.#byName.get(name);
  }

  add(queued: QueuedTask, plan: WaitPlan): void {
    queued.plan = plan;
    queued.isParked = true;
    for (const name of plan.keys.map(nameOf)) {
      const tasks = this.#byName.get(name);
      if (tasks) tasks.add(queued);
      else this.#byName.set(name, new Set([queued]));
    }
    // The listener runs on every write, so register it only while tasks are waiting.
    this.#stopListening ??= this.#server().cache.listen((change) => this.#onChange(change));
  }

  delete(queued: QueuedTask): void {
    if (!queued.isParked) return;
    queued.isParked = false;
    for (const name of queued.plan!.keys.map(nameOf)) {
      const tasks = this.#byName.get(name);
      tasks?.delete(queued);
      if (tasks?.size === 0) this.#byName.delete(name);
    }
    if (!this.isEmpty) return;
    this.#stopListening?.();
    this.#stopListening = undefined;
  }

  /** Marks keys whose blocked tasks the next batch should try to serve. */
  markReady(names: Iterable<string>): void {
    for (const name of names) if (this.#byName.has(name)) this.#ready.add(name);
    if (this.hasReady) this.#onReady();
  }

  /** Returns the names of the keys that have changed since the last call. */
  takeReady(): TextSet {
    const ready = this.#ready;
    this.#ready = new TextSet();
    return ready;
  }

  #onChange({ kind, key }: Change): void {
    // A change without a key affects a whole database, so every waiting task must be retried.
    if (kind !== 'expire') this.markReady(key.length === 0 ? this.#byName.keys() : [nameOf(key)]);
  }
}
