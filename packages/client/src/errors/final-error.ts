import { ClientError, type ClientErrorCode, type Failure } from './errors.js';

/**
 * What to do if the outcome of an attempt is unknown. `read`: repeat it, because it changes nothing. `prepare`: the
 * same, for a call that a write needs first. `stamped`: repeat it, because its session applies it only once. `once`:
 * return the error.
 */
export type Repeat = 'read' | 'prepare' | 'stamped' | 'once';

/** Errors that can only result from applying a write. They are final, however often the write was sent. */
const appliedCodes: ReadonlySet<ClientErrorCode> = new Set(['precondition-failed', 'full'] as const);

/** Codes that concern a single attempt and do not tell whether the write was applied. */
const inconclusiveCodes: ReadonlySet<ClientErrorCode> = new Set(['timeout', 'unknown-outcome', 'internal'] as const);

const unknownOutcomeTexts = {
  stamped: 'the write may or may not have been applied',
  once: 'the operation may or may not have been performed',
} as const;

export function isChange(repeat: Repeat): repeat is 'stamped' | 'once' {
  return repeat === 'stamped' || repeat === 'once';
}

/** Whether a failure is the result of applying the write. */
function isOutcome({ kind, isForeign, error }: Failure): boolean {
  return kind === 'final' && !isForeign && appliedCodes.has(error.code);
}

/** Whether an attempt may have changed something. A handler may have done so before an internal error. */
export function isOutcomeUncertain({ kind, isForeign, error }: Failure): boolean {
  return kind === 'unknown' || (kind === 'final' && (isForeign || error.code === 'internal'));
}

/** The error of a call that ends with `cause` after an attempt that may have been applied. */
export function unknownOutcome(cause: Error, repeat: 'stamped' | 'once'): ClientError {
  return new ClientError('unknown-outcome', `${cause.message}; ${unknownOutcomeTexts[repeat]}`, { cause });
}

/**
 * The error of a call after its last attempt. `mayBeApplied`: this attempt or an earlier one may have changed
 * something. `address` is the server of the last attempt.
 */
export function finalError(failure: Failure, repeat: Repeat, mayBeApplied: boolean, address: string): ClientError {
  const { kind, error, stated } = failure;
  if (isChange(repeat) && (mayBeApplied || kind === 'session-expired' || isOutcomeUncertain(failure))) {
    if (isOutcome(failure)) return error;
    if (stated !== 'unknown') return unknownOutcome(error, repeat);
    return new ClientError('unknown-outcome', error.message, { cause: error });
  }
  if (!inconclusiveCodes.has(error.code)) return error;
  const isTimeout = error.code !== 'internal';
  // The server's message is about a write, but this is a read.
  const message = error.code === 'unknown-outcome' ? `${address}: no response in time` : error.message;
  if (repeat === 'read') return isTimeout ? new ClientError('timeout', message, { cause: error }) : error;
  const writeMessage = stated === 'undone' ? message : `${message}; nothing was written`;
  const reason = error.reason ?? (isTimeout ? 'no-answer' : undefined);
  return new ClientError('unavailable', repeat === 'once' ? message : writeMessage, { cause: error, reason });
}
