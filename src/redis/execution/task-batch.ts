import { assert, TextSet, withoutStack } from '#base';
import {
  type Command,
  CommandType,
  type DcacheError,
  databaseOf,
  nullArray,
  RespError,
  type RespReply,
  type StepOutcome,
  toDcacheError,
} from '#protocol/commands';
import { conditionHolds, type Find, nameOf, type Overlay, type OverlayPart } from '#state';
import { canBeFull } from '#store';
import type { Entries, RespServer } from '../command/command.ts';
import type { TrackedStep } from '../command/leader-task.ts';
import { chargeOnlyReply } from '../node/allowance.ts';
import type { RespData } from '../node/cache.ts';
import { replyMemoryBytes } from '../node/reply-bytes.ts';
import { runOnOverlay } from './entries.ts';
import { receiptsOf } from './guest-tasks.ts';
import type { ParkedTasks, QueuedTask } from './parked-tasks.ts';
import { createCheckFilter } from './task-checks.ts';
import { requireCommand, roundResultOf, runTaskStep, usesUnknownScript, waitsForMessages } from './task-step.ts';

/** Time limit for starting steps. A batch blocks the event loop, which delays reads and heartbeats. */
const maxBatchMs = 20;
/**
 * No more steps start once writes and replies reach this size. A step that writes more by itself must be first in its
 * batch: it might not fit in a small cache, and its rejection would fail the other steps too.
 */
const maxBatchBytes = 524_288;
/** A lower limit for use with keyspace notifications, which are lost if `PendingWrites` has to merge writes. */
const maxBatchBytesWithNotifications = 32_768;

/** A task's results within a batch. */
export interface BatchedTask {
  readonly queued: QueuedTask;
  readonly outcomes: StepOutcome[];
  /** For each outcome, the names of the keys that its step has written. */
  readonly written: (readonly string[])[];
  /** The size of the replies. */
  bytes: number;
  /**
   * Whether the task wrote or queued a side effect. If so, it must not be retried, and a remote task needs a receipt.
   */
  hasEffect: boolean;
  /** Whether one of the task's side effects publishes a pub/sub message. */
  hasPublished: boolean;
  /** Set to the reply size if the client has reserved too little memory. It then reserves more and resends the step. */
  neededBytes: number | undefined;
  /** Set if this node does not recognize a script's digest. The sender then retries with the script's source. */
  lacksScript: boolean;
}

/** A step excluded from the batch. It failed (`error`), needs reply memory (`neededBytes`), or else is too large. */
interface ExcludedStep {
  readonly queued: QueuedTask;
  readonly at: number;
  readonly error?: RespError | DcacheError;
  readonly neededBytes?: number;
}

/** Thrown to abort an attempt when a step fails after it has written. */
const restartAttempt = withoutStack(new Error('the steps of a batch must run again'));

/**
 * Whether a cache that cannot always evict is over its limit. Only a transaction's first write can be rejected, so each
 * step then needs its own transaction. Otherwise, steps that follow a delete could add unlimited data.
 */
function isOverfull({ eviction, usage }: RespData): boolean {
  if (!canBeFull(eviction)) return false;
  const { liveBytes, maxBytes } = usage.stats();
  return liveBytes > maxBytes;
}

/**
 * Combines tasks into one transaction. Each step sees the writes of earlier steps, and a step that throws has no
 * effect. As in Redis, tasks blocked on a step's keys are served right after that step.
 *
 * An **attempt** runs steps on a new `Overlay` until it reaches a limit. Each step has one of these outcomes:
 *
 * - Done: it has a reply, and its writes stay in the overlay.
 * - Parked: it is a blocking command that found nothing. Its task moves to `ParkedTasks`.
 * - Left out: it wrote nothing, and either threw, is too large, or has no memory for its reply. It gets its error or
 *   runs later.
 * - Undone: like left out, but after a write. An overlay cannot roll back, so a new attempt repeats the earlier steps,
 *   leaves this step out, and stops.
 *
 * Invariants:
 * - An attempt changes nothing outside its overlay. Messages and other side effects are deferred in `effects`.
 * - A task's outcomes correspond to a prefix of its steps.
 * - Every task from another node (a "guest") that has an effect has a receipt in the transaction. A receipt is a copy
 *   of the task's results, which the sender reads from the log if the leader fails.
 *
 * Example: a client is blocked in `BLPOP q`. The batch has `RPUSH q x` and a script that writes `a` and then times out.
 * RPUSH is done, BLPOP takes `x`, and the script is undone. The second attempt repeats RPUSH and BLPOP, and the script
 * gets its error.
 */
