import type { Clock, Random } from '#base';
import type { ReadIndexResult } from '../core/ready.ts';
import { RaftError } from '../errors.ts';
import type { LeaseMoment } from './lease.ts';

/** The reads of one turn, which share one promise. */
interface Waiter {
  readonly promise: Promise<number>;
  readonly resolve: (index: number) => void;
  readonly reject: (error: RaftError) => void;
  readonly deadlineMs: number;
  readCount: number;
}

/** One ReadIndex request, which asks a quorum to confirm the leader. */
interface Round {
  readonly waiters: Waiter[];
  readonly sent: LeaseMoment;
  readonly term: number;
}

export interface ReadBarriersOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly maxPending: number;
  readonly timeoutMs: number;
  /** A round is retried if it gets no response within this time, in milliseconds. */
  readonly retryMs: number;
  /** Requests a read index from the core. */
  readonly requestReadIndex: (context: number) => ReadIndexResult;
  /** Time and term for a new round. */
  readonly now: () => { readonly sent: LeaseMoment; readonly term: number };
  /** Called when a quorum has acknowledged the messages that were sent at `sent` in `term`. */
  readonly onConfirmed: (term: number, sent: LeaseMoment) => void;
  /** Schedules a call to `flush`. */
  readonly schedule: () => void;
}

/** Maximum number of rounds in progress. Further reads wait for the next round. */
const maxRounds = 64;
/** A round is identified by its "context", a number from 1 to this value. */
const maxContext = 2 ** 52;

/**
 * Serves linearizable reads without a log entry (Thesis §6.4). All reads of one turn of the event loop share one round.
 * A read never joins a round that started before it. Each round has a new number, so a late response to an abandoned
 * round is ignored, including a response from an earlier leader or term.
 */
export class ReadBarriers {
  readonly #options: ReadBarriersOptions;
  /** Reads that are waiting for a round to start. */
  #queuedWaiters: Waiter[] = [];
  /** The reads of the current turn, if there are any. */
  #currentWaiter: Waiter | undefined;
  /** Whether the next `flush` starts a round even without reads. */
  #wantsRound = false;
  /** The rounds in progress, by context. */
  readonly #rounds = new Map<number, Round>();
  /** Reads that are waiting for their index to be applied. */
  #awaitingApply: { readonly index: number; waiters: Waiter[] }[] = [];
  #pendingReadCount = 0;
  #nextContext: number;
  #roundCount = 0;

  constructor(options: ReadBarriersOptions) {
    this.#options = options;
    // A random start, so that two nodes that forward reads to one leader use different numbers.
    this.#nextContext = 1 + options.random.below(maxContext);
  }

  /** Number of pending reads. */
  get pendingCount(): number {
    return this.#pendingReadCount;
  }

  /** Number of rounds since startup. */
  get roundCount(): number {
    return this.#roundCount;
  }

  /**
   * Resolves with an index that is applied on this node and covers all writes that were acknowledged before the call.
   */
  request(): Promise<number> {
    const refusal = this.#overloadError();
    if (refusal !== undefined) return Promise.reject(refusal);
    this.#pendingReadCount++;
    if (this.#currentWaiter !== undefined) {
      this.#currentWaiter.readCount++;
      return this.#currentWaiter.promise;
    }
    this.#currentWaiter = this.#createWaiter();
    this.#queuedWaiters.push(this.#currentWaiter);
    this.#options.schedule();
    return this.#currentWaiter.promise;
  }

  /** Resolves with `index` when it is applied on this node. */
  waitForApplied(index: number): Promise<number> {
    const refusal = this.#overloadError();
    if (refusal !== undefined) return Promise.reject(refusal);
    this.#pendingReadCount++;
    const waiter = this.#createWaiter();
    this.#awaitingApply.push({ index, waiters: [waiter] });
    return waiter.promise;
  }

