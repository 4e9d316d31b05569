import { DcacheError, errorTable, RespError, toDcacheError } from '@dcache/protocol/commands';

/**
 * The error reply for a command that failed in a transaction or script, after which the others run. Throws everything that is
 * no reply of the command, such as a timeout.
 */
export function failureOf(thrown: unknown): RespError {
  if (thrown instanceof RespError) return thrown;
  if (thrown instanceof DcacheError && (thrown.code === 'wrong-type' || thrown.code === 'bad-argument'))
    return toError(thrown);
  throw thrown;
}

/** Converts anything that a command throws to an error reply. */
export function toError(thrown: unknown): RespError {
  if (thrown instanceof RespError) return thrown;
  const error = toDcacheError(thrown);
  return new RespError(`${errorTable[error.code].resp} ${error.message}`);
}
