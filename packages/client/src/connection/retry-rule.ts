import type { Failure } from '../errors/errors.js';
import { isChange, type Repeat } from '../errors/final-error.js';

/** If no server has ever replied, a call fails after this time instead of its timeout, in milliseconds. */
export const firstContactMs = 1_000;
/**
 * With less time left than this, in milliseconds, a call is not sent again. The outcome of a write would probably be
 * unknown, while now it is certain that nothing was done. Timers can be early by less than a millisecond.
 */
const minMs: Readonly<Record<Repeat, number>> = { read: 1, prepare: 1, stamped: 50, once: 500 };

/** The state of a call after a failed attempt. */
export interface RetryFacts {
  readonly repeat: Repeat;
  readonly failure: Failure;
  /** Whether this attempt or an earlier one may have been processed. */
  readonly mayBeApplied: boolean;
  /** Whether the call was aborted, the client was closed, or the call does not wait during an outage. */
  readonly isStopped: boolean;
  /** Time until the deadline. */
  readonly leftMs: number;
  /** How long the server took to fail this attempt. */
  readonly attemptMs: number;
  /** Set while no server has ever replied to this client. */
  readonly firstContact?: FirstContact | undefined;
}

export interface FirstContact {
  readonly elapsedMs: number;
  readonly hasTriedAll: boolean;
  /** Whether every address has a fault that only a change of the configuration can fix. */
  readonly isMisconfigured: boolean;
}

/**
 * - `retry`: send the same request again
 * - `new-session`: the write was not applied and never will be with its stamp
 * - `no-server`: fail, because the addresses are probably wrong
 * - `fail`: report the failure
 */
export type RetryAction = 'retry' | 'new-session' | 'no-server' | 'fail';

export function decideRetry(facts: RetryFacts): RetryAction {
  const { repeat, failure, mayBeApplied, leftMs, firstContact } = facts;
  const isInDoubt = mayBeApplied && isChange(repeat);
  if (failure.kind === 'session-expired') return isInDoubt ? 'fail' : 'new-session';
  if (facts.isStopped) return 'fail';
  if (firstContact && !isInDoubt) {
    const { isMisconfigured, hasTriedAll, elapsedMs } = firstContact;
    if (isMisconfigured || (hasTriedAll && elapsedMs >= firstContactMs)) return 'no-server';
  }
  if (repeat === 'once' && (isInDoubt || leftMs < facts.attemptMs * 1.5)) return 'fail';
  // A server that is no longer overloaded, or one that is already upgraded, can report the outcome of the earlier
  // attempt.
  const isTransient = failure.error.code === 'busy' || (failure.error.code === 'unsupported' && !failure.isForeign);
  if (failure.kind === 'final' && !(isInDoubt && isTransient)) return 'fail';
  return leftMs < (mayBeApplied ? 1 : minMs[repeat]) ? 'fail' : 'retry';
}
