import { TextMap } from '#base';
import {
  DcacheError,
  type JobResult,
  NotAppendedError,
  type Reply,
  ReplyType,
  RespError,
  toDcacheError,
} from '#protocol/commands';
import { isRefused, nameOf } from '#state';
import type { RespServer } from '../command/command.ts';
import type { LeaderTask } from '../command/leader-task.ts';
import type { Transact } from '../node/cache.ts';
import { throwIfRejected } from '../syntax/arguments.ts';
import { isCausedByContent } from '../syntax/errors.ts';
import { ParkedTasks, type QueuedTask } from './parked-tasks.ts';
import { type BatchedTask, TaskBatch } from './task-batch.ts';

/** Maximum number of tasks in one transaction. */
const maxBatchTasks = 256;
/**
 * Maximum attempts for a task whose checks fail. No write comes between a batch and its log entry, so a check fails
 * only if that entry first removes a key, such as an expired one. A retry nearly always succeeds.
 */
const maxFailures = 100;
/** A task that has been queued for longer than this is rejected. */
const maxQueuedMs = 20_000;

/** The result of a task that did nothing, and can run again. */
export const notRun: JobResult = { outcomes: [] };

/**
 * Runs tasks from all nodes sequentially on the leader. Tasks that are queued together become one transaction
 * (docs/design/scripts.md#from-a-script-to-a-log-entry). A task is in one of these states:
 *
 * - Queued: it is in `#tasks`. The cache requests the next batch once it has applied its whole log.
 * - Taken: it has a result in a `TaskBatch` whose transaction is in the log. Its client has not been told yet.
 * - Parked: it is in `ParkedTasks`, because its command found no items. A batch takes it when one of its keys changes.
 *   It is requeued when it times out.
 * - Settled: its client has received a result, an error or `notRun`.
 *
 * Invariants:
 * - Results and script messages are released only after the transaction is applied.
 * - A taken task is requeued only if the log rejected its transaction. It gets `notRun` only if the transaction was
 *   never appended or was overwritten. If the transaction's outcome is unknown, so is the task's.
 * - Tasks start in arrival order.
 *
 * Example: three scripts arrive in one turn and form one batch. The cache is full and rejects the transaction, so each
 * script is retried in its own transaction. The second only deletes a key, and succeeds. The other two get `OOM`.
 */
export class TaskQueue {
  readonly #server: () => RespServer;
  readonly #parked: ParkedTasks;
  #tasks: QueuedTask[] = [];
  /** True from the call to `cache.transact` until the cache calls back to compute the batch. */
  #isBatchRequested = false;
  /** The number of steps to retry individually, because the cache rejected their batch. */
  #individualRetries = 0;

  constructor(server: () => RespServer) {
    this.#server = server;
    this.#parked = new ParkedTasks(server, () => this.#requestBatch());
  }

  /** Queues a task and resolves with its result. Never rejects. A returned error applies to all steps. */
  run(task: LeaderTask): Promise<JobResult | DcacheError> {
    return new Promise((settle) => {
      const queuedAtMs = this.#server().clock.monotonicMs();
      const queuedTask: QueuedTask = {
        task,
        settle,
        queuedAtMs,
        plan: undefined,
        isParked: false,
        isTaken: false,
        failures: 0,
      };
      if (task.stop) task.stop.onStop = () => this.#stopWaiting(queuedTask);
      this.#tasks.push(queuedTask);
      this.#requestBatch();
    });
  }

  /**
   * Settles parked tasks with `notRun`, so that they are resent to the new leader. Taken tasks must keep waiting,
   * because their log entry may still be committed.
   */
  releaseParked(): void {
    for (const queuedTask of this.#parked.all) if (!queuedTask.isTaken) this.#settle(queuedTask, notRun);
  }

  /** Requeues a task whose wait has ended. Replying immediately is unsafe: a deposed leader could miss newer items. */
  #stopWaiting(queuedTask: QueuedTask): void {
    if (!queuedTask.isParked || queuedTask.isTaken) return;
    this.#parked.delete(queuedTask);
    this.#tasks.push(queuedTask);
    this.#requestBatch();
  }

