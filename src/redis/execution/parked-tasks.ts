import { TextMap, TextSet } from '#base';
import type { DcacheError, JobResult } from '#protocol/commands';
import { type Change, nameOf } from '#state';
import type { RespServer, WaitPlan } from '../command/command.ts';
import type { LeaderTask } from '../command/leader-task.ts';

/** A task and its scheduling state on the leader. */
export interface QueuedTask {
  readonly task: LeaderTask;
  readonly settle: (result: JobResult | DcacheError) => void;
  /** When the task arrived, on the monotonic clock. */
  readonly queuedAtMs: number;
  /** Set when a blocking command found no items and had to wait. */
  plan: WaitPlan | undefined;
  /** Whether the task is in `ParkedTasks`, waiting for one of its keys to get items. */
  isParked: boolean;
  /** Whether the task has a result in a batch that has not been applied yet. */
  isTaken: boolean;
  /** How many batches containing this task have failed their checks. */
  failures: number;
}

/**
 * Blocked tasks from all nodes, indexed by key in arrival order. Also watches the cache, and marks an awaited key as
 * ready when it changes.
 */
export class ParkedTasks {
  readonly #server: () => RespServer;
  readonly #onReady: () => void;
  readonly #tasksByKey = new TextMap<Set<QueuedTask>>();
  #readyKeys = new TextSet();
  #stopListening: (() => void) | undefined;

  /** `onReady` is called when an awaited key changes. It must not read the cache: a log entry may be half applied. */
  constructor(server: () => RespServer, onReady: () => void) {
    this.#server = server;
    this.#onReady = onReady;
  }

  get isEmpty(): boolean {
    return this.#tasksByKey.size === 0;
  }

  /** Whether an awaited key has changed since the last call to `takeReady`. */
  get hasReady(): boolean {
    return this.#readyKeys.size > 0;
  }

  get all(): readonly QueuedTask[] {
    return [...new Set([...this.#tasksByKey.values()].flatMap((tasks) => [...tasks]))];
  }

  /** Returns the tasks that are blocked on the key with this name, in arrival order. */
  waitingFor(name: string): ReadonlySet<QueuedTask> | undefined {
    return this.#tasksByKey.get(name);
  }

  /** Parks a task until one of the keys in `plan` changes, and stores the plan in the task. */
  add(queuedTask: QueuedTask, plan: WaitPlan): void {
    queuedTask.plan = plan;
    queuedTask.isParked = true;
    for (const name of plan.keys.map(nameOf)) {
      const tasks = this.#tasksByKey.get(name);
      if (tasks) tasks.add(queuedTask);
      else this.#tasksByKey.set(name, new Set([queuedTask]));
    }
    // The listener runs on every write, so register it only while tasks are waiting.
    this.#stopListening ??= this.#server().cache.listen((change) => this.#onChange(change));
  }

  delete(queuedTask: QueuedTask): void {
    if (!queuedTask.isParked) return;
    queuedTask.isParked = false;
    for (const name of queuedTask.plan!.keys.map(nameOf)) {
      const tasks = this.#tasksByKey.get(name);
      tasks?.delete(queuedTask);
      if (tasks?.size === 0) this.#tasksByKey.delete(name);
    }
    if (!this.isEmpty) return;
    this.#stopListening?.();
    this.#stopListening = undefined;
  }

  /** Marks keys whose blocked tasks the next batch should try to serve. Calls `onReady` if any key is ready. */
  markReady(names: Iterable<string>): void {
    for (const name of names) if (this.#tasksByKey.has(name)) this.#readyKeys.add(name);
    if (this.hasReady) this.#onReady();
  }

  /** Returns the names of the ready keys, and clears their marks. */
  takeReady(): TextSet {
    const readyKeys = this.#readyKeys;
    this.#readyKeys = new TextSet();
    return readyKeys;
  }

  #onChange({ kind, key, by }: Change): void {
    // Changing a key's TTL, or the pending entries of a consumer group, cannot unblock a task.
    if (kind === 'expire' || by === 'quiet') return;
    // A change without a key affects a whole database, so every waiting task must be retried.
    this.markReady(key.length === 0 ? this.#tasksByKey.keys() : [nameOf(key)]);
  }
}
