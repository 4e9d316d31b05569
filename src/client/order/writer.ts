import { assert, QueueMap } from '#base';
import {
  ConditionType,
  cacheServiceV1,
  type SessionStamp,
  v1CloseSessionRequest,
  v1DeleteRequest,
  v1OpenSessionRequest,
} from '#protocol';
import type { CallLimit } from '../connection/call-limit.ts';
import { CallQueue } from '../connection/call-queue.ts';
import type { Caller } from '../connection/caller.ts';
import { Session, sessionExpired } from '../connection/session.ts';
import type { ClientError } from '../errors/errors.ts';
import type { ResolvedOptions } from '../options/options.ts';

type Send<Response> = (stamp: SessionStamp) => Promise<Response | typeof sessionExpired>;
/** A write with an unknown outcome. `key` is the key that its fence uses, and `fencing` is the fence once started. */
type AbandonedWrite = SessionStamp & { readonly key: Buffer; fencing?: Promise<void> | undefined };

/**
 * The maximum number of keys with abandoned writes to remember, which bounds memory use during a long outage. The
 * oldest keys are forgotten first.
 */
const maxAbandonedKeys = 100_000;
/** A condition that is never met, which turns a fence's delete into a no-op. */
const impossibleCondition = { type: ConditionType.revision, revision: Number.MAX_SAFE_INTEGER };

/**
 * Gives each write or batch a session stamp, so that it is applied only once. It opens and closes the session, and
 * limits the number of concurrent writes.
 *
 * A write that fails with `unknown-outcome` is abandoned, but a proxy or slow server may still deliver it. Before
 * writing those keys again, the client therefore sends a fence: a no-op write that reuses the abandoned stamp. The
 * cluster applies only one of the two, so the old write can never overwrite the new one.
 */
export class Writer {
  /** True until the first write succeeds, and again from an `unavailable` error until the next success. */
  isUnavailable = true;
  readonly #caller: Caller;
  readonly #queue: CallQueue;
  readonly #session: Session;
  readonly #abandonedWrites = new QueueMap<string, AbandonedWrite>();
  /** The deadline of the current attempt to open a session. */
  #openingUntilMs = 0;

  constructor(options: ResolvedOptions, caller: Caller) {
    this.#caller = caller;
    this.#queue = new CallQueue(options.maxPendingWrites, caller.closing);
    this.#session = new Session(() => this.#openSession(options.sessionTtlMs), options.sessionTtlMs);
  }

