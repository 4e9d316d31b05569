import { assert } from '@dcache/base';
import { cacheServiceV1, type SessionStamp, v1CloseSessionRequest, v1OpenSessionRequest } from '@dcache/protocol';
import type { CallLimit } from '../connection/call-limit.js';
import { CallQueue } from '../connection/call-queue.js';
import type { Caller } from '../connection/caller.js';
import { AttemptError } from '../connection/link.js';
import { again, renumber, Session } from '../connection/session.js';
import { ClientError } from '../errors/errors.js';
import { isOutcome, leavesDoubt, unknownOutcome } from '../errors/final-error.js';
import type { Near } from '../near/near.js';
import type { ResolvedOptions } from '../options/options.js';
import { AbandonedWrites } from './abandoned-writes.js';
import { type Backlog, shareReply, type Write } from './backlog.js';
import type { Place } from './key-order.js';
import type { Turns } from './turns.js';

/** How long `overlaps` stays false after a failure, in milliseconds. */
const overlapPauseMs = 10_000;

/**
 * Applies each write once, and after the earlier calls on its keys.
 *
 * A small write does not wait for the reply to the preceding one. Its first attempt names that write's stamp, and the log
 * rejects it if it arrives first. After any failure it waits, so that retries can go to any server.
 */
export class Writer {
  readonly #caller: Caller;
  readonly #turns: Turns;
  readonly #near: Near | undefined;
  readonly #queue: CallQueue;
  readonly #session: Session;
  readonly #abandoned: AbandonedWrites;
  readonly #backlog: Backlog;
  /** The latest time at which the current attempt to open a session ends. */
  #openingUntilMs = 0;
  #overlapFailedMs = Number.NEGATIVE_INFINITY;

  constructor(options: ResolvedOptions, caller: Caller, turns: Turns, backlog: Backlog, near: Near | undefined) {
    this.#caller = caller;
    this.#turns = turns;
    this.#backlog = backlog;
    this.#near = near;
    this.#queue = new CallQueue(options.maxPendingWrites, caller.closing);
    this.#session = new Session(() => this.#openSession(options.sessionTtlMs));
    this.#abandoned = new AbandonedWrites(caller);
  }

  /** False if an overlapping write has failed recently: a proxy reorders requests, or the server cannot check the order. */
  get overlaps(): boolean {
    return performance.now() - this.#overlapFailedMs > overlapPauseMs;
  }

  write<Request, Response>(write: Write<Request, Response>): Promise<Response> {
    const { place, limit } = write;
    const done = this.#near?.write(write.keys);
    const send = (): Promise<Response> => this.#queue.run(limit, () => this.#stampAndSend(write));
    const result =
      place.isClear || place.precedingStamp
        ? send()
        : this.#backlog.wait(write, true).then((response) => response ?? send());
    const end = (): void => {
      done?.();
      this.#turns.leave(place);
    };
    result.then(end, end);
    return result;
  }

  /** Ensures that no abandoned write can create a key with this prefix later. */
  fencePrefix(prefix: string, place: Place, limit: CallLimit): Promise<void> {
    return this.#abandoned.fence(this.#abandoned.namesWith(prefix), place, limit);
  }

  /** Never rejects. After a failure, the cluster removes the session when it expires. */
  async closeSession(limit: CallLimit): Promise<void> {
    const { id } = this.#session;
    if (id === 0) return;
    await this.#caller
      .call(cacheServiceV1.closeSession, v1CloseSessionRequest(id), 'leader', 'read', limit)
      .catch(() => {});
  }

  #stampAndSend<Request, Response>(write: Write<Request, Response>): Promise<Response> {
    let stamps = 0;
    return this.#session.run(
      (stamp) => this.#send(write, stamp, ++stamps === 1),
      (opening) => this.#caller.inTime(opening, write.limit, this.#openingUntilMs),
    );
  }

  async #send<Request, Response>(
    write: Write<Request, Response>,
    stamp: SessionStamp,
    mayOverlap: boolean,
  ): Promise<Response | typeof again | typeof renumber> {
    const { method, toRequest, names, place, limit } = write;
    const { session, sequence, lowestUnanswered } = stamp;
    const preceding = place.precedingStamp;
    let wasSent = false;
    /** False while an error may be the outcome of the write into which this one was merged. */
    let isSender = false;
    try {
      if (mayOverlap && preceding?.session === session && !this.#abandoned.has(names)) {
        const request = toRequest({ session, sequence, lowestUnanswered, after: preceding.sequence });
        this.#turns.announce(place, stamp);
        try {
          return await this.#caller.attempt(method, request, limit);
        } catch (error) {
          wasSent = this.#onOverlapFailed(write, error);
        }
      }
      const shared = place.isClear || wasSent ? undefined : await this.#backlog.wait(write);
      if (shared) return shared;
      isSender = true;
      if (!place.isClear || this.#abandoned.has(names)) await this.#waitForEarlier(write, wasSent);
      const merge = wasSent ? undefined : this.#backlog.merge(write, stamp);
      if (!merge) this.#turns.announce(place, stamp);
      const request = merge?.request ?? toRequest(stamp);
      const reply = this.#caller.call(method, request, 'leader', 'stamped', limit, { wasSent });
      const response = await (merge ? shareReply(merge, reply) : reply);
      if (response !== again) this.#backlog.onApplied(request);
      this.#abandoned.onProcessed(stamp);
      return response;
    } catch (error) {
      if (error instanceof AttemptError) return renumber;
      if (error instanceof ClientError && error.code === 'unknown-outcome' && isSender)
        this.#abandoned.add(names, place, stamp);
      throw error;
    } finally {
      place.stamp = undefined;
    }
  }

  /** Returns whether the attempt may have been applied. Throws if its stamp must not be sent again. */
  #onOverlapFailed<Request, Response>(write: Write<Request, Response>, error: unknown): boolean {
    if (!(error instanceof AttemptError)) throw error;
    const { failure } = error;
    if (isOutcome(failure)) throw failure.error;
    write.place.stamp = undefined;
    write.wasRejected = failure.kind === 'out-of-order' || failure.kind === 'final';
    this.#overlapFailedMs = performance.now();
    if (failure.kind === 'out-of-order') throw error;
    return leavesDoubt(failure);
  }

  async #waitForEarlier<Request, Response>(
    { names, place, limit }: Write<Request, Response>,
    wasSent: boolean,
  ): Promise<void> {
    try {
      await this.#turns.wait(place, limit);
      await this.#abandoned.fence(names, place, limit);
    } catch (error) {
      if (!wasSent) throw error;
      // The message of the cause may claim that nothing was written.
      const message = `the write could not be repeated after the earlier writes of its key (${(error as ClientError).code})`;
      throw unknownOutcome(new Error(message, { cause: error }), 'stamped');
    }
  }

  async #openSession(ttlMs: number): Promise<number> {
    // All writes share this call, and some may wait for a server. After a lost response, the unused session expires.
    const limit = this.#caller.limit({ waitForReady: true }, true);
    this.#openingUntilMs = limit.deadlineMs;
    const response = await this.#caller.call(
      cacheServiceV1.openSession,
      v1OpenSessionRequest(ttlMs),
      'leader',
      'prepare',
      limit,
    );
    assert(response !== again, 'opening a session requires no session');
    return Number(response.session);
  }
}
