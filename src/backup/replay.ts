import type { CacheStateMachine } from '#state';
import { type Archive, type Checkpoint, type Head, headOf, recordName } from './archive.ts';
import { BackupError, isDamage } from './errors.ts';
import { type DecodedObject, entriesIn, nextTurn, type RecordHeader, type Snapshot } from './record.ts';

export interface ReplayOptions {
  /** Omits all writes after this time. Default none. */
  readonly untilMs?: number | undefined;
  /** Called frequently with a message such as `read 80 of 1024 MiB of the snapshot` and the fraction completed. */
  readonly onProgress?: (text: string, fraction: number) => void;
  /** Called for a damaged snapshot, before an earlier one is tried. */
  readonly onDamage?: (error: BackupError) => void;
}

/** Records are read ahead up to this size and number. */
const maxReadAheadBytes = 16 * 1_048_576;
const maxReadAheadRecords = 32;
const minReadAheadRecords = 2;
/** Yield to the event loop after applying this many bytes. */
const sliceBytes = 262_144;

export const formatTime = (timeMs: number): string => new Date(timeMs).toISOString();

/**
 * Restores a state machine from a backup by loading a snapshot and applying the later entries, as a Raft node does.
 * Each record must reference the previous record's hash and produce the state hash that it declares. The result is
 * therefore a state that the cluster really had.
 */
export class Replay {
  /** The last record that was applied completely. */
  head: Head | undefined;
  readonly #archive: Archive;
  readonly #machine: CacheStateMachine;
  readonly #options: ReplayOptions;
  readonly #untilMs: number;
  #hasReachedTargetTime = false;
  /** The comma-separated names of the snapshots that existed when the replay began. */
  #initialCheckpointNames = '';

