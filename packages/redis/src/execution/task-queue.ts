import { TextMap } from '@dcache/base';
import {
  DcacheError,
  type JobResult,
  NotAppendedError,
  type Reply,
  ReplyType,
  RespError,
  toDcacheError,
} from '@dcache/protocol/commands';
import { isRefused, nameOf } from '@dcache/state';
import type { RespServer } from '../command/command.js';
import type { LeaderTask } from '../command/leader-task.js';
import type { Transact } from '../node/cache.js';
import { checkRefused } from '../syntax/arguments.js';
import { isOfOneWrite } from '../syntax/errors.js';
import { ParkedTasks, type QueuedTask } from './parked-tasks.js';
import { type BatchedTask, TaskBatch } from './task-batch.js';

/** Maximum number of tasks in one transaction. */
const maxTogether = 256;
/**
 * Limit for the repetitions of a task whose checks fail. No write comes between a batch and its entry. So a check fails only if that entry
 * itself first removes a key, such as an expired one, and a repetition nearly always succeeds.
 */
const maxFailures = 100;
/** A task does not begin after it has waited for this time, in milliseconds. */
const maxQueuedMs = 20_000;

/** The result of a task that did nothing, and can run again. */
export const notRun: JobResult = { outcomes: [] };

/**
 * Runs the tasks of all nodes on the leader, one after the other. Those that wait together become one transaction (docs/design/scripts.md#from-a-script-to-a-log-entry). A task is
 * in one of these states:
 *
 *   queued   In `#tasks`. The cache calls for the next batch when it has applied its whole log.
 *   taken    It has a result in a `TaskBatch` whose transaction is in the log. Its client knows nothing yet.
 *   parked   In `ParkedTasks`: its command has found no items. A batch takes it when a key changes. When its time is over, it is queued.
 *   settled  Its client has a result, an error, or `notRun`.
 *
 * Invariants:
 * - A result is given, and the messages of a script are sent, only after the transaction is applied.
 * - A taken task is queued again only if the log has refused its transaction. It gets `notRun` only if that was never appended, or
 *   another entry took its place. If the outcome is unknown, so is that of the task.
 * - Tasks begin in the order of their arrival.
 *
 * Example: three scripts arrive in one turn, and become one batch. The cache is full, and refuses the transaction. Each script then runs
 * in a transaction of its own. The second one only deletes a key, and succeeds. The other two get `OOM`.
 */
export class TaskQueue {
  readonly #server: () => RespServer;
  readonly #parked: ParkedTasks;
  #tasks: QueuedTask[] = [];
  /** `transact` was called, and has not called for its batch yet. */
  #isAsking = false;
  /** The number of batches that have one step, because the cache has refused these steps together. */
  #singles = 0;

  constructor(server: () => RespServer) {
    this.#server = server;
    this.#parked = new ParkedTasks(server, () => this.#ask());
  }

  /** Never rejects. An error concerns all steps. */
  run(task: LeaderTask): Promise<JobResult | DcacheError> {
    return new Promise((settle) => {
      const sinceMs = this.#server().clock.monotonicMs();
      const queued: QueuedTask = {
        task,
        settle,
        sinceMs,
        plan: undefined,
        isParked: false,
        isTaken: false,
        failures: 0,
      };
      if (task.stop) task.stop.onStop = () => this.#stopWaiting(queued);
      this.#tasks.push(queued);
      this.#ask();
    });
  }

  /** Ends the parked tasks with `notRun`, so that they go to the new leader. A taken task must wait: its entry can still be committed. */
  releaseParked(): void {
    for (const queued of this.#parked.all) if (!queued.isTaken) this.#settle(queued, notRun);
  }

  /** Queues a task whose wait is over. It must not get its empty reply at once: a deposed leader would miss items that its successor has. */
  #stopWaiting(queued: QueuedTask): void {
    if (!queued.isParked || queued.isTaken) return;
    this.#parked.delete(queued);
    this.#tasks.push(queued);
    this.#ask();
  }

