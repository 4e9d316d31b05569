import { type Clock, Gathering, systemClock } from '@dcache/base';
import {
  type Command,
  checkCommand,
  commandBytes,
  DcacheError,
  encodeLogEntry,
  entryTooLarge,
  maxBatchBytes,
  maxLimits,
  NotAppendedError,
  type Reply,
} from '@dcache/protocol/commands';
import { cutBatches, totalBytes } from './batches.js';
import type { LogTime } from './log-time.js';
import { replyOf, type WaitingWrite } from './write-receiver.js';

/** Appends an entry. Resolves with the replies of its commands when it is applied. */
export type Propose = (data: Uint8Array) => Promise<readonly Reply[]>;

/** The coordination of a write with near caches, which may contain its keys. */
export interface Admission {
  /** Resolves when no near cache contains the keys any more. Undefined if none does. */
  readonly cleared: Promise<void> | undefined;
  /** Must be called when the write was applied or has failed. */
  end(error?: unknown): void;
}

/** The result of one of several commands: its reply, or an error. */
export type Settled =
  | { readonly reply: Reply; readonly error?: undefined }
  | { readonly reply?: undefined; readonly error: unknown };

export interface GroupCommitParts {
  /**
   * Returns a promise for the time when this node has applied all entries of earlier leaders, or undefined if it has.
   * Only then does it know the log time for new entries.
   */
  readonly settled?: () => Promise<void> | undefined;
  /** The term in which this node leads. */
  readonly term?: () => number;
  /** Returns a command in a form that all members can read. */
  readonly readable?: (command: Command) => Command;
  /** Returns a promise if a write must wait for the lock of another node. */
  readonly delay?: (command: Command, from: number | undefined) => Promise<void> | undefined;
  /** Returns the limit for an entry with these commands. */
  readonly maxBytes?: (commands: readonly Command[]) => number;
  /** Returns the near caches for which a write must wait. */
  readonly admit?: (command: Command) => Admission | undefined;
  /** Calls a function at the end of this turn of the event loop. */
  readonly defer?: (run: () => void) => void;
  readonly clock?: Pick<Clock, 'monotonicMs'>;
}

const defaultParts: Required<GroupCommitParts> = {
  settled: () => undefined,
  term: () => 0,
  readable: (command) => command,
  delay: () => undefined,
  maxBytes: () => Number.POSITIVE_INFINITY,
  admit: () => undefined,
  defer: setImmediate,
  clock: systemClock,
};

/**
 * Group commit: all commands of one turn of the event loop become one log entry with a single stamp. A batch has at
 * most 1 MiB; a larger command gets its own entry. The size of the waiting commands is limited, and further ones are
 * refused with `busy`.
 */
export class GroupCommit {
  readonly #propose: Propose;
  readonly #time: LogTime;
  readonly #maxWaitingBytes: number;
  readonly #parts: Required<GroupCommitParts>;
  #waiting: WaitingWrite[] = [];
  #waitingBytes = 0;
  #scheduled = false;
  readonly #gathering: Gathering;

  constructor(propose: Propose, time: LogTime, maxWaitingBytes: number, parts: GroupCommitParts = {}) {
    this.#parts = { ...defaultParts, ...parts };
    this.#gathering = new Gathering(this.#parts.clock);
    this.#propose = propose;
    this.#time = time;
    this.#maxWaitingBytes = maxWaitingBytes;
  }

  /** Resolves with the command's reply when it is applied on this node. `term`: see `WaitingWrite`. */
  append(command: Command, term?: number): Promise<Reply> {
    return replyOf((receiver) => this.add({ command, bytes: commandBytes(command), term, ...receiver }));
  }

  /** Like `append`, but without a promise. Every write of the log passes here, also those that other nodes have sent. */
  add(waiting: WaitingWrite): void {
    const { command } = waiting;
    let admission: Admission | undefined;
    try {
      checkCommand(command, maxLimits);
      const delay = this.#parts.delay(command, waiting.from);
      if (delay) {
        void delay.then(() => this.add(waiting));
        return;
      }
      admission = this.#parts.admit(command);
    } catch (error) {
      waiting.reject(error);
      return;
    }
    if (!admission) return this.#enqueue(waiting);
    const passing = new Admitted(waiting, admission);
    if (admission.cleared) void admission.cleared.then(() => this.#enqueue(passing));
    else this.#enqueue(passing);
  }

  /**
   * Like `append` for several commands of the node `from`, with a single promise. Resolves with all results in order. Never
   * rejects.
   */
  appendAll(commands: readonly Command[], from?: number): Promise<readonly Settled[]> {
    return new Promise((resolve) => {
      const group = new Group(commands.length, resolve);
      for (let i = 0; i < commands.length; i++) this.add(new Member(commands[i]!, group, i, from));
    });
  }

  /** Appends an entry that contains only the time, so that expired entries are removed. */
  async appendTime(): Promise<void> {
    await this.#parts.settled();
    await this.#propose(encodeLogEntry({ stampMs: this.#time.stamp(), commands: [] }));
  }

  #enqueue(waiting: WaitingWrite): void {
    const { bytes } = waiting;
    if (this.#waiting.length > 0 && this.#waitingBytes + bytes > this.#maxWaitingBytes) {
      waiting.reject(
        new DcacheError('busy', `too many writes are waiting (${this.#waitingBytes} bytes); try again in a moment`),
      );
      return;
    }
    this.#waitingBytes += bytes;
    this.#waiting.push(waiting);
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.#parts.defer(this.#flush);
  }

