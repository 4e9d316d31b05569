import { fromLatin1, redactKey } from '#base';
import { type Command, databaseOf, keyWithoutDatabase, maxLimits } from '#protocol/commands';
import type { Damage } from '#store';

// Non-fatal warnings for operators about lost data, and about data damaged by version 0.2.0.

/** Receives a warning to log. */
export type WarningListener = (message: string) => void;

/** Longer keys are shortened in messages. */
const maxShownBytes = 100;

/** Describes a damaged entry that was found in a snapshot or after a database swap. */
export function damageMessage({ kind, key, revision }: Damage): string {
  return kind === 'long-key'
    ? `${describeRedactedKey(key)} exceeds the limit of ${maxLimits.maxKeyBytes} bytes; clients can only read and delete it, and it is skipped when a backup is restored`
    : `skipped the entry with revision ${revision} of ${describeRedactedKey(key)}: SWAPDB assigned this key to two entries, and the older one was kept`;
}

/** Describes an invalid write that was skipped while decoding the log entry at `index`. */
export function skippedWriteMessage(index: number, command: Command, reason: string): string {
  const write = 'key' in command ? `a write of ${describeRedactedKey(command.key)}` : 'a transaction';
  return `skipped ${write} in log entry ${index}: ${reason}; the write was never acknowledged to a client`;
}

/** Warns that a collection without a TTL, such as a job queue, was evicted. */
export function lostCollectionMessage(key: Uint8Array): string {
  return `the cache is full and has evicted a collection without a TTL: ${describeRedactedKey(key)}. If it holds queues or other data that you must keep, evict only keys with a TTL: CONFIG SET maxmemory-policy volatile-lru. Further evictions are not logged, but are counted in store_evicted_collections_total`;
}

/** Formats a stored key for logging, with any IDs in it redacted. */
function describeRedactedKey(storedKey: Uint8Array): string {
  const key = keyWithoutDatabase(storedKey);
  const size = key.length > maxShownBytes ? ` (${key.length} bytes)` : '';
  return `the key "${redactKey(fromLatin1(key))}"${size} in database ${databaseOf(storedKey)}`;
}

/** Formats a stored key as escaped ASCII. It is not redacted, so show it only to clients that may read the key. */
export function describeKey(storedKey: Uint8Array): string {
  const key = keyWithoutDatabase(storedKey);
  const escapeCharacter = (character: string): string => `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`;
  const text = fromLatin1(key.subarray(0, maxShownBytes)).replace(/[^ -~]|["\\]/g, escapeCharacter);
  const name = key.length > maxShownBytes ? `"${text}..." (${key.length} bytes)` : `"${text}"`;
  return `the key ${name} in database ${databaseOf(storedKey)}`;
}