  #ask(): void {
    if (this.#isAsking) return;
    this.#isAsking = true;
    const server = this.#server();
    let batch: TaskBatch | undefined;
    const compute: Transact = (find, nowMs) => {
      batch ??= this.#nextBatch();
      const taken = batch.taken;
      const write = batch.compute(find, nowMs);
      this.#keepRest(batch, taken);
      return write;
    };
    server.cache
      .transact(compute, () => this.#tasks.length)
      .then(
        (reply) => this.#applied(batch!, reply),
        (error: unknown) => this.#failed(batch ?? this.#nextBatch(), error, batch === undefined),
      );
  }

  #nextBatch(): TaskBatch {
    this.#isAsking = false;
    this.#dropOverdue();
    const isSingle = this.#singles > 0;
    if (isSingle) this.#singles--;
    return new TaskBatch(this.#server(), this.#parked, this.#tasks.splice(0, maxTogether), isSingle);
  }

  /** Refuses the tasks that have waited for `maxQueuedMs`. Those that were parked are exempt, because their clients have chosen to wait. */
  #dropOverdue(): void {
    const dueMs = this.#server().clock.monotonicMs() - maxQueuedMs;
    const isOverdue = ({ sinceMs, plan }: QueuedTask): boolean => sinceMs < dueMs && !plan;
    if (!this.#tasks[0] || this.#tasks[0].sinceMs >= dueMs) return;
    const text = `the leader could not begin the command within ${maxQueuedMs} ms; nothing was done`;
    for (const queued of this.#tasks) if (isOverdue(queued)) this.#settle(queued, new DcacheError('busy', text));
    this.#tasks = this.#tasks.filter((queued) => !isOverdue(queued));
  }

  /**
   * Puts the tasks that a batch has not reached at the front of the queue, which keeps their order. `before` are the tasks that it had taken
   * when it was last computed. `#stopWaiting` ignores a taken task, so a wait that has ended since then must be ended again.
   */
  #keepRest(batch: TaskBatch, before: readonly BatchedTask[]): void {
    const rest = batch.tasks.filter(({ isTaken, isParked }) => !isTaken && !isParked);
    batch.tasks = batch.tasks.filter(({ isTaken, isParked }) => isTaken && !isParked);
    if (rest.length > 0) this.#tasks = [...rest, ...this.#tasks];
    for (const { queued } of before) if (queued.task.stop?.isStopped) this.#stopWaiting(queued);
    this.#parked.markReady(batch.unserved);
    if (this.#tasks.length > 0) this.#ask();
  }

  #applied(batch: TaskBatch, reply: Reply | undefined): void {
    const refused = new TextMap<Reply>();
    const results = reply?.results ?? [];
    if (reply && reply.type !== ReplyType.ok) return this.#checksFailed(batch, reply);
    for (let at = 0; at < results.length; at++) {
      const write = batch.writes[at]!;
      if (isRefused(results[at]!) && 'key' in write) refused.set(nameOf(write.key), results[at]!);
    }
    if (refused.size > 0) this.#parked.markReady(batch.names);
    const isAllRefused = refused.size > 0 && results.every(isRefused);
    // A full cache decides by the first write. A later step may only delete, so each gets its own chance.
    if (isAllRefused && batch.stepCount > 1) return this.#again(batch, batch.stepCount);
    const { guard, cache, publisher } = this.#server();
    const runEffects = (): void => {
      if (!isAllRefused) for (const effect of batch.effects) guard.run('client', effect);
    };
    if (batch.usesStream) publisher.commit(runEffects);
    else runEffects();
    const revision = reply?.revision ?? cache.revision;
    for (const { queued, outcomes, written, neededBytes, lacksScript, hasPublished } of batch.taken) {
      if (refused.size > 0)
        for (const [at, names] of written.entries()) outcomes[at] = refusalOf(names, refused) ?? outcomes[at];
      const revisions = queued.task.isAlone ? results.map((one) => one.revision) : undefined;
      const result = { outcomes, neededBytes, lacksScript, revision, revisions };
      // The client's next command can run on another node, and must not overtake the messages.
      const confirmed = hasPublished ? publisher.confirm() : undefined;
      if (confirmed) void confirmed.then(() => this.#settle(queued, result));
      else this.#settle(queued, result);
    }
  }

  #checksFailed(batch: TaskBatch, reply: Reply): void {
    if (reply.type !== ReplyType.preconditionFailed)
      return this.#failed(batch, new DcacheError('unknown-outcome', 'the response was lost'), false);
    if (batch.taken.every(({ queued }) => ++queued.failures < maxFailures)) return this.#again(batch, 0);
    const message = `other clients wrote the same keys ${maxFailures} times in between; nothing was done`;
    this.#failed(batch, new DcacheError('busy', message), false);
  }

  /** With `hasNotRun`, the cache has refused before it asked for a batch, as on a follower. That concerns all queued and parked tasks, too. */
  #failed(batch: TaskBatch, error: unknown, hasNotRun: boolean): void {
    // One step may have caused the error, or only their total size. Each runs alone, so that no client gets the error of another.
    // A nearly full volume refuses only the steps that add data.
    const isOfOne = isOfOneWrite(error) || (error instanceof DcacheError && error.code === 'disk-full');
    if (batch.stepCount > 1 && isOfOne) return this.#again(batch, batch.stepCount);
    const result = error instanceof NotAppendedError ? notRun : toDcacheError(error);
    const others = hasNotRun ? [...this.#tasks.splice(0), ...this.#parked.all.filter(({ isTaken }) => !isTaken)] : [];
    for (const queued of [...batch.tasks, ...batch.taken.map((batched) => batched.queued), ...others])
      this.#settle(queued, result);
    // The items that this batch has taken may still be there for other parked tasks. But `markReady` asks for a batch, so on a node that
    // refuses each one it would cause an endless loop.
    if (!hasNotRun) this.#parked.markReady(batch.names);
  }

  /** Nothing of the batch was done. Its tasks run next; the first `singles` steps in transactions of their own. */
  #again(batch: TaskBatch, singles: number): void {
    batch.release();
    this.#singles += singles;
    this.#tasks = [...batch.tasks, ...this.#tasks];
    for (const { queued } of batch.taken) if (queued.task.stop?.isStopped) this.#stopWaiting(queued);
    this.#parked.markReady(batch.names);
    if (this.#tasks.length > 0) this.#ask();
  }

  #settle(queued: QueuedTask, result: JobResult | DcacheError): void {
    this.#parked.delete(queued);
    queued.settle(result);
  }
}

/** The error of a step that has written a key which the cache has refused. */
function refusalOf(names: readonly string[], refused: TextMap<Reply>): RespError | undefined {
  try {
    for (const name of names) if (refused.has(name)) checkRefused(refused.get(name)!);
  } catch (error) {
    if (error instanceof RespError) return error;
    throw error;
  }
  return undefined;
}