  readonly #flush = (): void => {
    if (this.#gathering.expectsMore(this.#waiting.length)) return this.#parts.defer(this.#flush);
    this.#scheduled = false;
    const waiting = this.#waiting;
    this.#waiting = [];
    this.#waitingBytes = 0;
    for (const batch of cutBatches(waiting, maxBatchBytes)) void this.#commit(batch);
  };

  /** Must settle every command of the batch, even after an exception. */
  async #commit(waiting: readonly WaitingWrite[]): Promise<void> {
    let batch = waiting;
    let replies: readonly Reply[];
    try {
      const settled = this.#parts.settled();
      if (settled) await settled;
      // Nothing is awaited between this check and the proposal.
      batch = withoutOutdated(waiting, this.#parts.term());
      const commands: Command[] = [];
      batch = batch.filter((one) => {
        try {
          return commands.push(this.#parts.readable(one.command));
        } catch (error) {
          return void one.reject(error);
        }
      });
      if (batch.length === 0) return;
      const data = encodeLogEntry({ stampMs: this.#time.stamp(), commands }, totalBytes(batch));
      const maxBytes = data.length > maxBatchBytes ? this.#parts.maxBytes(commands) : maxBatchBytes;
      if (data.length > maxBytes) throw entryTooLarge(data.length, maxBytes);
      replies = await this.#propose(data);
      if (replies.length !== batch.length)
        throw new DcacheError('internal', `an entry of ${batch.length} commands was answered ${replies.length} times`);
    } catch (error) {
      for (const one of batch) one.reject(error);
      return;
    }
    for (let i = 0; i < batch.length; i++) batch[i]!.resolve(replies[i]!);
  }
}

/** Refuses the writes that are only valid in an earlier term, and returns the others. */
function withoutOutdated(batch: readonly WaitingWrite[], term: number): readonly WaitingWrite[] {
  const isOutdated = (one: WaitingWrite): boolean => one.term !== undefined && one.term !== term;
  if (!batch.some(isOutdated)) return batch;
  for (const one of batch.filter(isOutdated)) one.reject(new NotAppendedError(`term ${one.term} has ended`));
  return batch.filter((one) => !isOutdated(one));
}

/** Ends the coordination with near caches before it reports the result. */
class Admitted implements WaitingWrite {
  readonly command: Command;
  readonly bytes: number;
  readonly term: number | undefined;
  readonly #waiting: WaitingWrite;
  readonly #admission: Admission;

  constructor(waiting: WaitingWrite, admission: Admission) {
    this.command = waiting.command;
    this.bytes = waiting.bytes;
    this.term = waiting.term;
    this.#waiting = waiting;
    this.#admission = admission;
  }

  resolve(reply: Reply): void {
    this.#admission.end();
    this.#waiting.resolve(reply);
  }

  reject(error: unknown): void {
    this.#admission.end(error);
    this.#waiting.reject(error);
  }
}

/** Collects the results of several commands. */
class Group {
  readonly #settled: Settled[];
  readonly #resolve: (settled: readonly Settled[]) => void;
  #left: number;

  constructor(count: number, resolve: (settled: readonly Settled[]) => void) {
    this.#settled = new Array<Settled>(count);
    this.#resolve = resolve;
    this.#left = count;
    if (count === 0) resolve(this.#settled);
  }

  settle(at: number, settled: Settled): void {
    this.#settled[at] = settled;
    if (--this.#left === 0) this.#resolve(this.#settled);
  }
}

/** One of these commands. */
class Member implements WaitingWrite {
  readonly command: Command;
  readonly bytes: number;
  readonly from: number | undefined;
  readonly #group: Group;
  readonly #at: number;

  constructor(command: Command, group: Group, at: number, from: number | undefined) {
    this.command = command;
    this.from = from;
    this.bytes = commandBytes(command);
    this.#group = group;
    this.#at = at;
  }

  resolve(reply: Reply): void {
    this.#group.settle(this.#at, { reply });
  }

  reject(error: unknown): void {
    this.#group.settle(this.#at, { error });
  }
}
