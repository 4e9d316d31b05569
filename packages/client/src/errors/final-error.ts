import { ClientError, type ClientErrorCode, type Failure } from './errors.js';

/**
 * What to do if the outcome of an attempt is unknown. `read`: repeat it, because it changes nothing. `prepare`: the
 * same, for a call that a write needs first. `stamped`: repeat it, because its session applies it only once. `once`:
 * return the error.
 */
export type Repeat = 'read' | 'prepare' | 'stamped' | 'once';

/** Errors that can only result from applying a write. They are the outcome, however often the write was sent. */
const answers: ReadonlySet<ClientErrorCode> = new Set(['precondition-failed', 'full'] as const);

/** Codes that concern a single attempt and do not tell whether the write was applied. */
const vague: ReadonlySet<ClientErrorCode> = new Set(['timeout', 'unknown-outcome', 'internal'] as const);

const doubts = {
  stamped: 'the write may or may not have been applied',
  once: 'it may or may not have been done',
} as const;

/**
 * The error of a call after its last attempt. `mayBeApplied`: this attempt or an earlier one may have changed
 * something. `address` is the server of the last attempt.
 */
export function finalError(
  { kind, error, stated }: Failure,
  repeat: Repeat,
  mayBeApplied: boolean,
  address: string,
): ClientError {
  const isChange = repeat === 'stamped' || repeat === 'once';
  // The handler may have changed something before it failed.
  const isInDoubt = mayBeApplied || kind === 'session-expired' || (kind === 'final' && error.code === 'internal');
  if (isChange && isInDoubt) {
    if (kind === 'final' && answers.has(error.code)) return error;
    const message = stated === 'unknown' ? error.message : `${error.message}; ${doubts[repeat]}`;
    return new ClientError('unknown-outcome', message, { cause: error });
  }
  if (!vague.has(error.code)) return error;
  const isOfTime = error.code !== 'internal';
  // The server's message is about a write, but this is a read.
  const message = error.code === 'unknown-outcome' ? `${address}: no response in time` : error.message;
  if (repeat === 'read') return isOfTime ? new ClientError('timeout', message, { cause: error }) : error;
  const nothing = stated === 'undone' ? message : `${message}; nothing was written`;
  const reason = error.reason ?? (isOfTime ? 'no-answer' : undefined);
  return new ClientError('unavailable', repeat === 'once' ? message : nothing, { cause: error, reason });
}
