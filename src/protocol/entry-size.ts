import { type Command, CommandType } from './command.ts';
import { DcacheError } from './errors.ts';
import { defaultLimits, orRaiseValueLimit, oversizeClause } from './limits.ts';

/** A log entry may exceed the size of the largest key and value by this many bytes. */
const headroomBytes = 2 * 1_048_576;
/** A transaction may exceed the usual limit by this many bytes for each key that it checks or writes. */
const bytesPerKey = 128;
/** The absolute size limit for a transaction, which must fit in a peer connection's send queue. */
export const maxTransactionBytes: number = 30 * 1_048_576;

/** Returns the size limit for a log entry with these commands, or the highest possible limit if they are omitted. */
export function maxEntryBytes(maxValueBytes: number, commands?: readonly Command[]): number {
  const baseLimit = maxValueBytes + defaultLimits.maxKeyBytes + headroomBytes;
  if (!commands) return Math.max(baseLimit, maxTransactionBytes);
  const keyCount = commands.reduce((sum, command) => sum + keyCountOf(command), 0);
  return Math.max(baseLimit, Math.min(maxTransactionBytes, baseLimit + bytesPerKey * keyCount));
}

/** Returns the number of keys for which a command gets the extra `bytesPerKey`. */
function keyCountOf(command: Command): number {
  if (command.type !== CommandType.transaction) return 0;
  return Math.max(command.checks.length, command.atomic ? command.writes.length : 0);
}

/** Creates the error for a log entry that exceeds `maxEntryBytes`. */
export function entryTooLarge(bytes: number, maxBytes: number): DcacheError {
  return new DcacheError(
    'too-large',
    `${oversizeClause('entry', bytes)} in the log; at most ${maxBytes} are allowed. ` +
      'Nothing was done; split the write into smaller commands' +
      orRaiseValueLimit(' (the limit for a write is that setting plus about 2 MiB)'),
  );
}
