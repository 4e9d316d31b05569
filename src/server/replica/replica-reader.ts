import { type Clock, inTime, timeoutScale } from '#base';
import {
  type Command,
  CommandType,
  DcacheError,
  type Deadline,
  type Found,
  NotAppendedError,
  ReadLevel,
  type ReadOptions,
  type Reply,
  type RequestOptions,
  type RequestWait,
  type SessionStamp,
} from '#protocol/commands';
import type { RaftStatus } from '#raft';
import type { StoreReadOptions } from '#redis';
import type { CacheStateMachine, Find, FindView } from '#state';
import { unlessExpired, viewIn } from '#state';
import type { LogTime } from '../log/log-time.ts';
import type { ReplicatedLog } from '../log/replicated-log.ts';
import type { LeaseView } from './lease/lease-view.ts';

/** The replica to read, and the default consistency level. */
export interface ReplicaView {
  readonly log: ReplicatedLog;
  readonly stateMachine: CacheStateMachine;
  readonly time: LogTime;
  readonly clock: Clock;
  readonly lease: LeaseView;
  readonly readConsistency: ReadLevel;
}

/**
 * Maximum difference between the nodes' log times, in milliseconds. A key normally expires when a log entry advances
 * log time. If no entry can be appended, each node hides the key this long after its expiry time.
 */
const maxSkewMs = 1_000;
/** How long reads wait for the entry that advances log time. It can take much longer while disks stall. */
const timeAdvanceTimeoutMs = 1_000 * timeoutScale;
/** A read barrier that takes longer is repeated, because its messages may have been lost. */
export const maxBarrierMs = 2_000;

/**
 * Reads the local store at a consistency level: immediately, under the node's lease, or after the read barrier. The
 * barrier resolves once this node has applied every write that was acknowledged before the barrier began.
 */
export class ReplicaReader {
  readonly #context: ReplicaView;
  readonly #wait: RequestWait;
  readonly #write: (command: Command, options: RequestOptions) => Promise<Reply>;
  /** Lookups under the read lease. They return `ask` if the lease does not cover the key. */
  readonly #viewLeased: FindView;
  readonly #findLeased: (key: Uint8Array) => Found | 'ask' | undefined;
  /** Set while a write that advances log time is pending. Resolves with whether it has succeeded in time. */
  #pendingTimeAdvance: Promise<boolean> | undefined;
  /** Whether the applied state has listed this node as a member, which means that the store has the cluster's data. */
  #hasData = false;
  /** The barrier shared by this turn's reads, and the promise that `views` returns for it. */
  #lastBarrier: Promise<void> | undefined;
  #viewsAfterBarrier: Promise<FindView> | undefined;

  /** `write` appends a command to the log, on any node. */
  constructor(
    context: ReplicaView,
    wait: RequestWait,
    write: (command: Command, options: RequestOptions) => Promise<Reply>,
  ) {
    this.#context = context;
    this.#wait = wait;
    this.#write = write;
    this.#viewLeased = context.lease.guard(this.#viewAfterBarrier, this.#nowMs);
    this.#findLeased = context.lease.guard((key) => context.stateMachine.read(key), this.#nowMs);
  }

  /** Whether reads at the default consistency level use local data without waiting. */
  get isLocal(): boolean {
    return this.#context.readConsistency === ReadLevel.local;
  }

  /** Whether `local` reads have begun. From then on, they use the store without further checks. */
  get hasReadLocally(): boolean {
    return this.#hasData;
  }