  /**
   * Sends a write with a session stamp. `names` are its keys as Latin-1 strings. No other write of these keys may be
   * running.
   */
  write<Response>(names: readonly string[], limit: CallLimit, send: Send<Response>): Promise<Response> {
    const sendAfterFences: Send<Response> = async (stamp) => {
      if (this.#abandonedWrites.size > 0) await this.#fence(names, limit);
      try {
        const response = await send(stamp);
        this.isUnavailable = false;
        // Exclude batches, because a batch whose writes are all invalid succeeds without reaching the log.
        if (this.#abandonedWrites.size > 0 && !isBatchResponse(response)) this.#forgetSuperseded(stamp);
        return response;
      } catch (error) {
        this.isUnavailable ||= (error as ClientError).code === 'unavailable';
        if ((error as ClientError).code === 'unknown-outcome') this.#abandon(names, stamp);
        throw error;
      }
    };
    const awaitSession = (opening: Promise<void>) => this.#caller.waitForSession(opening, limit, this.#openingUntilMs);
    return this.#queue.run(limit, () => this.#session.run(sendAfterFences, awaitSession));
  }

  /**
   * Starts the fences that a write of these keys needs, and returns undefined if it needs none. The promise never
   * rejects, because `write` retries any fence that fails.
   */
  startFences(names: readonly string[]): Promise<unknown> | undefined {
    if (this.#abandonedWrites.size === 0) return undefined;
    const fences = names.flatMap((name) => {
      const abandoned = this.#abandonedWrites.get(name);
      if (!abandoned) return [];
      abandoned.fencing ??= this.#fence([name], this.#caller.limit({}, /* needsLeader */ true)).catch((error) => {
        abandoned.fencing = undefined;
        throw error;
      });
      // All keys of a write share one fence, but `#fence` forgets only the key that started it.
      return abandoned.fencing.then(() => {
        if (this.#abandonedWrites.get(name) === abandoned) this.#abandonedWrites.delete(name);
      });
    });
    return fences.length > 0 ? Promise.allSettled(fences) : undefined;
  }

  /** Ensures that no abandoned write can create a key with this prefix later. */
  fencePrefix(prefix: string, limit: CallLimit): Promise<void> {
    const names = [...this.#abandonedWrites.keys()].filter((name) => name.startsWith(prefix));
    return this.#fence(names, limit);
  }

  /** Closes the session, if one is open. Never rejects, because the cluster also removes sessions that expire. */
  async closeSession(limit: CallLimit): Promise<void> {
    if (this.#session.id === 0) return;
    const request = v1CloseSessionRequest(this.#session.id);
    await this.#caller.call(cacheServiceV1.closeSession, request, 'leader', 'read', limit).catch(() => {});
  }

  /** Remembers a write with an unknown outcome, so that the next write of its keys sends a fence first. */
  #abandon(names: readonly string[], stamp: SessionStamp): void {
    // Fence a single write on its own key, because storage engines store stamps per key. Use a placeholder key for a
    // batch, because its keys may be invalid, which would keep the fence out of the log.
    const abandoned = { ...stamp, key: Buffer.from(names.length === 1 ? names[0]! : 'dcache-fence', 'latin1') };
    for (const name of names) this.#abandonedWrites.set(name, abandoned);
    while (this.#abandonedWrites.size > maxAbandonedKeys)
      this.#abandonedWrites.delete(this.#abandonedWrites.oldestKey()!);
  }

  /** Sends one fence for each abandoned write of these keys, and then forgets the keys. */
  async #fence(names: readonly string[], limit: CallLimit): Promise<void> {
    const stamps = new Set(names.flatMap((name) => this.#abandonedWrites.get(name) ?? []));
    const fences = [...stamps].map((stamp) =>
      this.#caller
        .call(cacheServiceV1.delete, v1DeleteRequest(stamp.key, impossibleCondition, stamp), 'leader', 'prepare', limit)
        .catch((error: ClientError) => {
          // These errors still fence the write: either the stamp has a result in the log, or the write was invalid.
          if (!['precondition-failed', 'full', 'too-large', 'bad-argument'].includes(error.code)) throw error;
        }),
    );
    await Promise.all(fences);
    for (const name of names) if (stamps.has(this.#abandonedWrites.get(name)!)) this.#abandonedWrites.delete(name);
  }

  /**
   * Forgets the abandoned writes that a successful write has made harmless. Its stamp's `lowestUnanswered` is the
   * lowest sequence number that the client still awaits. The cluster now rejects lower numbers, so they need no fence.
   */
  #forgetSuperseded({ session, lowestUnanswered }: SessionStamp): void {
    for (const [name, stamp] of this.#abandonedWrites.fromOldest()) {
      if (stamp.session !== session || stamp.sequence >= lowestUnanswered) return;
      this.#abandonedWrites.delete(name);
    }
  }

  async #openSession(ttlMs: number): Promise<number> {
    // Always wait for a server, because all writes share this call and some of them may want to wait. Retrying is safe:
    // if a response is lost, the unused session simply expires.
    const limit = this.#caller.limit({ waitForReady: true }, /* needsLeader */ true);
    this.#openingUntilMs = limit.deadlineMs;
    const request = v1OpenSessionRequest(ttlMs);
    const response = await this.#caller.call(cacheServiceV1.openSession, request, 'leader', 'prepare', limit);
    assert(response !== sessionExpired, 'opening a session must not use a session');
    this.#caller.repeatWindowMs = Number(response.repeatWindowMs) || Number.POSITIVE_INFINITY;
    return Number(response.session);
  }
}

function isBatchResponse(response: unknown): boolean {
  return Object.hasOwn(Object(response), 'results');
}
