import { ClientError, type ClientErrorCode, type Failure } from './errors.ts';

/**
 * The kind of call, which determines whether an attempt with an unknown outcome may be retried:
 * - `read`: retried, because it changes nothing
 * - `prepare`: a prerequisite for a write, such as opening a session; retried like a read
 * - `stamped`: a write within a session; retried, because the session prevents duplicates
 * - `once`: any other change; not retried
 */
export type CallKind = 'read' | 'prepare' | 'stamped' | 'once';

/** Errors that arise only when a write is applied. They are definitive, no matter how often the write was sent. */
const appliedCodes: ReadonlySet<ClientErrorCode> = new Set(['precondition-failed', 'full'] as const);

/** Codes that describe a single attempt and do not reveal whether the write was applied. */
const inconclusiveCodes: ReadonlySet<ClientErrorCode> = new Set(['timeout', 'unknown-outcome', 'internal'] as const);

const unknownOutcomeTexts = {
  stamped: 'the write may or may not have been applied',
  once: 'the operation may or may not have been performed',
} as const;

export function isMutation(callKind: CallKind): callKind is 'stamped' | 'once' {
  return callKind === 'stamped' || callKind === 'once';
}

/** Whether the cluster evaluated the write and rejected it, which removes any doubt about earlier attempts. */
function isDefinitiveRejection({ kind, isForeign, error }: Failure): boolean {
  return kind === 'final' && !isForeign && appliedCodes.has(error.code);
}

/** Whether an attempt may have changed data. This includes internal errors, which can occur partway through. */
export function isOutcomeUncertain({ kind, isForeign, error }: Failure): boolean {
  return kind === 'unknown' || (kind === 'final' && (isForeign || error.code === 'internal'));
}

/** Builds the error for a call that failed with `cause` but may have been applied. */
export function unknownOutcome(cause: Error, callKind: 'stamped' | 'once'): ClientError {
  return new ClientError('unknown-outcome', `${cause.message}; ${unknownOutcomeTexts[callKind]}`, { cause });
}

/**
 * Builds the error to report after a call's last attempt, which was sent to `address`. `mayBeApplied` is true if that
 * attempt or an earlier one may have changed data.
 */
export function finalError(failure: Failure, callKind: CallKind, mayBeApplied: boolean, address: string): ClientError {
  const { kind, error, stated } = failure;
  const isInDoubt = mayBeApplied || kind === 'session-expired' || isOutcomeUncertain(failure);
  if (isMutation(callKind) && isInDoubt) {
    if (isDefinitiveRejection(failure)) return error;
    if (stated !== 'unknown') return unknownOutcome(error, callKind);
    // The server's message already says that the outcome is unknown.
    return new ClientError('unknown-outcome', error.message, { cause: error });
  }
  // From here on, the call is known not to have changed any data.
  if (!inconclusiveCodes.has(error.code)) return error;
  const isTimeout = error.code !== 'internal';
  // The server's message for `unknown-outcome` says that a write may have been applied. That would be misleading for
  // this call, so describe the failure as a timeout.
  const message = error.code === 'unknown-outcome' ? `${address}: the request timed out` : error.message;
  if (callKind === 'read') return isTimeout ? new ClientError('timeout', message, { cause: error }) : error;
  // Tell the caller that the write did not happen, unless the server has already said so.
  const writeMessage = stated === 'undone' ? message : `${message}; nothing was written`;
  const reason = error.reason ?? (isTimeout ? 'no-answer' : undefined);
  return new ClientError('unavailable', callKind === 'once' ? message : writeMessage, { cause: error, reason });
}
