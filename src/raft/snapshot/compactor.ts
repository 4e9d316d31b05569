import { ByteWriter, type Clock, type Logger } from '#base';
import type { SnapshotMetadata } from '../core/message.ts';
import type { IndexRange, LogStorage } from '../log/storage.ts';
import type { StateMachine } from '../state-machine.ts';
import { isSpaceRunningOut, paceOf } from './snapshot-pace.ts';

/** `RaftNodeOptions` describes the limits. */
export interface CompactorOptions {
  readonly storage: LogStorage;
  readonly stateMachine: StateMachine<unknown>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly trailingEntries: number;
  readonly trailingBytes: number;
  readonly catchUpBytes?: number;
  readonly snapshotLogBytes: number;
  readonly snapshotEntries: number;
  readonly maxChunkBytes: number;
  /** The log position of the state machine. */
  readonly state: () => SnapshotMetadata;
  /** Whether no other snapshot of the state machine is open. */
  readonly canSnapshot: () => boolean;
  /** The lowest index among the followers that are catching up. Later entries are kept, up to `trailingBytes`. */
  readonly floor: () => number | undefined;
  /** Entries after this index are kept even if they exceed `trailingBytes`. See `CatchUp`. */
  readonly keptAfter?: () => number;
  /** The last index of the most recent fully applied batch. The core still needs the entries after it. */
  readonly batchEnd?: () => number;
  /** Whether the cluster has no other member. */
  readonly isAlone?: () => boolean;
  /** Returns the entries whose buffers can be reused. See `unusedEntries`. */
  readonly unused?: () => IndexRange | undefined;
}

/** Delay before the next attempt after a failed snapshot, for example on a full disk, in milliseconds. */
const retryMs = 5000;
/**
 * An idle node reclaims space only if its log and snapshot together exceed twice the size of the state by more than
 * this.
 */
const slackBytes = 16 * 1_048_576;
/**
 * A node is idle if it applied fewer bytes than this between two calls of `compactIfIdle`. Reads also add small entries
 * to the log sometimes.
 */
const idleBytes = 65_536;
/** An idle node takes no snapshot for a log smaller than this. */
const minReplayBytes = 1_048_576;
/**
 * Snapshots of states above this size are written only as fast as the log requires, because a busy node would otherwise
 * spend most of its time on them.
 */
const smallStateBytes = 128 * 1_048_576;
/** A snapshot that has fallen behind the log writes up to this many bytes in one turn of the event loop. */
const maxWriteBytes = 2 * 1_048_576;
/** Proposals wait while the log is this far ahead of the snapshot's pace. */
const maxLeadBytes = 32 * 1_048_576;
/** Proposals do not wait for a snapshot that has written nothing for this long, because it may never continue. */
const stalledMs = 1000;
/** How long the next snapshot waits, so that a transfer that was postponed for the last one can start. */
const transferStartMs = 200;
/**
 * Limits write amplification: a snapshot may be at most this many times as large as the log written since the last
 * snapshot, unless the disk is short of space. Log bytes counted in `StateMachine.bulkBytes` justify only a snapshot of
 * their own size.
 */
const maxAmplification = 8;
/**
 * Size of the in-memory log that a single node retains. Retaining nothing would require a compaction after every entry.
 */
const singleNodeLogBytes = 1_048_576;
/**
 * Minimum log size worth retaining for followers. Even a tiny snapshot takes round trips and interrupts the follower's
 * watches.
 */
const minUsefulBytes = 4 * 1_048_576;
/** The log may exceed its limits by this factor, so that entries are removed in batches. */
const overshootFactor = 1.25;
/** A failed snapshot is retried early if the state shrinks below this fraction of its size at that attempt. */
const earlyRetryFraction = 0.95;
/** A log of this size, and this many times as large as the state, gets a snapshot even below `snapshotLogBytes`. */
const earlySnapshotLogBytes = 16 * 1_048_576;
const earlySnapshotFactor = 4;
/** Divides `trailingBytes` on a single durable node. Without followers, old entries on disk only prolong a restart. */
const singleNodeTrailingDivisor = 16;