export class TaskBatch {
  readonly #server: RespServer;
  readonly #parked: ParkedTasks;
  /** The tasks that may run, in order. */
  tasks: readonly QueuedTask[];
  /** The keys whose waiting tasks this batch serves. After a failure, they must be served again. */
  readonly awaitedKeys: TextSet;
  /** The tasks that have a result in the last attempt. */
  takenTasks: BatchedTask[] = [];
  /** The keys whose waiting tasks have not all been served. */
  unservedKeys: TextSet = new TextSet();
  /** Side effects to run once the writes are in the log. */
  effects: (() => void)[] = [];
  writes: Overlay['writes'] = [];
  /** Whether a step has published through the message stream, so that the transaction carries the stream's receipt. */
  usesStream = false;
  /** The number of steps with an outcome. */
  stepCount = 0;
  /** The limit for `stepCount`. After a step is undone, it makes the next attempt stop at that step. */
  #maxSteps: number;
  /**
   * The step that was undone in the previous attempt. This attempt must skip it, or it would fail in the same way
   * forever.
   */
  #undoneStep: ExcludedStep | undefined;
  /** The deadline for starting steps. */
  #deadlineMs = 0;
  #replyBytes = 0;
  /** The number of messages that scripts have published. */
  #messageCount = 0;
  /** Set once a limit has been reached. No more steps start after that. */
  #hasReachedLimit = false;
  /** Whether the transaction must be accepted even if the cache is full. */
  #mayExceedMemoryLimit = false;
  /** Looks up a key in the store, bypassing the overlay. Set by `compute`. */
  #find!: Find;
  #currentAttempt: { readonly entries: Entries; readonly overlay: Overlay } | undefined;

  /** `isSingle` limits the batch to one step. */
  constructor(server: RespServer, parked: ParkedTasks, tasks: readonly QueuedTask[], isSingle: boolean) {
    this.#server = server;
    this.#parked = parked;
    this.tasks = tasks;
    this.awaitedKeys = parked.takeReady();
    this.#maxSteps = isSingle || isOverfull(server.cache) ? 1 : Number.POSITIVE_INFINITY;
  }

