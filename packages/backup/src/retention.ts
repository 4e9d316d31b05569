import { type Archive, type Checkpoint, type Head, padded } from './archive.js';
import { type BackupError, isDamage, UnknownKeyError } from './errors.js';

const concurrentDeletes = 8;

export interface Retention {
  readonly retentionMs: number;
  readonly nowMs: number;
  /** How long the caller has run, by a monotonic clock. So much time has passed for certain. */
  readonly ranMs: number;
  /** The clock is trusted then: room for new writes is worth more than old states. */
  readonly isFull?: boolean;
  /** Called for a snapshot that cannot be read, so that an earlier one stays. */
  readonly onDamage?: (error: BackupError, isLatest: boolean) => void;
}

/**
 * Deletes what no state within the retention needs: everything before the last readable snapshot that is older. So the latest state
 * stays, however old it is. `head` is the last record that the caller knows. Returns the number of deleted objects.
 */
export async function prune(archive: Archive, head: Head, retention: Retention): Promise<number> {
  const checkpoints = await archive.checkpoints();
  const ages = agesOf(checkpoints, retention);
  for (let at = checkpoints.length - 1; at >= 0; at--) {
    if (ages[at]! < retention.retentionMs || checkpoints[at]!.sequence > head.sequence) continue;
    try {
      // No snapshot precedes the first one, so only leftovers go. That is not worth a download at each run.
      if (at > 0) await readSnapshot(archive, checkpoints[at]!);
      return await deleteBefore(archive, checkpoints, at);
    } catch (error) {
      // Its key was removed. It is deleted when a later snapshot has reached the age.
      if (error instanceof UnknownKeyError) continue;
      if (!isDamage(error)) throw error;
      retention.onDamage?.(error, at === checkpoints.length - 1);
    }
  }
  return 0;
}

/**
 * The age of each snapshot, without the longest gap between two of them that the caller has not seen pass. An instance whose clock is a
 * month ahead looks like a month of downtime. If that gap counted, the instance would delete the whole history at its start.
 */
function agesOf(checkpoints: readonly Checkpoint[], { nowMs, ranMs, isFull }: Retention): number[] {
  const ages: number[] = [];
  let [laterMs, sumMs, longestMs] = [nowMs, 0, 0];
  for (const { timeMs } of checkpoints.toReversed()) {
    sumMs += Math.max(0, laterMs - timeMs);
    longestMs = Math.max(longestMs, (laterMs > nowMs ? laterMs : Math.min(laterMs, nowMs - ranMs)) - timeMs);
    ages.push(isFull ? sumMs : sumMs - longestMs);
    laterMs = timeMs;
  }
  return ages.reverse();
}

async function readSnapshot(archive: Archive, { name }: Checkpoint): Promise<void> {
  const { snapshot } = (await archive.read<Head>(name)).header;
  for (const part of snapshot!.parts.keys()) await archive.part(snapshot!, part);
}

async function deleteBefore(archive: Archive, checkpoints: readonly Checkpoint[], at: number): Promise<number> {
  const first = padded(checkpoints[at]!.sequence);
  const ids = (isKept: boolean): string[] =>
    checkpoints.filter(({ sequence }) => padded(sequence) >= first === isKept).map(({ id }) => id);
  // An id begins with the time of its upload. Parts that no snapshot names may belong to a running upload, unless they precede all kept ones.
  const [oldest, dropped] = [ids(true).sort()[0]!, new Set(ids(false))];
  const isUnused = (file: string): boolean => file < oldest || dropped.has(file.slice(0, file.lastIndexOf('-')));
  // In this order, an interruption leaves no snapshot that lacks its parts or its records.
  return (
    (await deleteIn(archive, 'snapshots', first)) +
    (await deleteIn(archive, 'parts', undefined, isUnused)) +
    (await deleteIn(archive, 'log', first))
  );
}

/** Deletes the matching objects whose names precede `end`. Leaves the files of others. */
async function deleteIn(
  { storage }: Archive,
  folder: string,
  end: string | undefined,
  matches: (file: string) => boolean = () => true,
): Promise<number> {
  let deleted = 0;
  const batch: string[] = [];
  const flush = (): Promise<unknown> => Promise.all(batch.splice(0).map((name) => storage.delete(name)));
  for await (const file of storage.list(folder)) {
    if (!/^\d{16}(-\w+)*$/.test(file) || !matches(file)) continue;
    if (end !== undefined && file >= end) break;
    deleted++;
    if (batch.push(`${folder}/${file}`) === concurrentDeletes) await flush();
  }
  await flush();
  return deleted;
}