  /** Returns a function that reads this node's applied state. Throws a `DcacheError` if the node has no data yet. */
  findLocal(): Find {
    if (!this.#hasData) this.#confirmHasData();
    return this.#findLocal;
  }

  readonly #nowMs = (): number => this.#context.time.nowMs();

  readonly #findLocal: Find = (key) => unlessExpired(this.#context.stateMachine.read(key), this.#nowMs);

  readonly #findWithSkewMargin: Find = (key) =>
    unlessExpired(this.#context.stateMachine.read(key), this.#nowMs, maxSkewMs);

  readonly #viewLocal: FindView = (key) => viewIn(this.#context.stateMachine.store, key, this.#nowMs);

  /**
   * Returns a function that reads values at this level, or a promise for it if reads must wait for the barrier. Reads
   * in the same event loop turn share the promise, and must handle expired entries themselves. Returns undefined if the
   * caller must use `readStore`.
   */
  views(level: ReadLevel = this.#context.readConsistency): FindView | Promise<FindView> | undefined {
    if (level === ReadLevel.local) return this.#hasData ? this.#viewLocal : undefined;
    if (level === ReadLevel.lease && this.#context.lease.checkOpen()) return this.#viewLeased;
    // If the barrier fails, the caller uses `readStore`, which waits as long as its client needs.
    const barrier = this.barrier(/* failsFast */ true);
    if (barrier !== this.#lastBarrier) {
      this.#lastBarrier = barrier;
      this.#viewsAfterBarrier = barrier.then(() => this.#viewAfterBarrier);
    }
    return this.#viewsAfterBarrier;
  }

  /** Returns the barrier for linearizable reads. Does not wait for a leader. See `Deadline` for `failsFast`. */
  barrier(failsFast: boolean): Promise<void> {
    if (this.#wait.skipsBarrier(failsFast))
      return Promise.reject(new NotAppendedError('the disk of this node is not responding'));
    return this.#context.log.readBarrier();
  }

  /** Resolves when this node has applied a write that the leader has acknowledged. */
  async catchUp(stamp: SessionStamp): Promise<void> {
    const { stateMachine } = this.#context;
    // The commit index usually arrives with the reply, and Raft processes it in the same event loop turn.
    if (!stateMachine.hasPassed(stamp)) await new Promise(setImmediate);
    if (!stateMachine.hasPassed(stamp)) await this.#awaitBarrier(this.#deadlineOf({}));
  }

  /** Starts a barrier for a later read. Returns undefined unless the default level is `linearizable`. */
  beginBarrier(): Promise<void> | undefined {
    return this.#context.readConsistency === ReadLevel.linearizable ? this.barrier(/* failsFast */ false) : undefined;
  }

  readonly #viewAfterBarrier: FindView = (key) => viewIn(this.#context.stateMachine.store, key);

  /**
   * Calls `read` when the store can be read at the requested level. `read` must be synchronous, so that it sees a
   * consistent state. It may be called again if the first result is not valid. See `Deadline` for `failsFast`.
   */
  readStore<Result>(options: StoreReadOptions, read: (find: Find) => Result, failsFast = false): Promise<Result> {
    const { level = this.#context.readConsistency } = options;
    if (level === ReadLevel.local) return this.#readLocal(read);
    if (level === ReadLevel.lease && this.#context.lease.covers(options.keys))
      return this.#readLeased(options, read, failsFast);
    return this.#readLinearizably(options, read, failsFast);
  }

  async #readLocal<Result>(read: (find: Find) => Result): Promise<Result> {
    return read(this.findLocal());
  }

  /** Reads under the lease. Falls back to a linearizable read if the lease turns out not to cover one of the keys. */
  async #readLeased<Result>(
    options: StoreReadOptions,
    read: (find: Find) => Result,
    failsFast: boolean,
  ): Promise<Result> {
    let isCoveredByLease = true;
    const find: Find = (key) => {
      const found = this.#findLeased(key);
      if (found !== 'ask') return found;
      isCoveredByLease = false;
      // Return the real entry even though this result is discarded, because a read that works in steps keeps entries
      // between calls. The lease was valid earlier in this turn, so the store is recent enough.
      return this.#context.stateMachine.read(key);
    };
    try {
      const result = read(find);
      if (isCoveredByLease) return result;
    } catch (error) {
      if (isCoveredByLease) throw error;
    }
    return this.#readLinearizably(options, read, failsFast);
  }

  /** Reads after a barrier. If the caller supplies its own barrier, also waits for the write named by `after`. */
  #readLinearizably<Result>(
    options: StoreReadOptions,
    read: (find: Find) => Result,
    failsFast: boolean,
  ): Promise<Result> {
    const { barrier, after } = options;
    const startMs = this.#wait.startOfRead();
    const callerBarrier = barrier && after ? barrier.then(() => this.catchUp(after)) : barrier;
    // An async function would create several more promises, which cost as much as the read.
    return (callerBarrier ?? this.barrier(failsFast)).then(
      () => this.#readAfterBarrier(options, read),
      async (error) => {
        const nowMs = this.#context.clock.monotonicMs();
        // A barrier outlasts its timeout if the process was paused. That time must not use up the wait for an election.
        const sinceMs = Math.max(startMs ?? nowMs, nowMs - maxBarrierMs);
        await this.#awaitBarrier(this.#wait.deadlineOf(options, sinceMs, failsFast), error);
        return this.#readAfterBarrier(options, read);
      },
    );
  }

  /** Reads the store, and reads again if the result includes an entry that is due to expire. */
  #readAfterBarrier<Result>(options: ReadOptions, read: (find: Find) => Result): Result | Promise<Result> {
    const { stateMachine } = this.#context;
    let hasExpiredEntry = false;
    const find = (key: Uint8Array): Found | undefined => {
      const found = stateMachine.read(key);
      hasExpiredEntry ||= unlessExpired(found, this.#nowMs) !== found;
      return found;
    };
    const result = read(find);
    return hasExpiredEntry ? this.#rereadAfterExpiry(options, read) : result;
  }

  /** Reads again, because the first read found an entry that may have expired. */
  async #rereadAfterExpiry<Result>(options: ReadOptions, read: (find: Find) => Result): Promise<Result> {
    // The append can fail, for example on full disks. Hide expired entries anyway, or they could be served for hours.
    if (!(await this.#advanceLogTime(options))) return read(this.#findWithSkewMargin);
    await this.#awaitBarrier(this.#deadlineOf(options));
    return read((key) => this.#context.stateMachine.read(key));
  }

  /**
   * Appends a no-op to advance log time, and resolves to false on failure. Only the log may expire entries, so this is
   * needed when an entry has expired by the local clock but not yet in log time.
   */
  #advanceLogTime(options: RequestOptions): Promise<boolean> {
    if (this.#pendingTimeAdvance) return this.#pendingTimeAdvance;
    const write = this.#write({ type: CommandType.touch, keys: [] }, options).finally(() => {
      this.#pendingTimeAdvance = undefined;
    });
    this.#pendingTimeAdvance = inTime(this.#context.clock, timeAdvanceTimeoutMs, write, () => new Error('late')).then(
      () => true,
      () => false,
    );
    return this.#pendingTimeAdvance;
  }

  /**
   * Sets `#hasData` if the node has the cluster's data. Throws while the node is joining, because its empty store would
   * report every key as missing.
   */
  #confirmHasData(): void {
    const status = this.#context.log.status();
    if (!status.isReadable || !isMember(status))
      throw new DcacheError(
        'not-ready',
        'this node is joining the cluster and has no data yet; try another node, or read with lease or linearizable consistency',
      );
    this.#hasData = true;
  }

  #deadlineOf(options: RequestOptions): Deadline {
    return this.#wait.deadlineOf(options, this.#context.clock.monotonicMs());
  }

  /**
   * Waits for the read barrier, and retries when there is a new leader. `failure` is the error of an earlier attempt.
   */
  async #awaitBarrier(deadline: Deadline, failure?: unknown): Promise<void> {
    let error = failure;
    for (;;) {
      if (error !== undefined) {
        if (!(error instanceof NotAppendedError)) throw error;
        await this.#wait.beforeReadRetry(deadline, this.#context.log.status().isDiskFull);
      }
      try {
        const barrier = this.barrier(deadline.failsFast);
        return await (error === undefined ? barrier : this.#wait.limitBarrier(barrier, deadline));
      } catch (thrown) {
        error = thrown;
      }
    }
  }
}

/** Whether a node is a voter or learner in the configuration that it has applied. */
export function isMember({ id, confState: { voters, learners } }: Pick<RaftStatus, 'id' | 'confState'>): boolean {
  return voters.includes(id) || learners.includes(id);
}
