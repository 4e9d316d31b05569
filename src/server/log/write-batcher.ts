import { assert, BatchDelay, type Clock, systemClock } from '#base';
import {
  type Command,
  checkCommand,
  checkSizes,
  commandBytes,
  DcacheError,
  encodeLogEntry,
  entryTooLarge,
  maxBatchBytes,
  maxLimits,
  NotAppendedError,
  promisifyWrite,
  type Reply,
  type SessionStamp,
  type StampedCommand,
  type WaitingWrite,
  withCommand,
  withSession,
} from '#protocol/commands';
import { splitBatches, totalBytes } from './batches.ts';
import type { LogTime } from './log-time.ts';
import type { LongWrites } from './long-writes.ts';
import { BundledWrite, WriteBundle, type WriteOutcome } from './write-bundle.ts';

/** Appends an entry. Resolves with the replies of its commands when it is applied. */
export type Propose = (data: Uint8Array, commands: readonly Command[]) => Promise<readonly Reply[]>;

/** Tracks the invalidation of a write's keys in near caches. */
export interface Admission {
  /** Resolves when no near cache contains the keys any more. Undefined if none does. */
  readonly cleared: Promise<void> | undefined;
  /** Must be called when the write was applied or has failed. */
  end(error?: unknown): void;
}

/**
 * Computes a write from the current state, or returns undefined if there is nothing to write. `stampMs` is the log time
 * of its entry.
 */
export type Compute = (stampMs: number) => Command | undefined;

/** A write that is waiting to be computed. */
interface ComputedWrite {
  readonly compute: Compute;
  /** Returns the number of requests waiting for this write. */
  readonly clients: () => number;
  /** The admissions from all attempts. They stay open so that no near cache can fetch the keys again. */
  readonly admissions: Admission[];
  resolve(reply: Reply | undefined): void;
  reject(error: unknown): void;
}

/** The state of the log that decides when a batch is appended. */
interface BatchedLog {
  readonly isLeader: boolean;
  /**
   * Returns a promise that resolves when this node has applied all entries with an unknown outcome, or undefined if
   * there are none. Only then does the node know the log time and state on which to base new entries.
   */
  settled(): Promise<void> | undefined;
  /** Calls a function at the end of this event loop turn. */
  beforeTurn(run: () => void): void;
}

export interface WriteBatcherContext {
  readonly log?: BatchedLog;
  /** Delays long updates, which nodes compute incrementally, and the writes that must wait for them. */
  readonly longWrites?: Pick<LongWrites, 'delay' | 'conflict' | 'beforeEntry'>;
  /** Starts invalidating the write's keys in near caches, if necessary. */
  readonly near?: { admit(command: Command): Admission | undefined };
  /** Throws a `DcacheError` if a member cannot read a command, or the log is sealed. */
  readonly checkAppendable?: (command: Command) => void;
  /**
   * Creates a check for the commands of one batch, which it receives in order. `pendingEntries` holds the commands of
   * the unapplied entries that precede the batch. The check throws a `DcacheError` to reject a command.
   */
  readonly newBatchCheck?: (pendingEntries: Iterable<readonly Command[]>) => { check(command: Command): void };
  /**
   * Returns a promise if the leader must confirm that it may still write after a long computation. The promise rejects
   * if the term ends. The result is kept in the meantime, because recomputing it would take just as long.
   */
  readonly confirm?: () => Promise<void> | undefined;
  /** Returns the size limit for an entry with these commands. */
  readonly maxBytes?: (commands: readonly Command[]) => number;
  /** Returns a promise if all writes must wait, because the log is growing too fast. It never rejects. */
  readonly throttle?: (batchBytes: () => number) => Promise<void> | undefined;
  readonly clock?: Pick<Clock, 'monotonicMs'>;
}

const defaultContext: Required<WriteBatcherContext> = {
  log: { isLeader: true, settled: () => undefined, beforeTurn: setImmediate },
  longWrites: { delay: () => undefined, conflict: () => undefined, beforeEntry: () => {} },
  near: { admit: () => undefined },
  checkAppendable: () => {},
  newBatchCheck: () => ({ check: () => {} }),
  confirm: () => undefined,
  maxBytes: () => Number.POSITIVE_INFINITY,
  throttle: () => undefined,
  clock: systemClock,
};