  /**
   * Runs as many steps as the limits allow, at least one. Returns the transaction to append, `read` if the steps only
   * read, or `nothing` if no step has an outcome. A later call replaces the result. See `Transact`.
   */
  compute(find: Find, nowMs: number): Command | 'read' | 'nothing' {
    const defer: Entries['defer'] = (effect, isMessage) => {
      this.effects.push(effect);
      if (isMessage) this.#messageCount++;
    };
    // Permission to exceed the memory limit covers the whole transaction, so only the first step can get it, and that
    // step then ends the batch. If the cache rejects a later `allow-oom` script, `TaskQueue` retries each step
    // individually, which gives that script the permission.
    const allowOverLimit = (): void => {
      this.#mayExceedMemoryLimit ||= this.stepCount === 0;
    };
    this.#undoneStep = undefined;
    this.#find = find;
    const options = { defer, allowOverLimit, needsCheck: createCheckFilter(this.#server.cache, nowMs) };
    for (;;)
      try {
        return runOnOverlay(this.#server, find, nowMs, options, (entries, overlay) => this.#attempt(entries, overlay));
      } catch (error) {
        if (error !== restartAttempt) throw error;
      } finally {
        // Release the overlay. The batch lives until its log entry is applied, and applying may need that memory.
        this.#currentAttempt = undefined;
      }
  }

  get #entries(): Entries {
    return this.#currentAttempt!.entries;
  }

  get #overlay(): Overlay {
    return this.#currentAttempt!.overlay;
  }

  /** Marks the tasks of the last attempt as not taken, so that another attempt or batch can run them. */
  release(): void {
    for (const { queued } of this.takenTasks) queued.isTaken = false;
  }

  #attempt(entries: Entries, overlay: Overlay): Command | 'read' | 'nothing' {
    this.release();
    this.#currentAttempt = { entries, overlay };
    this.takenTasks = [];
    this.effects = [];
    this.unservedKeys = new TextSet(this.awaitedKeys);
    this.stepCount = 0;
    this.#replyBytes = 0;
    this.#hasReachedLimit = false;
    this.#mayExceedMemoryLimit = false;
    // A retry ignores `maxBatchMs`, which its steps already met. If it stopped before the undone step, that step would
    // not get its error, and a timed-out script would run again in the next batch.
    this.#deadlineMs = this.#undoneStep ? Number.POSITIVE_INFINITY : this.#server.clock.monotonicMs() + maxBatchMs;
    this.#serveParkedTasks();
    for (const queued of this.tasks) {
      if (this.#hasReachedLimit || (queued.task.isAlone && this.stepCount > 0)) break;
      if (!queued.isParked && !queued.isTaken) this.#runTask(queued);
    }
    this.writes = overlay.writes;
    // Without a receipt, another node would send its task again after a failure, and the messages would arrive twice.
    const needsReceipt = this.takenTasks.some(({ queued, hasPublished }) => hasPublished && queued.task.guest);
    const { publisher, relay } = this.#server;
    this.usesStream = this.takenTasks.some(({ hasPublished }) => hasPublished) && publisher.usesStream;
    if (!overlay.isChanged && !needsReceipt && !this.usesStream)
      return this.takenTasks.some(({ outcomes }) => outcomes.length > 0) ? 'read' : 'nothing';
    const taskReceipts = receiptsOf(this.takenTasks, this.#server);
    const receipts = this.usesStream ? [...taskReceipts, relay.stream!.receipt] : taskReceipts;
    const atomic = { mayExceed: this.#mayExceedMemoryLimit, receipts };
    return { type: CommandType.transaction, checks: overlay.checks, writes: this.writes, atomic };
  }

  #runTask(queued: QueuedTask): void {
    const { steps, guest, stop, hasTexts, isAlone, maxBytes: maxReplyBytes } = queued.task;
    const batched = newBatchedTask(queued);
    const isWait = steps[0]!.kind === 'wait';
    // Do not start a task that is from another term, or whose sender has cancelled the request. An empty result tells
    // the sender that nothing ran.
    if (this.#isFromOtherTerm(queued) || (guest && stop!.isStopped && !isWait)) return this.#include(batched);
    // A task with a plan was parked, and is queued again only because its wait has ended. Reply as after a timeout.
    if (queued.plan) {
      batched.outcomes.push(nullArray);
      return this.#include(batched);
    }
    for (const step of steps) {
      if (batched.hasPublished && waitsForMessages(step, steps[batched.outcomes.length - 1]!, this.#server)) break;
      batched.lacksScript = guest !== undefined && !hasTexts && usesUnknownScript(step, this.#server);
      if (batched.lacksScript) break;
      const hasOutcome = this.#runStep(batched, () => this.#runIfWatchesHold(step));
      if (!hasOutcome) break;
      const reply = batched.outcomes.at(-1);
      if (isWait && (reply === undefined || reply === nullArray) && this.#tryPark(batched)) return;
      if (!isAlone) this.#serveParkedTasks();
      const isLowOnReplyMemory = batched.bytes > maxReplyBytes / 2;
      if (this.#hasReachedLimit || isLowOnReplyMemory) break;
      // Later steps must not overtake a command that needs more rounds.
      if (roundResultOf(step, reply)?.isFinished === false) break;
    }
    this.#hasReachedLimit ||= isAlone;
    if (batched.outcomes.length > 0 || batched.neededBytes || batched.lacksScript) this.#include(batched);
  }

  /** Runs a step unless a watched key has changed. The checks bypass the overlay, which would retain every value. */
  #runIfWatchesHold(step: TrackedStep): RespReply {
    const { entries } = this.#overlay;
    const { clearedDatabases, checks } = entries;
    for (const check of step.watched) {
      const state = entries.writtenState(nameOf(check.key));
      const isInOverlay = state !== undefined || clearedDatabases.has(databaseOf(check.key));
      const found = isInOverlay ? state?.entry : this.#server.cache.store.withoutTouches(() => this.#find(check.key));
      if (!conditionHolds(check.condition, found?.revision ?? 0)) return nullArray;
      if (!isInOverlay) checks.push(check);
    }
    return runTaskStep(step, this.#entries);
  }

  /** Parks a blocking command that found nothing, unless its wait has ended. Returns whether it was parked. */
  #tryPark({ queued, outcomes }: BatchedTask): boolean {
    const { steps, stop } = queued.task;
    const { args } = steps[0]!.commands[0]!;
    const command = requireCommand(args, this.#server);
    const plan = stop!.isStopped || !('toPlan' in command) ? undefined : command.toPlan?.(args);
    // If the task is not parked, it replies as after a timeout.
    outcomes[0] = nullArray;
    if (!plan) return false;
    this.#parked.add(queued, plan);
    // An earlier step of this batch may have taken the items. If the batch fails, they are still there, and no change
    // of the key would wake this task.
    for (const key of plan.keys) this.awaitedKeys.add(nameOf(key));
    return true;
  }

  /** Whether a remote task is from another term. Its sender retries such tasks, so running it would apply it twice. */
  #isFromOtherTerm({ task: { guest } }: QueuedTask): boolean {
    return guest !== undefined && guest.request.term !== this.#server.cache.tasks?.term;
  }

  /** Adds a task's result to this attempt, and marks the task as taken. */
  #include(batched: BatchedTask): void {
    const { queued, outcomes } = batched;
    assert(!queued.isTaken, 'a task has run twice in one attempt');
    assert(outcomes.length <= queued.task.steps.length, 'a task has more outcomes than steps');
    queued.isTaken = true;
    this.takenTasks.push(batched);
  }

  /** Serves the tasks that are blocked on changed keys. Serving them may in turn change other keys. */
  #serveParkedTasks(): void {
    if (this.unservedKeys.size === 0) return;
    for (const name of this.unservedKeys) {
      const key = Buffer.from(name, 'latin1');
      /** Groups of equivalent waiters, such as a stream's consumer group, for which this key has no more items. */
      const emptyGroups = new TextSet();
      for (const queued of this.#parked.waitingFor(name) ?? []) {
        const { type, group, keyLostError, serve } = queued.plan!;
        if (queued.isTaken || (group !== undefined && emptyGroups.has(group))) continue;
        const exists = this.#overlay.entries.peekMeta(key)?.collection?.type === type;
        if (!exists && !keyLostError) continue;
        if (this.#hasReachedLimit) return;
        const batched = newBatchedTask(queued);
        if (this.#isFromOtherTerm(queued)) {
          this.#include(batched);
          continue;
        }
        const mayFindNothing = true;
        const hasOutcome = this.#runStep(
          batched,
          () => (exists ? chargeOnlyReply(() => serve(this.#entries, key)) : keyLostError),
          mayFindNothing,
        );
        // The task has a result if it was served, or if its client must first reserve more reply memory.
        const hasResult = hasOutcome ? batched.outcomes[0] !== undefined : Boolean(batched.neededBytes);
        if (hasResult) this.#include(batched);
        else if (!hasOutcome) return;
        else if (group !== undefined) emptyGroups.add(group);
      }
      this.unservedKeys.delete(name);
    }
  }

  /**
   * Runs a step and records its outcome. Returns false if it has none. If `mayFindNothing` is set, an undefined reply
   * is recorded but does not count toward the batch's limits. Throws `restartAttempt` if the step must be undone.
   */
  #runStep(batched: BatchedTask, work: () => RespReply, mayFindNothing = false): boolean {
    const { queued, outcomes } = batched;
    const at = outcomes.length;
    if (this.#undoneStep?.queued === queued && this.#undoneStep.at === at)
      return this.#exclude(batched, this.#undoneStep);
    const { written } = this.#entries;
    const overlay = this.#overlay;
    const { changeCount } = overlay.entries;
    const writtenBefore = written.bytes;
    const effectsBefore = this.effects.length;
    const messagesBefore = this.#messageCount;
    const changes = overlay.begin();
    let excludedStep: ExcludedStep;
    try {
      const reply = work();
      const bytes = replyMemoryBytes(reply);
      if (this.stepCount > 0 && written.bytes - writtenBefore > maxBatchBytes) excludedStep = { queued, at };
      else if (!queued.task.tryReserve(batched.bytes + bytes)) excludedStep = { queued, at, neededBytes: bytes };
      else {
        outcomes.push(reply);
        if (mayFindNothing && reply === undefined) return true;
        batched.bytes += bytes;
        batched.hasEffect ||= overlay.entries.changeCount > changeCount || this.effects.length > effectsBefore;
        batched.hasPublished ||= this.#messageCount > messagesBefore;
        this.#finishStep(batched, changes, bytes);
        return true;
      }
    } catch (thrown) {
      const error = thrown instanceof RespError ? thrown : toDcacheError(thrown);
      // All steps in a batch share the overlay's limits, so this step may succeed if it runs first in the next batch.
      const hitSharedLimit = this.stepCount > 0 && 'code' in error && error.code === 'too-large';
      excludedStep = hitSharedLimit ? { queued, at } : { queued, at, error };
    }
    this.effects.length = effectsBefore;
    if (overlay.entries.changeCount === changeCount) return this.#exclude(batched, excludedStep);
    this.#undoneStep = excludedStep;
    this.#maxSteps = this.stepCount + 1;
    throw restartAttempt;
  }

  /** Leaves a step out of the batch. Returns true if it has an outcome anyway, which is then its error. */
  #exclude(batched: BatchedTask, { error, neededBytes }: ExcludedStep): boolean {
    batched.neededBytes = neededBytes;
    if (error) {
      batched.outcomes.push(error);
      this.#finishStep(batched, { names: [] }, /* replyBytes */ 0);
      return true;
    }
    // A step that is too large or was undone ends the batch. A mere lack of reply memory does not hold up other tasks.
    this.#hasReachedLimit ||= neededBytes === undefined || this.#undoneStep !== undefined;
    return false;
  }

  /** Counts a step that wrote the keys `names`, marks their parked tasks for serving, and checks the batch's limits. */
  #finishStep(batched: BatchedTask, { names, quietPositions }: OverlayPart, replyBytes: number): void {
    const { clock, notifications } = this.#server;
    batched.written.push(names);
    this.#replyBytes += replyBytes;
    if (!this.#parked.isEmpty)
      for (const [at, name] of names.entries()) {
        if (quietPositions?.has(at) || !this.#parked.waitingFor(name)) continue;
        this.awaitedKeys.add(name);
        this.unservedKeys.add(name);
      }
    const { bytes } = this.#entries.written;
    this.stepCount++;
    this.#hasReachedLimit =
      this.stepCount >= this.#maxSteps ||
      this.#mayExceedMemoryLimit ||
      bytes + this.#replyBytes > maxBatchBytes ||
      (bytes > maxBatchBytesWithNotifications && notifications.isOn) ||
      clock.monotonicMs() > this.#deadlineMs;
  }
}

function newBatchedTask(queued: QueuedTask): BatchedTask {
  return {
    queued,
    outcomes: [],
    written: [],
    bytes: 0,
    hasEffect: false,
    hasPublished: false,
    neededBytes: undefined,
    lacksScript: false,
  };
}
