import { crc32 } from 'node:zlib';
import { type Logger, settingName } from '#base';
import type { Reply } from '#protocol/commands';
import type { StateMachine } from '#raft';
import type { CacheStateMachine } from '#state';

interface LoggedEntry {
  readonly index: number;
  readonly data: Uint8Array;
}

/**
 * Adapts the state machine for Raft, skipping the entries listed in `--skip-entry`. If an entry fails to apply, the
 * error explains how to skip it. A node never skips an entry automatically: the cause may be local, such as a lack of
 * memory, and its state would then diverge from the other nodes.
 */
export function withEntrySkipping(
  machine: CacheStateMachine,
  entriesToSkip: readonly string[],
  logger: Logger,
): StateMachine<readonly Reply[]> {
  // A name starts with the entry's index. Comparing that first avoids computing a checksum for every entry.
  const indexes = new Set(entriesToSkip.map((name) => Number.parseInt(name, 10)));
  return {
    apply(entry) {
      if (indexes.has(entry.index) && entriesToSkip.includes(entryName(entry))) {
        logger.warn(
          { index: entry.index },
          `skipped all writes of log entry ${entry.index} because of ${settingName('skip-entry')}`,
        );
        return [];
      }
      try {
        return machine.apply(entry);
      } catch (error) {
        throw failedEntryError(entry, error);
      }
    },
    applyMembership: (change, confState) => machine.applyMembership(change, confState),
    snapshot: () => machine.snapshot(),
    restore: (chunks, metadata) => machine.restore(chunks, metadata),
    get bulkBytes() {
      return machine.bulkBytes;
    },
    get sizeBytes() {
      return machine.sizeBytes;
    },
  };
}

/** Identifies an entry by index and checksum, so that a leftover setting cannot skip another cluster's entry. */
function entryName({ index, data }: LoggedEntry): string {
  return `${index}-${crc32(data).toString(16).padStart(8, '0')}`;
}

/** Wraps the cause in an error that tells the operator how to skip the entry. */
function failedEntryError(entry: LoggedEntry, cause: unknown): Error {
  const fault = cause instanceof Error ? cause.message : String(cause);
  const remedy =
    `If all nodes stop at this entry, skip it with ${settingName('skip-entry')} ${entryName(entry)}; see ` +
    'docs/runbooks/failed-entry.md';
  return new Error(`${fault}. ${remedy}`, { cause });
}
