import {
  DcacheError,
  type ErrorCode,
  errorTable,
  isUnknownOutcome,
  RespError,
  toDcacheError,
} from '#protocol/commands';

/**
 * Converts a command's failure in a transaction or script to an error reply, so that execution can continue. Rethrows
 * errors that must abort the whole request, such as a timeout.
 */
export function toErrorOrRethrow(thrown: unknown): RespError {
  if (thrown instanceof RespError) return thrown;
  if (thrown instanceof DcacheError && (thrown.code === 'wrong-type' || thrown.code === 'bad-argument'))
    return toError(thrown);
  throw thrown;
}

/** The reply to a command that failed because of the state of the node or cluster. See `isUnavailable`. */
export class UnavailableError extends RespError {}

/** The reply to a command that failed only because the cluster is unavailable. Scripts cannot produce it. */
export class OutageError extends UnavailableError {}

/** An outage error for a command that may or may not have been applied. */
export class UnknownOutcomeError extends OutageError {}

/** The error for a call from a script that was rejected before the command started. */
export class RefusedCallError extends RespError {}

const outageCodes: ReadonlySet<ErrorCode> = new Set([
  'no-leader',
  'not-leader',
  'not-ready',
  'stopping',
  'unknown-outcome',
  'session-expired',
]);

/** Converts anything that a command throws to an error reply. */
export function toError(thrown: unknown): RespError {
  if (thrown instanceof RespError) return thrown;
  const error = toDcacheError(thrown);
  // Check the cause too, because a large command that runs as several writes reports an unknown outcome regardless of
  // what stopped it.
  const { code: causeCode } = error.cause instanceof DcacheError ? error.cause : error;
  const message = `${errorTable[error.code].resp} ${error.message}`;
  const isOutage = outageCodes.has(error.code) && outageCodes.has(causeCode) && !(error.cause instanceof RespError);
  if (!isOutage) return isUnavailable(error) ? new UnavailableError(message) : new RespError(message);
  return isUnknownOutcome(error.code) ? new UnknownOutcomeError(message) : new OutageError(message);
}

/** Error codes that mean a write failed because of the cluster's state, rather than its arguments or the data. */
const unavailableCodes: ReadonlySet<ErrorCode> = new Set([...outageCodes, 'busy', 'overloaded', 'disk-full']);

/** Whether a command failed because of the cluster's state: an outage, overload or a full disk. */
export function isUnavailable(error: unknown): boolean {
  return error instanceof DcacheError && unavailableCodes.has(error.code);
}

/** Whether the leader rejected a transaction because of its content. Its writes may still succeed individually. */
export function isCausedByContent(error: unknown): boolean {
  return (
    error instanceof DcacheError &&
    ['too-large', 'bad-argument', 'unsupported', 'precondition-failed'].includes(error.code)
  );
}