/**
 * Compacts the log. Removed entries must be in a snapshot. Without a disk, the state machine itself is that snapshot.
 * With a disk, a snapshot is written first. It may contain entries that the log has not written yet, and must not wait
 * for them: on a full disk, they are waiting for the space that it frees.
 *
 * Keeps `trailingEntries` for slow followers, and the entries that a recovering follower will need next. Never keeps
 * more than `trailingBytes` for that, so that a follower that does not recover cannot fill the memory. (Thesis §5.1.3)
 * Only `CatchUp` can keep more. In memory, the entries that no follower needs are also limited to the size of the
 * state.
 */
export class Compactor {
  readonly #options: CompactorOptions;
  /** Size of the entries applied since the last snapshot. */
  #bytesSinceSnapshot = 0;
  /** `StateMachine.bulkBytes` at the last snapshot. */
  #bulkBytesAtSnapshot = 0;
  #snapshotIndex = 0;
  #snapshotBytes = 0;
  /** Size of the entries that were applied since the last call of `compactIfIdle`. */
  #recentBytes = 0;
  #snapshotWrite: Promise<void> | undefined;
  /** The progress of the snapshot that is being written. See `paceOf`. */
  #progress:
    | { readonly pace: number; readonly coveredLogBytes: number; writtenBytes: number; writtenAtMs: number }
    | undefined;
  /** Whether a follower is waiting for the snapshot that is being written, because only one can be open. */
  #isTransferWaiting = false;
  /**
   * Whether the log dictated the speed of the last snapshot. The next one then starts as late as the space allows,
   * because the node would otherwise write snapshots all the time.
   */
  #isSaturated = false;
  #retryAtMs = Number.NEGATIVE_INFINITY;
  /** The size of the state at the last attempt to write a snapshot. */
  #stateBytesAtLastAttempt = 0;
  /** The cause of the last failed snapshot. Undefined after a success. */
  #loggedFailure: string | undefined;
  #isCancelled = false;
  #snapshotCount = 0;
  /** A third of the disk space for the log. See `limitDiskUsage`. */
  #diskShareBytes = Number.POSITIVE_INFINITY;

  constructor(options: CompactorOptions) {
    this.#options = options;
  }

  /** Whether a snapshot is being written to disk. */
  get isWriting(): boolean {
    return this.#snapshotWrite !== undefined;
  }