  constructor(archive: Archive, machine: CacheStateMachine, options: ReplayOptions = {}) {
    this.#archive = archive;
    this.#machine = machine;
    this.#options = options;
    this.#untilMs = options.untilMs ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Applies the backup, or the records added since the last call. `head` stays undefined if the backup is empty.
   * Rejects with a `BackupError`. If the backup is damaged, the message gives the latest time that can be restored.
   */
  async run(): Promise<void> {
    const lastSequence = await this.#archive.lastSequence();
    if (lastSequence === 0) return;
    try {
      if (!this.head) await this.#restoreLatestSnapshot();
      await this.#applyThrough(lastSequence);
    } catch (error) {
      if (!isDamage(error)) throw error;
      // Start over if the snapshots have changed, because the writer may have pruned or repaired the backup.
      if (namesOf(await this.#archive.checkpoints()) !== this.#initialCheckpointNames) {
        this.head = undefined;
        return this.run();
      }
      const time = this.head && formatTime(this.head.timeMs);
      const advice = time
        ? `The state at ${time} is intact; restore it with dcache-client backup-restore --at ${time}`
        : 'No earlier state is intact';
      throw new BackupError('damaged', `the backup is damaged: ${error.message}. ${advice}`, { cause: error });
    }
  }

  /** Restores the latest snapshot that is intact. */
  async #restoreLatestSnapshot(): Promise<void> {
    const checkpoints = await this.#archive.checkpoints();
    this.#initialCheckpointNames = namesOf(checkpoints);
    const candidates = checkpoints.filter(({ timeMs }) => timeMs <= this.#untilMs);
    // Sort by time, which can differ from the record order if a clock was wrong.
    if (Number.isFinite(this.#untilMs)) candidates.sort((a, b) => a.timeMs - b.timeMs);
    let damage: BackupError | undefined;
    for (const checkpoint of candidates.reverse())
      try {
        return await this.#restoreCheckpoint(checkpoint);
      } catch (error) {
        if (!isDamage(error)) throw error;
        damage ??= error;
        this.#options.onDamage?.(error);
      }
    // The first record has a snapshot, too. Its writer may have exited before it could publish the checkpoint.
    if (checkpoints.length === 0 || (await this.#archive.has(1))) {
      const first = await this.#archive.record(1);
      if (first.header.timeMs <= this.#untilMs) return this.#apply(first);
    }
    if (damage) throw damage;
    const since = checkpoints[0] ? `; it begins at ${formatTime(checkpoints[0].timeMs)}` : '';
    throw new BackupError('not-found', `${this.#archive.url} has no state at ${formatTime(this.#untilMs)}${since}`);
  }

  async #restoreCheckpoint({ name, sequence }: Checkpoint): Promise<void> {
    const { header } = await this.#archive.read<Head>(name);
    if (header.sequence !== sequence || !header.snapshot) throw this.#inconsistencyError(name);
    // Reject a snapshot from another backup, even if no later record would reveal it.
    const record = await this.#archive.record(sequence).catch(undefinedIfDamaged);
    if (record && record.hash !== header.hash) throw this.#inconsistencyError(name);
    await this.#restore(header.snapshot);
    this.#verifyAndAdvance(header);
  }

  /** Applies the records up to sequence `lastSequence`, prefetching those that follow the current one. */
  async #applyThrough(lastSequence: number): Promise<void> {
    const first = this.head!.sequence + 1;
    const prefetchedRecords: Promise<DecodedObject<RecordHeader>>[] = [];
    let readAhead = minReadAheadRecords;
    for (let sequence = first; sequence <= lastSequence && !this.#hasReachedTargetTime; sequence++) {
      // Restoring to exactly this record's time must not require the next record, so that users can avoid a damaged
      // record.
      const isRecordOptional = this.head!.timeMs >= this.#untilMs;
      while (prefetchedRecords.length < readAhead && sequence + prefetchedRecords.length <= lastSequence)
        prefetchedRecords.push(deferRejection(this.#archive.record(sequence + prefetchedRecords.length)));
      const download = prefetchedRecords.shift()!;
      const record = await (isRecordOptional ? download.catch(undefinedIfDamaged) : download);
      if (!record || (isRecordOptional && record.header.previous !== this.head!.hash)) return;
      // Read one more record ahead each time, as long as records of this size fit in the byte limit.
      const fittingRecords = maxReadAheadBytes / (record.entries.length + 1);
      readAhead = Math.max(minReadAheadRecords, Math.min(readAhead + 1, maxReadAheadRecords, fittingRecords));
      await this.#apply(record);
      const appliedCount = sequence - first + 1;
      const totalCount = lastSequence - first + 1;
      this.#options.onProgress?.(`applied ${appliedCount} of ${totalCount} log objects`, appliedCount / totalCount);
    }
  }

  /** Applies one record. Stops, and sets `#hasReachedTargetTime`, at a snapshot or entry later than `untilMs`. */
  async #apply(record: DecodedObject<RecordHeader>): Promise<void> {
    const { sequence, previous, snapshot, timeMs } = record.header;
    if (previous !== (this.head?.hash ?? '')) throw this.#inconsistencyError(recordName(sequence));
    this.#hasReachedTargetTime = snapshot !== undefined && Math.max(timeMs, this.head?.timeMs ?? 0) > this.#untilMs;
    if (this.#hasReachedTargetTime) return;
    if (snapshot) await this.#restore(snapshot);
    let yieldOffset = sliceBytes;
    for (const { stampMs, data, end } of entriesIn(record.entries)) {
      this.#hasReachedTargetTime = stampMs > this.#untilMs;
      if (this.#hasReachedTargetTime) return;
      this.#machine.apply({ data });
      if (end < yieldOffset) continue;
      yieldOffset = end + sliceBytes;
      this.#machine.tidy();
      await nextTurn();
    }
    this.#verifyAndAdvance(headOf(record));
  }

  /** Checks that the state matches what `head` declares, and makes it the last applied record. */
  #verifyAndAdvance(head: Head): void {
    const { revision, hash } = head.position;
    // A lower revision is valid, because a record can skip revisions. `continueAfter` then skips them here too.
    if (this.#machine.store.stateHash() !== hash || this.#machine.revision > revision)
      throw new BackupError(
        'damaged',
        `replaying ${this.#archive.url}/${recordName(head.sequence)} did not reproduce the state of its writer`,
      );
    this.#machine.continueAfter(revision);
    this.head = head;
  }

  #restore(snapshot: Snapshot): Promise<void> {
    return this.#machine.restore(this.#chunksOf(snapshot));
  }

  /** Streams a snapshot, prefetching the next part while the state machine consumes the current part. */
  async *#chunksOf(snapshot: Snapshot): AsyncGenerator<Uint8Array> {
    const inMiB = (bytes: number): number => Math.ceil(bytes / 1_048_576);
    let next = this.#archive.part(snapshot, 0);
    let bytesRead = 0;
    for (let part = 0; part < snapshot.parts.length; part++) {
      const bytes = await next;
      if (part + 1 < snapshot.parts.length) next = deferRejection(this.#archive.part(snapshot, part + 1));
      for (let at = 0; at < bytes.length; at += sliceBytes) {
        yield bytes.subarray(at, at + sliceBytes);
        await nextTurn();
      }
      bytesRead += bytes.length;
      const text = `read ${inMiB(bytesRead)} of ${inMiB(snapshot.bytes)} MiB of the snapshot`;
      this.#options.onProgress?.(text, bytesRead / snapshot.bytes);
    }
  }

  #inconsistencyError(name: string): BackupError {
    return new BackupError('damaged', `${this.#archive.url}/${name} is inconsistent with the preceding objects`);
  }
}

const namesOf = (checkpoints: readonly Checkpoint[]): string => checkpoints.map(({ name }) => name).join();

function undefinedIfDamaged(error: unknown): undefined {
  if (!isDamage(error)) throw error;
  return undefined;
}

/** Suppresses the unhandled rejection of a promise that is awaited later or never. */
function deferRejection<Value>(promise: Promise<Value>): Promise<Value> {
  promise.catch(() => {});
  return promise;
}
