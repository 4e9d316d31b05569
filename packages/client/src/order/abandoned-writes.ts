import { QueueMap } from '@dcache/base';
import { ConditionType, cacheServiceV1, type SessionStamp, v1DeleteRequest } from '@dcache/protocol';
import type { CallLimit } from '../connection/call-limit.js';
import type { Caller } from '../connection/caller.js';
import { AttemptError } from '../connection/link.js';
import { ClientError, type ClientErrorCode } from '../errors/errors.js';
import type { Place } from './key-order.js';

interface Abandoned extends SessionStamp {
  /** The number of its `Place`. */
  readonly place: number;
}

/** Limits the memory during a long outage. The oldest keys are forgotten first. */
const maxKeys = 100_000;
const neverTrue = { type: ConditionType.revision, revision: Number.MAX_SAFE_INTEGER };
/** After these errors, either the stamp has a result in the log, or no write of this key is valid. */
const conclusive: ReadonlySet<ClientErrorCode> = new Set(['precondition-failed', 'full', 'too-large', 'bad-argument']);

/**
 * Writes that have failed with `unknown-outcome`. A proxy or a slow server may still deliver one, after a later write of
 * its key. So that later write first sends a fence: a write without effect that has the abandoned stamp. The session
 * applies only the first of the two.
 */
export class AbandonedWrites {
  readonly #caller: Caller;
  /** By the name of the key, in the order of the calls. */
  readonly #stamps = new QueueMap<string, Abandoned[]>();

  constructor(caller: Caller) {
    this.#caller = caller;
  }

  add(names: readonly string[], place: Place, stamp: SessionStamp): void {
    const abandoned = { ...stamp, place: place.number };
    for (const name of names)
      this.#stamps.set(
        name,
        [...(this.#stamps.get(name) ?? []), abandoned].sort((a, b) => a.place - b.place),
      );
    while (this.#stamps.size > maxKeys) this.#stamps.delete(this.#stamps.oldestKey()!);
  }

  has(names: readonly string[]): boolean {
    return this.#stamps.size > 0 && names.some((name) => this.#stamps.has(name));
  }

  namesWith(prefix: string): string[] {
    return [...this.#stamps.keys()].filter((name) => name.startsWith(prefix));
  }

  /** After the log has processed a stamp, its session rejects all numbers below `lowestUnanswered`. These need no fence. */
  onProcessed({ session, lowestUnanswered }: SessionStamp): void {
    if (this.#stamps.size === 0) return;
    for (const [name, stamps] of this.#stamps.fromOldest()) {
      if (stamps.some((stamp) => stamp.session !== session || stamp.sequence >= lowestUnanswered)) return;
      this.#stamps.delete(name);
    }
  }

  /**
   * Resolves when no abandoned write before `place`, which must be clear, can be applied any more. A later write gets no fence,
   * because that would allow its successor to overtake this call.
   */
  async fence(names: readonly string[], place: Place, limit: CallLimit): Promise<void> {
    const fenced = new Set<Abandoned>();
    for (const name of names)
      for (const stamp of this.#stamps.get(name) ?? []) {
        if (stamp.place > place.number) break;
        if (!fenced.has(stamp)) await this.#send(name, stamp, limit);
        fenced.add(stamp);
        const rest = this.#stamps.get(name)?.filter((other) => other !== stamp) ?? [];
        if (rest.length > 0) this.#stamps.set(name, rest);
        else this.#stamps.delete(name);
      }
  }

  async #send(name: string, stamp: SessionStamp, limit: CallLimit): Promise<void> {
    const request = v1DeleteRequest(Buffer.from(name, 'latin1'), neverTrue, stamp);
    try {
      await this.#caller.call(cacheServiceV1.delete, request, 'leader', 'prepare', limit);
    } catch (error) {
      if (!(error instanceof AttemptError || (error instanceof ClientError && conclusive.has(error.code)))) throw error;
    }
  }
}