  /** Whether the log is about to take the disk space that the snapshot in progress needs. */
  get isOutpaced(): boolean {
    const { storage, clock } = this.#options;
    if (this.isWriting && storage.sizeBytes > 2 * this.#diskShareBytes) return true;
    if (!this.#progress || this.#owedBytes <= this.#progress.pace * maxLeadBytes) return false;
    return clock.monotonicMs() - this.#progress.writtenAtMs < stalledMs;
  }

  /** How many bytes the snapshot in progress must write to catch up with the log. */
  get #owedBytes(): number {
    if (!this.#progress) return 0;
    const { pace, coveredLogBytes, writtenBytes } = this.#progress;
    return pace * (this.#bytesSinceSnapshot - coveredLogBytes) - writtenBytes;
  }

  /** Reports that a snapshot cannot be sent now. If a write is the reason, it speeds up and the transfer goes next. */
  onTransferPostponed(): void {
    this.#isTransferWaiting = this.isWriting;
  }

  /** The byte budget for `CatchUp`. Retaining a log as large as the state is cheaper than another snapshot transfer. */
  get catchUpBytes(): number {
    const { storage, stateMachine, trailingBytes, catchUpBytes = 0 } = this.#options;
    const { sizeBytes = 0 } = stateMachine;
    if (!storage.isDurable) return Math.max(trailingBytes, Math.min(sizeBytes, catchUpBytes));
    return Math.min(Math.max(trailingBytes, sizeBytes), this.#diskShareBytes);
  }

  /** Number of snapshots written to disk. */
  get snapshotCount(): number {
    return this.#snapshotCount;
  }

  /** Records a snapshot at `index` that was found at startup or received from a leader. */
  onSnapshot(index: number): void {
    this.#snapshotIndex = Math.max(this.#snapshotIndex, index);
    this.#snapshotBytes = this.#options.stateMachine.sizeBytes ?? 0;
    this.#bytesSinceSnapshot = 0;
    this.#bulkBytesAtSnapshot = this.#options.stateMachine.bulkBytes ?? 0;
  }

  /**
   * Reclaims space while the node is idle. Call it periodically. Without further writes, deleted and expired data would
   * stay in the log and the last snapshot forever, so this replaces them with a smaller snapshot.
   */
  compactIfIdle(): void {
    const isIdle = this.#recentBytes < idleBytes;
    this.#recentBytes = 0;
    const { storage, stateMachine, state, floor } = this.#options;
    const { sizeBytes } = stateMachine;
    if (!isIdle || sizeBytes === undefined) return;
    // A restart applies the log again, which takes several times as long as loading the same data from a snapshot.
    if (this.#bytesSinceSnapshot >= Math.max(minReplayBytes, sizeBytes / 2)) this.#tryStartSnapshot();
    const retainedBytes = storage.sizeBytes + (storage.isDurable ? this.#snapshotBytes : 0);
    if (retainedBytes <= 2 * sizeBytes + slackBytes) return;
    const { index } = state();
    if (storage.isDurable && this.#snapshotIndex < index) {
      this.#tryStartSnapshot();
      return;
    }
    // Keep about as much log as there is state. A follower that is further behind catches up faster from a snapshot.
    const neededAfterIndex = Math.min(floor() ?? index, this.#options.keptAfter?.() ?? index);
    const upTo = Math.min(storage.firstIndexWithin(sizeBytes + slackBytes / 2) - 1, neededAfterIndex, index);
    if (upTo >= storage.firstIndex()) this.#remove(upTo);
  }

  /**
   * Limits the log's disk usage. `maxBytes` is split equally among entries retained for followers, entries since the
   * last snapshot, and entries that arrive while the next snapshot is being written. Starts a snapshot and compacts the
   * log immediately if the limit requires it.
   */
  limitDiskUsage(maxBytes: number): void {
    const { storage, stateMachine, state } = this.#options;
    this.#diskShareBytes = maxBytes / 3;
    const deletedBytes = this.#snapshotBytes - (stateMachine.sizeBytes ?? this.#snapshotBytes);
    const isDue = storage.isFull || this.#bytesSinceSnapshot + Math.max(0, deletedBytes) >= this.#diskShareBytes;
    if (isDue && this.#snapshotIndex < state().index) this.#tryStartSnapshot();
    this.#compact(this.#snapshotIndex);
    // On a full disk, keep nothing for followers.
    if (storage.isFull) this.#remove(this.#snapshotIndex);
  }

  /**
   * Whether the log has grown enough to justify a snapshot. A restart replays everything since the last snapshot, which
   * takes far longer than loading a small state.
   */
  #isLogLong(): boolean {
    const { snapshotLogBytes, stateMachine } = this.#options;
    const bytes = this.#bytesSinceSnapshot;
    if (bytes >= this.#diskShareBytes) return true;
    const bulkBytes = (stateMachine.bulkBytes ?? 0) - this.#bulkBytesAtSnapshot;
    // The largest snapshot that this much log justifies. See `maxAmplification`.
    const affordableBytes = bulkBytes + maxAmplification * (bytes - bulkBytes);
    const { sizeBytes = 0 } = stateMachine;
    const isAffordable = affordableBytes >= sizeBytes && !this.#isSaturated;
    const isJustified = isAffordable || isSpaceRunningOut(sizeBytes, this.#snapshotBytes + bytes);
    if (bytes >= snapshotLogBytes && isJustified) return true;
    return bytes >= earlySnapshotLogBytes && bytes >= earlySnapshotFactor * (stateMachine.sizeBytes ?? bytes);
  }

  /** Starts a snapshot and compacts the log, if either is due. Call it after applying entries that total `bytes`. */
  afterApply(bytes: number): void {
    this.#recentBytes += bytes;
    const { storage, snapshotEntries, state } = this.#options;
    if (!storage.isDurable) {
      this.#compact(state().index);
      return;
    }
    this.#bytesSinceSnapshot += bytes;
    const isDue = this.#isLogLong() || state().index - this.#snapshotIndex >= snapshotEntries;
    if (isDue) this.#tryStartSnapshot();
    this.#compact(this.#snapshotIndex);
  }

  /** Cancels the snapshot that is being written. Resolves when the snapshot of the state machine is closed. */
  async cancel(): Promise<void> {
    this.#isCancelled = true;
    await this.#snapshotWrite;
    this.#isCancelled = false;
  }

  #tryStartSnapshot(): void {
    if (this.#snapshotWrite !== undefined || this.#isCancelled || !this.#options.canSnapshot()) return;
    const { sizeBytes = 0 } = this.#options.stateMachine;
    // After a failure, retry early if the state has shrunk. It may fit on the disk now, but not once the log has grown.
    if (
      this.#options.clock.monotonicMs() < this.#retryAtMs &&
      sizeBytes >= earlyRetryFraction * this.#stateBytesAtLastAttempt
    )
      return;
    this.#stateBytesAtLastAttempt = sizeBytes;
    this.#retryAtMs = Number.NEGATIVE_INFINITY;
    this.#snapshotWrite = this.#writeSnapshot()
      .catch((error: unknown) => this.#onSnapshotFailed(error))
      .finally(() => {
        this.#snapshotWrite = undefined;
        this.#progress = undefined;
        this.#isTransferWaiting = false;
      });
  }

  /** Schedules the next attempt. Logs each cause once, until a snapshot succeeds. */
  #onSnapshotFailed(error: unknown): void {
    const { clock, logger } = this.#options;
    this.#retryAtMs = clock.monotonicMs() + retryMs;
    const cause = (error as { readonly code?: string } | undefined)?.code ?? String(error);
    if (cause === this.#loggedFailure) return;
    this.#loggedFailure = cause;
    if (cause === 'ENOSPC' || cause === 'EDQUOT')
      logger.warn({}, 'failed to write a snapshot: no space is left on the disk; free up space or expand the volume');
    else logger.warn({ err: error }, 'failed to write a snapshot; the log will keep growing until a snapshot succeeds');
  }

  async #writeSnapshot(): Promise<void> {
    const { storage, stateMachine, state, clock } = this.#options;
    const metadata = state();
    const coveredLogBytes = this.#bytesSinceSnapshot;
    const { bulkBytes = 0, sizeBytes = 0 } = stateMachine;
    const snapshot = stateMachine.snapshot();
    // A state of unknown size has no budget to keep.
    const pace = sizeBytes === 0 ? 0 : paceOf(sizeBytes, this.#snapshotBytes + coveredLogBytes);
    const progress = { pace, coveredLogBytes, writtenBytes: 0, writtenAtMs: clock.monotonicMs() };
    this.#progress = progress;
    try {
      const file = await storage.writeSnapshot(metadata);
      if (file === undefined) return;
      try {
        for (const chunk of joinChunks(snapshot.chunks(), () => this.#nextWriteBytes())) {
          if (this.#isCancelled) {
            await file.abort();
            return;
          }
          await file.write(chunk);
          progress.writtenBytes += chunk.length;
          progress.writtenAtMs = clock.monotonicMs();
        }
        await file.finish();
      } catch (error) {
        await file.abort();
        throw error;
      }
    } finally {
      snapshot.close();
    }
    this.#snapshotCount++;
    this.#loggedFailure = undefined;
    this.#snapshotBytes = progress.writtenBytes;
    this.#isSaturated = this.#owedBytes > -progress.writtenBytes / 2;
    if (this.#isTransferWaiting) this.#retryAtMs = clock.monotonicMs() + transferStartMs;
    this.#snapshotIndex = Math.max(this.#snapshotIndex, metadata.index);
    this.#bytesSinceSnapshot = Math.max(0, this.#bytesSinceSnapshot - coveredLogBytes);
    this.#bulkBytesAtSnapshot = Math.max(this.#bulkBytesAtSnapshot, bulkBytes);
  }

  /** The minimum size of the snapshot's next write. Each write takes one turn of the event loop. */
  #nextWriteBytes(): number {
    const { stateMachine, maxChunkBytes } = this.#options;
    const isSmall = (stateMachine.sizeBytes ?? smallStateBytes) < smallStateBytes;
    const isUrgent = isSmall || this.#isTransferWaiting || Number.isFinite(this.#diskShareBytes);
    // Without writes to serve, a slow snapshot saves nothing, and small writes cost more CPU time.
    const minBytes = isUrgent || this.#recentBytes < idleBytes ? maxChunkBytes / 2 : 1;
    return Math.max(minBytes, Math.min(this.#owedBytes, maxWriteBytes));
  }

  /**
   * Removes entries up to `snapshotIndex` at most, keeping those that followers may need. Does nothing while the log
   * exceeds its limits by less than a quarter.
   */
  #compact(snapshotIndex: number): void {
    const { storage, trailingEntries, floor, keptAfter } = this.#options;
    const upTo = Math.min(snapshotIndex, keptAfter?.() ?? snapshotIndex);
    if (upTo < storage.firstIndex()) return;
    const divisor = storage.isDurable && this.#options.isAlone?.() ? singleNodeTrailingDivisor : 1;
    const trailingBytes = Math.min(this.#options.trailingBytes / divisor, this.#diskShareBytes);
    const usefulBytes = Math.min(trailingBytes, this.#usefulBytes());
    const retainedCount = upTo - storage.firstIndex() + 1;
    if (retainedCount <= trailingEntries * overshootFactor && storage.sizeBytes <= usefulBytes * overshootFactor)
      return;
    const receivedIndex = floor() ?? upTo;
    // Finding an index by size visits each entry before it, so skip that while a follower holds the log back.
    const isHeldBack = receivedIndex <= Math.max(upTo - trailingEntries, storage.firstIndex() - 1);
    const sizeLimitIndex = isHeldBack ? 0 : this.#lastIndexToRemove(usefulBytes);
    const lastUnneededIndex = Math.min(Math.max(upTo - trailingEntries, sizeLimitIndex), receivedIndex);
    const lastExcessIndex =
      storage.sizeBytes > trailingBytes * overshootFactor ? this.#lastIndexToRemove(trailingBytes) : 0;
    // Remove the entries that no follower needs, and those beyond `trailingBytes` even if a follower needs them.
    const index = Math.min(upTo, Math.max(lastUnneededIndex, lastExcessIndex));
    if (index >= storage.firstIndex()) this.#remove(index, this.#options.unused?.());
  }

  /**
   * How much log to keep for a follower whose position is unknown, because this node does not lead.
   * Beyond the size of the state, a snapshot is cheaper. A log on disk costs no memory, so it keeps more.
   */
  #usefulBytes(): number {
    const { storage, stateMachine, isAlone } = this.#options;
    if (storage.isDurable) return Number.POSITIVE_INFINITY;
    return isAlone?.()
      ? singleNodeLogBytes
      : Math.max(minUsefulBytes, stateMachine.sizeBytes ?? Number.POSITIVE_INFINITY);
  }

  /** The last index to remove so that at most `bytes` remain, or 0 if the log is already that small. */
  #lastIndexToRemove(bytes: number): number {
    const { storage } = this.#options;
    return storage.sizeBytes <= bytes ? 0 : storage.firstIndexWithin(bytes) - 1;
  }

  /** Removes the entries up to `upTo`. The storage may reuse the buffers of those in `reusableRange`. */
  #remove(upTo: number, reusableRange?: IndexRange): void {
    const { storage, batchEnd } = this.#options;
    storage.compact(Math.min(upTo, batchEnd?.() ?? upTo), reusableRange);
  }
}

/** Concatenates chunks until they reach `minBytes()`. Each result is valid only until the next iteration. */
function* joinChunks(chunks: Iterable<Uint8Array>, minBytes: () => number): Iterable<Uint8Array> {
  const writer = new ByteWriter();
  for (const chunk of chunks) {
    if (writer.raw(chunk).length < minBytes()) continue;
    yield writer.finish();
    writer.reset();
  }
  yield writer.finish();
}
