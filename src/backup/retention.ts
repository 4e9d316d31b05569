import { type Archive, type Checkpoint, type Head, padNumber, partName } from './archive.ts';
import { type BackupError, isDamage, UnknownKeyError } from './errors.ts';

const concurrentDeletes = 8;
const dayMs = 86_400_000;
/** Maximum number of records that one run downloads to sample their times. */
const maxSamples = 12;

/** The time at which a record was written. */
type Moment = Pick<Checkpoint, 'sequence' | 'timeMs'>;

export interface RetentionOptions {
  readonly retentionMs: number;
  readonly nowMs: number;
  /** How long the caller has been running by a monotonic clock, which is time that has definitely passed. */
  readonly uptimeMs: number;
  /**
   * Whether the backup is full. The clock is then trusted, because space for new writes matters more than old states.
   */
  readonly isFull?: boolean;
  /** The ids of the snapshots that were found damaged. `prune` adds to them, and does not read them again. */
  readonly damaged?: Set<string>;
  /** Called when a snapshot cannot be read. An earlier snapshot is kept in its place. */
  readonly onDamage?: (error: BackupError, isLatest: boolean) => void;
}

/**
 * Deletes everything before the newest readable snapshot that is older than the retention period. The latest state is
 * therefore always kept, however old it is. `head` is the last record that the caller knows. Returns the number of
 * deleted objects.
 */
export async function prune(archive: Archive, head: Head, retention: RetentionOptions): Promise<number> {
  const checkpoints = await archive.checkpoints();
  const moments = await collectMoments(archive, checkpoints, head, retention);
  for (let at = checkpoints.length - 1; at >= 0; at--) {
    const checkpoint = checkpoints[at]!;
    if (checkpoint.sequence > head.sequence || retention.damaged?.has(checkpoint.id)) continue;
    if (ageOf(checkpoint, moments, retention).provenMs < retention.retentionMs) continue;
    try {
      // The first snapshot needs no check, because no older snapshot would be deleted.
      if (at > 0) await checkSnapshot(archive, checkpoints, at);
      return await deleteBefore(archive, checkpoints, at);
    } catch (error) {
      // This snapshot's key was removed. It is deleted once a later snapshot is old enough.
      if (error instanceof UnknownKeyError) continue;
      if (!isDamage(error)) throw error;
      retention.damaged?.add(checkpoint.id);
      retention.onDamage?.(error, at === checkpoints.length - 1);
    }
  }
  return 0;
}

/**
 * Computes how old a snapshot is known to be, even if this machine's clock is wrong. A clock that is a month ahead
 * looks like a month of downtime, and would make the instance delete the whole history at startup. The proven age
 * therefore excludes the longest gap between moments that the caller has not observed itself, unless the backup is
 * full.
 *
 * `moments` must be sorted by sequence number. `gapStartIndex` is the index of the moment at which that gap starts.
 */
function ageOf({ sequence }: Moment, moments: readonly Moment[], { nowMs, uptimeMs, isFull }: RetentionOptions) {
  let laterMs = nowMs;
  let totalMs = 0;
  let longestGap = { gapMs: 0, startIndex: moments.length };
  for (let at = moments.length - 1; at >= 0 && moments[at]!.sequence >= sequence; at--) {
    const { timeMs } = moments[at]!;
    totalMs += Math.max(0, laterMs - timeMs);
    // The caller has observed the time since it started. A gap that ends in the future is unproven as a whole.
    const gapEndMs = laterMs > nowMs ? laterMs : Math.min(laterMs, nowMs - uptimeMs);
    const gapMs = gapEndMs - timeMs;
    if (gapMs > longestGap.gapMs) longestGap = { gapMs, startIndex: at };
    laterMs = timeMs;
  }
  return { provenMs: isFull ? totalMs : totalMs - longestGap.gapMs, gapStartIndex: longestGap.startIndex };
}

/**
 * Collects the timestamps for `ageOf`. Snapshots can be weeks apart, so if a gap delays a deletion, this samples
 * records inside the gap to prove that the time really passed.
 */
