import type { Failure } from '../errors/errors.ts';
import { type CallKind, isMutation } from '../errors/final-error.ts';

/** If no server has ever replied to this client, calls fail after this time instead of waiting for their timeout. */
export const firstContactMs = 1_000;
/**
 * The minimum time that must remain for a retry, by kind of call. A write retried with less would probably time out
 * with an unknown outcome, whereas failing now guarantees that nothing changed. Reads need only 1 ms, which allows for
 * timers that fire slightly early.
 *
 * A `stamped` write has a session stamp, which lets the cluster detect a duplicate. A `once` call has no such
 * protection.
 */
const minRemainingMs: Readonly<Record<CallKind, number>> = { read: 1, prepare: 1, stamped: 50, once: 500 };
/** A retry is expected to take at most this multiple of the duration of the failed attempt. */
const retryDurationFactor = 1.5;

/** The state of a call after a failed attempt. */
export interface RetryFacts {
  readonly callKind: CallKind;
  readonly failure: Failure;
  /** Whether this attempt or an earlier one may have been processed. */
  readonly mayBeApplied: boolean;
  /** Whether the call was aborted, the client was closed, or there is an outage and `waitForReady` is false. */
  readonly isStopped: boolean;
  /** Time until the deadline. */
  readonly leftMs: number;
  /** The duration of the failed attempt. */
  readonly attemptMs: number;
  /** Set until the client receives its first reply from any server. */
  readonly firstContact?: FirstContact | undefined;
}

/** A call's progress while the client is still trying to reach its first server. */
export interface FirstContact {
  readonly elapsedMs: number;
  readonly hasTriedAll: boolean;
  /** Whether every address failed in a way that only a configuration change can fix. */
  readonly isMisconfigured: boolean;
}

/**
 * What to do after a failed attempt:
 * - `retry`: send the same request again
 * - `new-session`: resend the write in a new session, because the old one expired before the write was applied
 * - `no-server`: fail early, because the addresses are probably wrong
 * - `fail`: report the failure
 */
export type RetryAction = 'retry' | 'new-session' | 'no-server' | 'fail';

/**
 * Decides what to do after a failed attempt. A write is "in doubt" if any attempt may have applied it. Such a write can
 * be retried only within its original session, which lets the cluster detect the duplicate.
 */
export function decideRetry(facts: RetryFacts): RetryAction {
  const { callKind, failure, mayBeApplied, leftMs, firstContact } = facts;
  const isInDoubt = mayBeApplied && isMutation(callKind);
  if (failure.kind === 'session-expired') return isInDoubt ? 'fail' : 'new-session';
  if (facts.isStopped) return 'fail';
  if (firstContact && !isInDoubt) {
    const { isMisconfigured, hasTriedAll, elapsedMs } = firstContact;
    if (isMisconfigured || (hasTriedAll && elapsedMs >= firstContactMs)) return 'no-server';
  }
  // A `once` call is not deduplicated, so retry only if it had no effect and another attempt should finish in time.
  if (callKind === 'once' && (isInDoubt || leftMs < facts.attemptMs * retryDurationFactor)) return 'fail';
  // Keep retrying an in-doubt write if the server is overloaded or not yet upgraded, because a later attempt may reveal
  // the outcome.
  const isTransient = failure.error.code === 'busy' || (failure.error.code === 'unsupported' && !failure.isForeign);
  if (failure.kind === 'final' && !(isInDoubt && isTransient)) return 'fail';
  // Once the outcome is unknown, failing early guarantees nothing, so use all the remaining time, as a read does.
  const neededMs = mayBeApplied ? minRemainingMs.read : minRemainingMs[callKind];
  return leftMs < neededMs ? 'fail' : 'retry';
}
