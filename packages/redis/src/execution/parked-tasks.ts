import { TextMap, TextSet } from '@dcache/base';
import type { DcacheError, JobResult } from '@dcache/protocol/commands';
import { type Change, nameOf } from '@dcache/state';
import type { RespServer, WaitPlan } from '../command/command.js';
import type { LeaderTask } from '../command/leader-task.js';

/** A task on the node that runs it. */
export interface QueuedTask {
  readonly task: LeaderTask;
  readonly settle: (result: JobResult | DcacheError) => void;
  /** The monotonic time of its arrival. */
  readonly sinceMs: number;
  /** Set when its command has found nothing. */
  plan: WaitPlan | undefined;
  isParked: boolean;
  /** It has a result in a batch that is not applied yet. */
  isTaken: boolean;
  /** The number of its batches whose checks have failed. */
  failures: number;
}

/** The tasks of all nodes that wait for items, by their keys and in the order of their arrival. */
export class ParkedTasks {
  readonly #server: () => RespServer;
  readonly #onReady: () => void;
  readonly #byName = new TextMap<Set<QueuedTask>>();
  #ready = new TextSet();
  #stopListening: (() => void) | undefined;

  /** `onReady` is called when a key has changed for which a task waits. That can be while an entry is applied, so it must not read the cache. */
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
    // A listener is called for every write of the node. So it exists only while a task waits.
    this.#stopListening ??= this.#server().cache.listen((change) => this.#changed(change));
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

  /** The next batch looks at these keys. */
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

  #changed({ kind, key }: Change): void {
    // A change without a key concerns a whole database, so every waiting task must read again.
    if (kind !== 'expire') this.markReady(key.length === 0 ? this.#byName.keys() : [nameOf(key)]);
  }
}