async function collectMoments(
  archive: Archive,
  checkpoints: readonly Checkpoint[],
  head: Head,
  retention: RetentionOptions,
): Promise<Moment[]> {
  const { nowMs, retentionMs } = retention;
  const moments: Moment[] = [...checkpoints, head].sort((a, b) => a.sequence - b.sequence);
  // Skip the first snapshot, because its age does not allow any other snapshot to be deleted.
  const expiredCheckpoint = checkpoints.slice(1).findLast(({ timeMs }) => nowMs - timeMs >= retentionMs);
  if (!expiredCheckpoint) return moments;
  for (let samplesLeft = maxSamples; samplesLeft > 0; samplesLeft--) {
    const { provenMs, gapStartIndex } = ageOf(expiredCheckpoint, moments, retention);
    const [from, to] = moments.slice(gapStartIndex);
    if (provenMs >= retentionMs || !from || !to) break;
    // There is no record inside the gap.
    if (to.sequence - from.sequence < 2) break;
    // A gap delays the deletion by its length. Less than an eighth of the retention period is not worth a download.
    if (to.timeMs - from.timeMs < retentionMs / 8) break;
    const middle = await archive.record(Math.floor((from.sequence + to.sequence) / 2)).catch(() => undefined);
    if (!middle) break;
    moments.splice(gapStartIndex + 1, 0, middle.header);
  }
  return moments;
}

/**
 * Verifies a snapshot before its predecessors are deleted. To limit traffic, it is downloaded only if it will be the
 * only snapshot, or if it is from a different day than the oldest snapshot. Otherwise, its parts only need to exist.
 */
async function checkSnapshot(archive: Archive, checkpoints: readonly Checkpoint[], at: number): Promise<void> {
  const snapshot = (await archive.read<Head>(checkpoints[at]!.name)).header.snapshot!;
  const dayOf = (index: number): number => Math.floor(checkpoints[index]!.timeMs / dayMs);
  const existingParts = new Set<string>();
  const isListingEnough = at < checkpoints.length - 1 && dayOf(at) === dayOf(0);
  if (isListingEnough)
    for await (const file of archive.storage.list('parts', snapshot.id)) {
      if (!file.startsWith(snapshot.id)) break;
      existingParts.add(`parts/${file}`);
    }
  for (const part of snapshot.parts.keys())
    if (!existingParts.has(partName(snapshot.id, part))) await archive.part(snapshot, part);
}

/** Deletes the snapshots, parts and records that precede `checkpoints[at]`. Returns the number of deleted objects. */
async function deleteBefore(archive: Archive, checkpoints: readonly Checkpoint[], at: number): Promise<number> {
  const firstKeptSequence = padNumber(checkpoints[at]!.sequence);
  const isKept = ({ sequence }: Checkpoint): boolean => padNumber(sequence) >= firstKeptSequence;
  const keptIds = checkpoints.filter(isKept).map(({ id }) => id);
  // IDs start with the upload time. Unreferenced parts may belong to a running upload, unless they predate all kept
  // snapshots.
  const oldestKeptId = keptIds.sort()[0]!;
  const droppedIds = new Set(checkpoints.filter((checkpoint) => !isKept(checkpoint)).map(({ id }) => id));
  const isUnused = (file: string): boolean =>
    file < oldestKeptId || droppedIds.has(file.slice(0, file.lastIndexOf('-')));
  // In this order, an interruption leaves no snapshot that lacks its parts or its records.
  return (
    (await deleteIn(archive, 'snapshots', firstKeptSequence)) +
    (await deleteIn(archive, 'parts', undefined, isUnused)) +
    (await deleteIn(archive, 'log', firstKeptSequence))
  );
}

/** Deletes the matching objects whose names sort before `end`, if given. Ignores files that are not the backup's. */
async function deleteIn(
  { storage }: Archive,
  directory: string,
  end: string | undefined,
  matches: (file: string) => boolean = () => true,
): Promise<number> {
  let deletedCount = 0;
  const batch: string[] = [];
  const flush = (): Promise<unknown> => Promise.all(batch.splice(0).map((name) => storage.delete(name)));
  for await (const file of storage.list(directory)) {
    if (!/^\d{16}(-\w+)*$/.test(file) || !matches(file)) continue;
    if (end !== undefined && file >= end) break;
    deletedCount++;
    batch.push(`${directory}/${file}`);
    if (batch.length === concurrentDeletes) await flush();
  }
  await flush();
  return deletedCount;
}
