import { type Command, CommandType } from './command.js';
import { DcacheError } from './errors.js';
import { defaultLimits, orRaiseValueLimit } from './limits.js';

/** A transaction may exceed the usual limit by this many bytes for each key that it checks. */
const bytesOfCheck = 128;
/** Limit for such a transaction. It must fit into the send queue of a connection between nodes. */
export const maxTransactionBytes: number = 30 * 1_048_576;

/** The limit for an entry of the log with these commands. Without them, the limit for any entry. */
export function maxEntryBytes(maxValueBytes: number, commands?: readonly Command[]): number {
  const usual = maxValueBytes + defaultLimits.maxKeyBytes + 2 * 1_048_576;
  const checks = commands?.reduce(
    (sum, one) => sum + (one.type === CommandType.transaction ? one.checks.length : 0),
    0,
  );
  return Math.max(usual, Math.min(maxTransactionBytes, usual + bytesOfCheck * (checks ?? maxTransactionBytes)));
}

export function entryTooLarge(bytes: number, maxBytes: number): DcacheError {
  return new DcacheError(
    'too-large',
    `the write takes ${bytes} bytes in the log; at most ${maxBytes} are allowed. ` +
      `Nothing was done; divide the write into smaller commands` +
      orRaiseValueLimit(': a write may take 2 MiB more than that'),
  );
}