  #requestBatch(): void {
    if (this.#isBatchRequested) return;
    this.#isBatchRequested = true;
    const server = this.#server();
    let batch: TaskBatch | undefined;
    // The cache may compute the same batch more than once.
    const compute: Transact = (find, nowMs) => {
      batch ??= this.#takeNextBatch();
      const previouslyTaken = batch.takenTasks;
      const write = batch.compute(find, nowMs);
      this.#requeueUnreached(batch, previouslyTaken);
      return write;
    };
    server.cache
      .transact(compute, () => this.#tasks.length)
      .then(
        (reply) => this.#onApplied(batch!, reply),
        (error: unknown) => this.#onFailed(batch ?? this.#takeNextBatch(), error, { hasNotRun: batch === undefined }),
      );
  }

  #takeNextBatch(): TaskBatch {
    this.#isBatchRequested = false;
    this.#dropOverdue();
    const isSingle = this.#individualRetries > 0;
    if (isSingle) this.#individualRetries--;
    return new TaskBatch(this.#server(), this.#parked, this.#tasks.splice(0, maxBatchTasks), isSingle);
  }

  /**
   * Rejects tasks that have been queued for longer than `maxQueuedMs`. Previously parked tasks are exempt, because
   * their clients chose to wait.
   */
  #dropOverdue(): void {
    const cutoffAtMs = this.#server().clock.monotonicMs() - maxQueuedMs;
    const isOverdue = ({ queuedAtMs, plan }: QueuedTask): boolean => queuedAtMs < cutoffAtMs && !plan;
    if (!this.#tasks[0] || this.#tasks[0].queuedAtMs >= cutoffAtMs) return;
    const text = `the leader could not start the command within ${maxQueuedMs} ms; nothing was done`;
    for (const queuedTask of this.#tasks)
      if (isOverdue(queuedTask)) this.#settle(queuedTask, new DcacheError('busy', text));
    this.#tasks = this.#tasks.filter((queuedTask) => !isOverdue(queuedTask));
  }

  /**
   * Returns the tasks that a batch did not reach to the front of the queue. `previousTasks` lists those taken by its
   * previous computation. `#stopWaiting` ignored them while they were taken, so it must be called again.
   */
  #requeueUnreached(batch: TaskBatch, previousTasks: readonly BatchedTask[]): void {
    const unreachedTasks = batch.tasks.filter(({ isTaken, isParked }) => !isTaken && !isParked);
    batch.tasks = batch.tasks.filter(({ isTaken, isParked }) => isTaken && !isParked);
    if (unreachedTasks.length > 0) this.#tasks = [...unreachedTasks, ...this.#tasks];
    for (const { queued: queuedTask } of previousTasks)
      if (queuedTask.task.stop?.isStopped) this.#stopWaiting(queuedTask);
    this.#parked.markReady(batch.unservedKeys);
    if (this.#tasks.length > 0) this.#requestBatch();
  }

  /**
   * Runs the batch's side effects and settles its tasks, or requeues them if the transaction was rejected. `reply` is
   * undefined if the batch needed no log entry.
   */
  #onApplied(batch: TaskBatch, reply: Reply | undefined): void {
    const rejections = new TextMap<Reply>();
    const results = reply?.results ?? [];
    if (reply && reply.type !== ReplyType.ok) return this.#onUnsuccessfulReply(batch, reply);
    for (let at = 0; at < results.length; at++) {
      const write = batch.writes[at]!;
      if (isRefused(results[at]!) && 'key' in write) rejections.set(nameOf(write.key), results[at]!);
    }
    // A rejected pop leaves its items in place, so other parked tasks may still get them.
    if (rejections.size > 0) this.#parked.markReady(batch.awaitedKeys);
    const isFullyRejected = rejections.size > 0 && results.every(isRefused);
    // A full cache judges a transaction by its first write. Retry separately, since a later step may only delete.
    if (isFullyRejected && batch.stepCount > 1) return this.#requeue(batch, batch.stepCount);
    const { guard, cache, publisher } = this.#server();
    const runEffects = (): void => {
      if (!isFullyRejected) for (const effect of batch.effects) guard.run('client', effect);
    };
    // A rejected transaction reports no receipt, so the stream would attribute this commit to another entry.
    if (batch.usesStream && !isFullyRejected) publisher.commit(runEffects);
    else runEffects();
    const revision = reply?.revision ?? cache.revision;
    for (const { queued: queuedTask, outcomes, written, neededBytes, lacksScript, hasPublished } of batch.takenTasks) {
      if (rejections.size > 0)
        for (const [at, names] of written.entries())
          outcomes[at] = rejectionErrorFor(names, rejections) ?? outcomes[at];
      // A task that runs alone owns all the writes. Its client needs their revisions for CLIENT TRACKING NOLOOP.
      const revisions = queuedTask.task.isAlone ? results.map((result) => result.revision) : undefined;
      const result = { outcomes, neededBytes, lacksScript, revision, revisions };
      // The client's next command can run on another node, and must not overtake the messages.
      const confirmation = hasPublished ? publisher.confirm() : undefined;
      if (confirmation) void confirmation.then(() => this.#settle(queuedTask, result));
      else this.#settle(queuedTask, result);
    }
  }

  /** Retries a batch whose checks failed, up to `maxFailures` times. Any other reply leaves the outcome unknown. */
  #onUnsuccessfulReply(batch: TaskBatch, reply: Reply): void {
    if (reply.type !== ReplyType.preconditionFailed)
      return this.#onFailed(batch, new DcacheError('unknown-outcome', 'the response was lost'));
    for (const { queued: queuedTask } of batch.takenTasks) {
      queuedTask.failures++;
      if (queuedTask.failures < maxFailures) continue;
      const message = `the command conflicted with other clients' writes ${maxFailures} times; nothing was done`;
      return this.#onFailed(batch, new DcacheError('busy', message));
    }
    this.#requeue(batch);
  }

  /**
   * Handles a failed batch. `hasNotRun` means that the cache failed before requesting a batch, as on a follower. The
   * failure then applies to all queued and parked tasks too.
   */
  #onFailed(batch: TaskBatch, error: unknown, { hasNotRun = false } = {}): void {
    // The cause may be one step or the total size, so retry each step alone to keep errors with the right client. A
    // nearly full disk rejects only the steps that add data.
    const mayConcernOneStep = isCausedByContent(error) || (error instanceof DcacheError && error.code === 'disk-full');
    if (batch.stepCount > 1 && mayConcernOneStep) return this.#requeue(batch, batch.stepCount);
    const result = error instanceof NotAppendedError ? notRun : toDcacheError(error);
    const otherTasks = hasNotRun
      ? [...this.#tasks.splice(0), ...this.#parked.all.filter(({ isTaken }) => !isTaken)]
      : [];
    for (const queuedTask of [...batch.tasks, ...batch.takenTasks.map((batched) => batched.queued), ...otherTasks])
      this.#settle(queuedTask, result);
    // Items taken by the failed batch may still be available to other parked tasks. Skip this on a node that rejects
    // every batch, because `markReady` requests another batch and would loop forever.
    if (!hasNotRun) this.#parked.markReady(batch.awaitedKeys);
  }

  /**
   * Requeues a batch that had no effect, at the front. The first `individualRetries` steps each get their own
   * transaction.
   */
  #requeue(batch: TaskBatch, individualRetries = 0): void {
    batch.release();
    this.#individualRetries += individualRetries;
    this.#tasks = [...batch.tasks, ...this.#tasks];
    for (const { queued: queuedTask } of batch.takenTasks)
      if (queuedTask.task.stop?.isStopped) this.#stopWaiting(queuedTask);
    this.#parked.markReady(batch.awaitedKeys);
    if (this.#tasks.length > 0) this.#requestBatch();
  }

  #settle(queuedTask: QueuedTask, result: JobResult | DcacheError): void {
    this.#parked.delete(queuedTask);
    queuedTask.settle(result);
  }
}

/** Returns the error for a step if the cache rejected a write to any of its keys. */
function rejectionErrorFor(names: readonly string[], rejections: TextMap<Reply>): RespError | undefined {
  try {
    for (const name of names) if (rejections.has(name)) throwIfRejected(rejections.get(name)!);
  } catch (error) {
    if (error instanceof RespError) return error;
    throw error;
  }
  return undefined;
}
