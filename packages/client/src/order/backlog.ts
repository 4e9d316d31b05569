import { cacheServiceV1, type GrpcMethod, type SessionStamp } from '@dcache/protocol';
import type { CallLimit } from '../connection/call-limit.js';
import { again } from '../connection/session.js';
import type { Place } from './key-order.js';
import { type MergeRule, mergeRuleOf } from './merge-rules.js';
import type { Turns } from './turns.js';

interface Call<Result> {
  /** The call leaves it when it ends. */
  readonly place: Place;
  readonly limit: CallLimit;
  /** Set if the request of an earlier write includes this call. Resolves with undefined if the call needs its own request after all. */
  merged?: Promise<Result | undefined>;
}

export interface Write<Request, Response> extends Call<Response> {
  readonly method: GrpcMethod<Request, Response>;
  readonly toRequest: (stamp: SessionStamp) => Request;
  readonly keys: readonly Uint8Array[];
  /** The `keyName` of each key. */
  readonly names: readonly string[];
  /** Whether a server has rejected its overlapping attempt. */
  wasRejected?: boolean;
}

/** The result of a read that needs neither the revision nor the TTL. */
export interface ReadValue {
  readonly value: Buffer | undefined;
}

type Follower<Request, Response> = Write<Request, Response> | Call<ReadValue>;

interface Merge<Request, Response> {
  readonly rule: MergeRule<Request, Response>;
  readonly request: Request;
  /** The request of each merged write. */
  readonly parts: readonly Request[];
  readonly followers: readonly Follower<Request, Response>[];
}

/** A write is late after this part of its timeout. Merging also shortens a timeout by at most this part. */
const lateShare = 0.1;
/** With fewer followers, a late write has probably waited for a server, and not for a backlog. */
const minFollowers = 32;

/**
 * Calls that wait for their turn, and certainly have had no effect. While calls cannot overlap, a key gets one request per
 * round trip, so the backlog of a busy key would grow until its calls time out. Consecutive writes then share a request, and
 * the reads between them return what was written.
 */
export class Backlog {
  readonly #turns: Turns;
  readonly #calls = new Map<Place, object>();
  #acceptedValueBytes = 0;

  constructor(turns: Turns) {
    this.#turns = turns;
  }

  /** Like `Turns.wait`. Returns the result of the call if it was merged. */
  async wait<Result>(call: Call<Result>, mayOverlap = false): Promise<Result | undefined> {
    const { place, limit } = call;
    if (!limit.signal) this.#calls.set(place, call);
    let stop: unknown;
    try {
      await this.#turns.wait(place, limit, mayOverlap);
    } catch (error) {
      stop = error;
    }
    this.#calls.delete(place);
    const result = call.merged && (await call.merged);
    if (stop && !result) throw stop;
    return result;
  }

  onApplied(request: unknown): void {
    const { value } = request as { value?: Uint8Array };
    if (value) this.#acceptedValueBytes = Math.max(this.#acceptedValueBytes, value.length);
  }

  /** Combines a clear write with its followers. A watch sees only one change, so only increments are merged before they are late. */
  merge<Request, Response>(first: Write<Request, Response>, stamp: SessionStamp): Merge<Request, Response> | undefined {
    const { method, place, limit } = first;
    const rule = place.next && !limit.signal && mergeRuleOf(method);
    if (!rule) return undefined;
    let isSerial = first.wasRejected || place.access === 'write';
    const isEager = isSerial && method.path === cacheServiceV1.increment.path;
    if (!isEager && limit.deadlineMs - performance.now() > limit.timeoutMs * (1 - lateShare)) return undefined;
    let request = first.toRequest(stamp);
    const parts = [request];
    const followers = [];
    for (let { next } = place; next && (isSerial || followers.length < minFollowers); next = next.next) {
      const call = this.#calls.get(next) as Follower<Request, Response> | undefined;
      if (!call) break;
      if ('method' in call) {
        const part = call.method === method && canShare(limit, call.limit) && call.toRequest(stamp);
        const combined = part && rule.combine(request, part, this.#acceptedValueBytes);
        if (!combined) break;
        request = combined;
        parts.push(part);
      } else if (rule.valueAfter && canShare(limit, call.limit)) isSerial = true;
      else break;
      followers.push(call);
    }
    return isSerial && followers.length >= (isEager ? 1 : minFollowers)
      ? { rule, request, parts, followers }
      : undefined;
  }
}

/** Gives each follower its part of the reply, and returns the part of the first write. */
export async function shareReply<Request, Response>(
  { rule, parts, followers }: Merge<Request, Response>,
  reply: Promise<Response | typeof again>,
): Promise<Response | typeof again> {
  const responses = reply.then((response) => (response === again ? undefined : rule.split(response, parts)));
  const ignore = (): undefined => undefined;
  let writes = 0;
  for (const call of followers) {
    if ('method' in call) {
      const at = ++writes;
      call.merged = responses.then((all) => all?.[at]);
      // The follower handles an error when its wait ends.
      call.merged.catch(ignore);
    } else {
      const at = writes;
      call.merged = responses.then((all) => all && { value: rule.valueAfter!(parts[at]!, all[at]!) }, ignore);
    }
  }
  return (await responses)?.[0] ?? again;
}

function canShare(first: CallLimit, later: CallLimit): boolean {
  const earlyMs = later.deadlineMs - first.deadlineMs;
  return later.outage === first.outage && earlyMs >= 0 && earlyMs <= later.timeoutMs * lateShare;
}