/**
 * Combines all commands from one event loop turn into a log entry with a single timestamp.
 *
 * A batch holds at most 1 MiB; a larger command gets its own entry. If the waiting commands exceed their size limit,
 * further commands are rejected with `busy`.
 *
 * A computed write (see `appendComputed`) goes first in its turn, and waits until the whole log is applied. The other
 * writes wait behind it (docs/design/scripts.md#from-a-script-to-a-log-entry).
 */
export class WriteBatcher {
  readonly #propose: Propose;
  readonly #time: Pick<LogTime, 'stamp'>;
  readonly #maxWaitingBytes: number;
  readonly #context: Required<WriteBatcherContext>;
  #waiting: WaitingWrite[] = [];
  #waitingBytes = 0;
  readonly #computedQueue: ComputedWrite[] = [];
  /**
   * The commands of each proposal that has not resolved or rejected yet, in log order. `log.settled` covers the
   * entries whose proposal was rejected with an unknown outcome. The old tables of a `Set` would keep finished commands
   * alive until the next full garbage collection.
   */
  readonly #pendingEntries: (readonly Command[])[] = [];
  /** Set while a computed write is waiting for `confirm`. No other entry may be appended. Never rejects. */
  #pendingConfirmation: Promise<unknown> | undefined;
  #isScheduled = false;
  readonly #batchDelay: BatchDelay;

  constructor(
    propose: Propose,
    time: Pick<LogTime, 'stamp'>,
    maxWaitingBytes: number,
    context: WriteBatcherContext = {},
  ) {
    this.#context = { ...defaultContext, ...context };
    this.#batchDelay = new BatchDelay(this.#context.clock);
    this.#propose = propose;
    this.#time = time;
    this.#maxWaitingBytes = maxWaitingBytes;
  }

  /** Resolves with the command's reply when it is applied on this node. */
  append(command: Command): Promise<Reply> {
    return promisifyWrite((receiver) => this.add({ command, bytes: commandBytes(command), ...receiver }));
  }

  /**
   * Calls `compute` once this node has applied its whole log, and appends the result immediately, so that no other
   * write can intervene. If the result must wait, `compute` is called again later. Resolves to undefined if there is
   * nothing to write. `clients` returns the number of requests waiting for the write.
   */
  appendComputed(compute: Compute, clients: () => number = () => 1): Promise<Reply | undefined> {
    return new Promise((resolve, reject) =>
      this.#enqueueComputed({ compute, clients, admissions: [], resolve, reject }),
    );
  }

  /** Like `append`, but without a promise. Writes forwarded by other nodes also go through this method. */
  add(write: WaitingWrite): void {
    const { command } = write;
    let admission: Admission | undefined;
    try {
      checkCommand(command, maxLimits);
      const delay = this.#context.longWrites.delay(command);
      if (delay) {
        void delay.then((next) => this.add(next === command ? write : withCommand(write, next)));
        return;
      }
      admission = this.#context.near.admit(command);
    } catch (error) {
      write.reject(error);
      return;
    }
    if (!admission) return this.#enqueue(write);
    const admittedWrite = new AdmittedWrite(write, admission);
    if (admission.cleared) void admission.cleared.then(() => this.#enqueue(admittedWrite));
    else this.#enqueue(admittedWrite);
  }

  /** Like `append` for several commands, with a single promise. Resolves with all results in order. Never rejects. */
  appendAll(commands: readonly Command[]): Promise<readonly WriteOutcome[]> {
    return new Promise((resolve) => {
      const bundle = new WriteBundle(commands.length, resolve);
      for (let i = 0; i < commands.length; i++) this.add(new BundledWrite(commands[i]!, bundle, i));
    });
  }

  /** Call this on every leader change, so that no write waits for entries that this node cannot commit. */
  onLeaderChange(): void {
    if (this.#computedQueue.length > 0) this.#schedule();
  }

  /** Appends an entry that contains only the time, so that expired entries are removed. */
  async appendTime(): Promise<void> {
    await this.#waitUntilAppendable();
    await this.#append([], this.#time.stamp(), /* bytes */ 0);
  }

  /** Returns a promise if the next entry must wait. */
  #waitUntilAppendable(): Promise<void> | undefined {
    return this.#pendingConfirmation?.then(() => this.#waitUntilAppendable()) ?? this.#context.log.settled();
  }

  #enqueue(write: WaitingWrite): void {
    const { bytes } = write;
    if (this.#waiting.length > 0 && this.#waitingBytes + bytes > this.#maxWaitingBytes) {
      write.reject(
        new DcacheError('busy', `too many writes are waiting (${this.#waitingBytes} bytes); try again in a moment`),
      );
      return;
    }
    this.#waitingBytes += bytes;
    this.#waiting.push(write);
    this.#schedule();
  }

