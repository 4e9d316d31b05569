import {
  DcacheError,
  type ErrorCode,
  errorTable,
  isUnknownOutcome,
  RespError,
  toDcacheError,
} from '@dcache/protocol/commands';

/**
 * Converts a command's failure in a transaction or script to an error reply, so that execution can continue. Rethrows
 * errors that must abort the whole request, such as a timeout.
 */
export function failureOf(thrown: unknown): RespError {
  if (thrown instanceof RespError) return thrown;
  if (thrown instanceof DcacheError && (thrown.code === 'wrong-type' || thrown.code === 'bad-argument'))
    return toError(thrown);
  throw thrown;
}

/** The reply to a command that failed only because the cluster is unavailable. Scripts cannot produce it. */
export class OutageError extends RespError {}

/** The command may have run. */
export class UnknownOutcomeError extends OutageError {}

/** A script has called a command that it cannot use, so the command was not started. */
export class RefusedCallError extends RespError {}

const outages: ReadonlySet<ErrorCode> = new Set([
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
  // Check the cause too, because a sliced command reports an unknown outcome regardless of what stopped it.
  const { code } = error.cause instanceof DcacheError ? error.cause : error;
  const message = `${errorTable[error.code].resp} ${error.message}`;
  if (!outages.has(error.code) || !outages.has(code) || error.cause instanceof RespError) return new RespError(message);
  return isUnknownOutcome(error.code) ? new UnknownOutcomeError(message) : new OutageError(message);
}

/** With these errors, a write has failed because of the cluster, and not because of its arguments or the data. */
const unavailable: ReadonlySet<ErrorCode> = new Set([...outages, 'busy', 'overloaded', 'disk-full']);

export function isUnavailable(error: unknown): boolean {
  return error instanceof DcacheError && unavailable.has(error.code);
}

/** Whether the leader has refused a transaction because of its content, so that its writes may succeed one by one. */
export function isCausedByContent(error: unknown): boolean {
  return (
    error instanceof DcacheError &&
    ['too-large', 'bad-argument', 'unsupported', 'precondition-failed'].includes(error.code)
  );
}