  /** Starts a round to extend the leader's lease, unless a round is already in progress. */
  startRoundIfIdle(): void {
    if (this.#rounds.size === 0) this.startRound();
  }

  /** Starts a round in this turn, even if there are no reads. */
  startRound(): void {
    this.#wantsRound = true;
    this.#options.schedule();
  }

  /** Starts a round for the reads of this turn. */
  flush(): void {
    this.#currentWaiter = undefined;
    if ((this.#queuedWaiters.length === 0 && !this.#wantsRound) || this.#rounds.size >= maxRounds) return;
    const waiters = this.#queuedWaiters;
    this.#queuedWaiters = [];
    this.#wantsRound = false;
    const context = this.#nextContext;
    this.#nextContext = context >= maxContext ? 1 : context + 1;
    // Read the clock before sending anything, because the lease is measured from that moment.
    const round = { waiters, ...this.#options.now() };
    this.#rounds.set(context, round);
    this.#roundCount++;
    const result = this.#options.requestReadIndex(context);
    if (result === 'requested') return;
    this.#rounds.delete(context);
    const error =
      result === 'busy'
        ? new RaftError('busy', 'too many reads are waiting for a quorum')
        : new RaftError('no-leader', 'cannot confirm the read: no leader is known');
    this.#reject(waiters, error);
  }

  /** Handles the core's confirmation of the round `context`. Its reads then wait until `index` is applied. */
  onReadState(index: number, context: number): void {
    const round = this.#rounds.get(context);
    if (round === undefined) return;
    this.#rounds.delete(context);
    this.#options.onConfirmed(round.term, round.sent);
    if (round.waiters.length > 0) this.#awaitingApply.push({ index, waiters: round.waiters });
    if (this.#queuedWaiters.length > 0) this.#options.schedule();
  }

  /** Resolves the reads that were waiting for entries up to `index` to be applied. */
  onApplied(index: number): void {
    if (this.#awaitingApply.length === 0) return;
    const ready = this.#awaitingApply.filter((group) => group.index <= index);
    if (ready.length === 0) return;
    this.#awaitingApply = this.#awaitingApply.filter((group) => group.index > index);
    for (const { index: readIndex, waiters } of ready) {
      for (const waiter of waiters) {
        this.#pendingReadCount -= waiter.readCount;
        waiter.resolve(readIndex);
      }
    }
  }

  /** Queues the reads of unanswered rounds for a new round, and rejects expired reads. */
  tick(): void {
    if (this.#pendingReadCount === 0 && this.#rounds.size === 0) return;
    const nowMs = this.#options.clock.monotonicMs();
    this.#abandonRounds((round) => nowMs - round.sent.monotonicMs >= this.#options.retryMs);
    this.#queuedWaiters = this.#rejectExpired(this.#queuedWaiters, nowMs);
    for (const group of this.#awaitingApply) {
      group.waiters = this.#rejectExpired(group.waiters, nowMs);
    }
    this.#awaitingApply = this.#awaitingApply.filter((group) => group.waiters.length > 0);
    if (this.#queuedWaiters.length > 0) this.#options.schedule();
  }

  /** Call this when the leader of `term` becomes known. Repeats the earlier rounds, which will get no response. */
  onNewLeader(term: number): void {
    this.#abandonRounds((round) => round.term < term);
    if (this.#queuedWaiters.length > 0) this.#options.schedule();
  }

  /** Rejects all reads. */
  failAll(error: RaftError): void {
    for (const round of this.#rounds.values()) this.#reject(round.waiters, error);
    this.#rounds.clear();
    this.#reject(this.#queuedWaiters, error);
    this.#queuedWaiters = [];
    for (const group of this.#awaitingApply) this.#reject(group.waiters, error);
    this.#awaitingApply = [];
  }

  /** Queues the reads of the matching rounds for a new round. */
  #abandonRounds(isLost: (round: Round) => boolean): void {
    for (const [context, round] of this.#rounds) {
      if (!isLost(round)) continue;
      this.#rounds.delete(context);
      this.#queuedWaiters = this.#queuedWaiters.concat(round.waiters);
    }
  }

  #overloadError(): RaftError | undefined {
    if (this.#pendingReadCount < this.#options.maxPending) return undefined;
    return new RaftError(
      'busy',
      `${this.#pendingReadCount} reads are pending; the limit is ${this.#options.maxPending}`,
    );
  }

  #createWaiter(): Waiter {
    let settle: Pick<Waiter, 'resolve' | 'reject'> | undefined;
    const promise = new Promise<number>((resolve, reject) => {
      settle = { resolve, reject };
    });
    const deadlineMs = this.#options.clock.monotonicMs() + this.#options.timeoutMs;
    return { ...settle!, promise, deadlineMs, readCount: 1 };
  }

  /** Rejects expired reads, and returns the others. */
  #rejectExpired(waiters: Waiter[], nowMs: number): Waiter[] {
    const expiredWaiters = waiters.filter((waiter) => waiter.deadlineMs <= nowMs);
    if (expiredWaiters.length === 0) return waiters;
    const message = `the read timed out after ${this.#options.timeoutMs} ms: no quorum confirmed it, or its index was not applied`;
    this.#reject(expiredWaiters, new RaftError('no-leader', message));
    return waiters.filter((waiter) => waiter.deadlineMs > nowMs);
  }

  #reject(waiters: readonly Waiter[], error: RaftError): void {
    for (const waiter of waiters) {
      this.#pendingReadCount -= waiter.readCount;
      // New reads must not share a promise that has been rejected.
      if (waiter === this.#currentWaiter) this.#currentWaiter = undefined;
      waiter.reject(error);
    }
  }
}