  #enqueueComputed(computedWrite: ComputedWrite): void {
    this.#computedQueue.push(computedWrite);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    const throttle = this.#context.throttle(() => this.#waitingBytes);
    if (throttle) void throttle.then(() => this.#context.log.beforeTurn(this.#flush));
    else this.#context.log.beforeTurn(this.#flush);
  }

  /** Appends the waiting writes, computed writes first. May wait another turn if more writes are expected. */
  readonly #flush = (): void => {
    const hasComputed = this.#computedQueue.length > 0;
    // While this is blocked, the next flush is scheduled when the last pending entry or the confirmation completes.
    const isBlocked =
      this.#pendingConfirmation !== undefined ||
      (hasComputed && this.#pendingEntries.length > 0 && this.#context.log.isLeader);
    const requestCount = this.#computedQueue.reduce((sum, { clients }) => sum + clients(), this.#waiting.length);
    if (!isBlocked && this.#batchDelay.tryDefer(requestCount)) return this.#context.log.beforeTurn(this.#flush);
    this.#isScheduled = false;
    if (isBlocked) return;
    if (hasComputed) this.#commitComputed();
    const writes = this.#waiting;
    this.#waiting = [];
    this.#waitingBytes = 0;
    for (const batch of splitBatches(writes, maxBatchBytes)) void this.#commit(batch);
  };

  /** Runs the queued computed writes until one of them is in the log. Each is tried at most once per call. */
  #commitComputed(): void {
    for (let remaining = this.#computedQueue.length; remaining > 0; remaining--) {
      const isLeader = this.#context.log.isLeader;
      if (isLeader && this.#pendingEntries.length > 0) return;
      const computedWrite = this.#computedQueue.shift()!;
      const { admissions } = computedWrite;
      const fail = (error: unknown): void => {
        for (const admission of admissions) admission.end(error);
        computedWrite.reject(error);
      };
      const succeed = (reply: Reply | undefined): void => {
        for (const admission of admissions) admission.end();
        computedWrite.resolve(reply);
      };
      try {
        if (!isLeader) throw new NotAppendedError('this node is not the leader');
        const retrySignal = this.#waitUntilAppendable() ?? this.#computeAndAppend(computedWrite, succeed, fail);
        retrySignal?.then(() => this.#enqueueComputed(computedWrite), fail);
      } catch (error) {
        fail(error);
      }
    }
  }

  /**
   * Computes and appends a write. If this returns a promise, the caller must retry when it resolves. If the leader
   * needs a confirmation first, the append and any retry happen later, without the caller.
   */
  #computeAndAppend(
    computedWrite: ComputedWrite,
    succeed: (reply: Reply | undefined) => void,
    fail: (error: unknown) => void,
  ): Promise<void> | undefined {
    const { compute, admissions } = computedWrite;
    const stampMs = this.#time.stamp();
    const command = compute(stampMs);
    if (!command) {
      succeed(undefined);
      return undefined;
    }
    // Check only the sizes. The command gets its own entry, so encoding can validate the rest.
    checkSizes(command, maxLimits);
    // Appends the command, or returns a promise after which the write must be computed again.
    const tryAppend = (data?: Uint8Array): Promise<void> | undefined => {
      const conflict = this.#context.longWrites.conflict(command);
      if (conflict) return conflict;
      const admission = this.#context.near.admit(command);
      if (admission) admissions.push(admission);
      if (admission?.cleared) return admission.cleared;
      this.#context.checkAppendable(command);
      // A pending entry could change the keys that the computation read, and most of those keys are not checked again
      // when the command is applied.
      assert(this.#pendingEntries.length === 0, 'cannot append a computed write while other entries are pending');
      this.#append([command], stampMs, commandBytes(command), data).then(([reply]) => succeed(reply), fail);
      return undefined;
    };
    const confirmation = this.#context.confirm();
    if (!confirmation) return tryAppend();
    // Encode now, because the command's values may be views of memory that changes after this turn. The function is
    // async only so that an encoding error becomes a rejection.
    const encodeNow = async (): Promise<Uint8Array> => this.#encode([command], stampMs, commandBytes(command));
    this.#pendingConfirmation = Promise.all([encodeNow(), confirmation])
      .then(([data]) => void tryAppend(data)?.then(() => this.#enqueueComputed(computedWrite), fail))
      .catch(fail)
      .finally(() => {
        this.#pendingConfirmation = undefined;
        this.#schedule();
      });
    return undefined;
  }

  /** Appends a batch as one entry. Settles every write in it, even after an exception. */
  async #commit(writes: readonly WaitingWrite[]): Promise<void> {
    let batch = writes;
    let replies: readonly Reply[];
    try {
      const settled = this.#waitUntilAppendable();
      if (settled) await settled;
      const commands: Command[] = [];
      const batchCheck = this.#context.newBatchCheck(this.#pendingEntries);
      // Reject the writes that may not be appended, and collect the commands of the others.
      batch = batch.filter((write) => {
        try {
          const { command, session } = write;
          this.#context.checkAppendable(command);
          batchCheck.check(command);
          commands.push(session ? withSession(command as StampedCommand, session) : command);
          return true;
        } catch (error) {
          write.reject(error);
          return false;
        }
      });
      if (batch.length === 0) return;
      replies = await this.#append(commands, this.#time.stamp(), totalBytes(batch));
    } catch (error) {
      for (const write of batch) write.reject(error);
      return;
    }
    for (let i = 0; i < batch.length; i++) batch[i]!.resolve(replies[i]!);
  }

  /** Encodes a log entry and checks its size. `bytes` is the approximate size of the commands. */
  #encode(commands: readonly Command[], stampMs: number, bytes: number): Uint8Array {
    let data: Uint8Array;
    try {
      data = encodeLogEntry({ stampMs, commands }, bytes);
    } catch (error) {
      // If an invalid command caused the failure, throw its more specific error.
      for (const command of commands) checkCommand(command, maxLimits);
      throw error;
    }
    // An entry within the batch size is always allowed, so look up the limit only for a larger one.
    const maxBytes = data.length > maxBatchBytes ? this.#context.maxBytes(commands) : maxBatchBytes;
    if (data.length > maxBytes) throw entryTooLarge(data.length, maxBytes);
    return data;
  }

  /**
   * Proposes an entry synchronously, and resolves to its replies. All entries go through this method. `bytes` is the
   * approximate size of the commands, and `encoded` is the entry if the caller has already encoded it.
   */
  async #append(
    commands: readonly Command[],
    stampMs: number,
    bytes: number,
    encoded?: Uint8Array,
  ): Promise<readonly Reply[]> {
    this.#context.longWrites.beforeEntry(commands);
    const data = encoded ?? this.#encode(commands, stampMs, bytes);
    this.#pendingEntries.push(commands);
    try {
      const replies = await this.#propose(data, commands);
      if (replies.length === commands.length) return replies;
      throw new DcacheError('internal', `an entry with ${commands.length} commands produced ${replies.length} replies`);
    } finally {
      this.#pendingEntries.splice(this.#pendingEntries.indexOf(commands), 1);
      if (this.#pendingEntries.length === 0 && this.#computedQueue.length > 0) this.#schedule();
    }
  }
}

/** Wraps a write to end its near cache admission before reporting the result. */
class AdmittedWrite implements WaitingWrite {
  readonly command: Command;
  readonly bytes: number;
  readonly session: SessionStamp | undefined;
  readonly #write: WaitingWrite;
  readonly #admission: Admission;

  constructor(write: WaitingWrite, admission: Admission) {
    this.command = write.command;
    this.bytes = write.bytes;
    this.session = write.session;
    this.#write = write;
    this.#admission = admission;
  }

  resolve(reply: Reply): void {
    this.#admission.end();
    this.#write.resolve(reply);
  }

  reject(error: unknown): void {
    this.#admission.end(error);
    this.#write.reject(error);
  }
}
