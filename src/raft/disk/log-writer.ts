import { ByteWriter, type Clock } from '#base';
import type { Entry, HardState } from '../core/message.ts';
import { RaftError } from '../errors.ts';
import { DeferredSync } from './deferred-sync.ts';
import { entryRecordOverhead, writeEntryIdRecord, writeEntryRecord, writeHardStateRecord } from './log-record.ts';
import type { Segment } from './segment-file.ts';
import type { PayloadLocation, SegmentStore } from './segment-store.ts';

/** Index and term of an entry. */
export interface EntryId {
  readonly index: number;
  readonly term: number;
}

/** Data that must become durable together. */
export interface LogWrite {
  /** Set if the log is emptied and starts again after this entry. */
  readonly reset?: EntryId | undefined;
  readonly entries: readonly Entry[];
  readonly hardState: HardState | undefined;
  /** Whether the write completes as soon as the operating system accepts it. The sync follows within about a second. */
  readonly isDeferred?: boolean;
  /**
   * Whether to write a frame even though there is no data. The frame's header records which earlier frames are durable.
   */
  readonly isSyncMark?: boolean;
}

/** An entry in a frame. Its record starts at `offset` of the payload. */
export interface WrittenEntry {
  readonly entry: Entry;
  readonly offset: number;
  readonly length: number;
}

interface QueuedWrite extends LogWrite {
  /** Upper bound for the size of its records. */
  readonly bytes: number;
  resolve: () => void;
  reject: (error: RaftError) => void;
}

/** A write without data, which only records that the frames before it are durable. */
const syncMark: LogWrite = { entries: [], hardState: undefined, isSyncMark: true };
const ignore = (): void => {};
/** Maximum record sizes: a tag byte, plus up to 8 bytes for each varint. */
const hardStateBytes = 25;
const entryIdBytes = 17;
const initialBufferBytes = 64 * 1024;
/** Larger buffers are released after use. */
const maxReusedBufferBytes = 4 * 1024 * 1024;
/** Maximum size of the other records in a frame: base, hard state, reset, hard state. */
const overheadBytes = 2 * (hardStateBytes + entryIdBytes);

/**
 * Writes frames to the log. Writes that arrive while a frame is being written are combined into the next frame, with a
 * single write and sync. A frame contains complete writes only. If a write does not fit into the current segment, it
 * goes to the next one, which is created with sufficient size.
 *
 * The first failure is final: all waiting and all later writes are rejected with the same error.
 */
export class LogWriter {
  readonly #segments: SegmentStore;
  readonly #onWritten: (entries: readonly WrittenEntry[], segment: Segment, payloadPosition: number) => void;
  readonly #deferredSync: DeferredSync;
  #payload = new ByteWriter(initialBufferBytes);
  /** The last entry that was added to a frame. */
  #lastEntryId: EntryId = { index: 0, term: 0 };
  /** The last hard state that was added to a frame. Each new segment repeats it. */
  #hardState: HardState | undefined;
  /** A hard state that will be stored with the next write. See `writeLazily`. */
  #lazyHardState: HardState | undefined;
  #queue: QueuedWrite[] = [];
  #writeLoop: Promise<void> | undefined;
  #failure: RaftError | undefined;
  #isClosing = false;

  constructor(
    segments: SegmentStore,
    clock: Clock,
    onWritten: (entries: readonly WrittenEntry[], segment: Segment, payloadPosition: number) => void,
  ) {
    this.#segments = segments;
    this.#onWritten = onWritten;
    this.#deferredSync = new DeferredSync({
      clock,
      sync: () => segments.sync(),
      onSynced: () => {
        // Record the sync in a new frame. Otherwise, recovery would mistake corruption in the synced frames for a torn
        // write, and truncate them.
        if (!this.#isClosing) this.write({ ...syncMark, isDeferred: true })?.catch(ignore);
      },
      onFailure: (cause) => this.#fail(cause),
    });
  }

  /** Sets the state that recovery found in the files. */
  setRecoveredState(end: EntryId, hardState: HardState): void {
    this.#lastEntryId = end;
    this.#hardState = hardState;
  }

  /** The error that made the log unusable, or undefined. */
  get failure(): RaftError | undefined {
    return this.#failure;
  }

  /** Whether all completed writes are durable. */
  get isSynced(): boolean {
    return this.#deferredSync.isSynced;
  }

  /** Lowest index of an entry that has not been written yet, or Infinity. */
  get firstUnwrittenIndex(): number {
    let first = Number.POSITIVE_INFINITY;
    for (const { entries } of this.#queue) if (entries.length > 0) first = Math.min(first, entries[0]!.index);
    return first;
  }

  /**
   * Resolves when this write and all earlier ones are complete. Returns undefined if they are complete already, which
   * saves its caller a turn of the event loop. An empty write causes no sync.
   */
  write(write: LogWrite): Promise<void> | undefined {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    let { hardState } = write;
    if (!isEmpty(write)) {
      hardState ??= this.#lazyHardState;
      this.#lazyHardState = undefined;
    } else if (this.#queue.length === 0) {
      return undefined;
    }
    const { reset, entries, isDeferred = false, isSyncMark = false } = write;
    const bytes = recordBytes(write);
    const queuedWrite: QueuedWrite = {
      reset,
      entries,
      hardState,
      isDeferred,
      isSyncMark,
      bytes,
      resolve: ignore,
      reject: ignore,
    };
    this.#queue.push(queuedWrite);
    if (this.#writeLoop === undefined) {
      // Delay a write that needs a sync, so that other writes in this event loop turn can share the sync.
      const firstStep = this.#mayDefer() ? this.#writeFrame(/* isDeferred */ true) : Promise.resolve();
      if (firstStep === undefined) return undefined;
      this.#writeLoop = this.#run(firstStep);
    }
    // The promise is created only now, so that a write that completes synchronously does not allocate one.
    return new Promise((resolve, reject) => {
      queuedWrite.resolve = resolve;
      queuedWrite.reject = reject;
    });
  }

  /**
   * Records a hard state in which only the commit index changed. It needs no sync of its own, because a lost commit
   * index can be relearned. If the new index commits a membership change, the caller must use `write` instead. Resolves
   * when all earlier writes are complete.
   *
   * The hard state is stored with the next write, so that no entry reaches the disk ahead of an earlier commit index.
   * Otherwise, a node could restart without knowing that earlier membership changes were committed, and use a badly
   * outdated membership.
   */
  writeLazily(hardState: HardState, isDeferred: boolean): Promise<void> | undefined {
    this.#lazyHardState = hardState;
    return this.write({ entries: [], hardState: undefined, isDeferred });
  }

  /** Resolves when all earlier writes are durable, including deferred writes. */
  async sync(): Promise<void> {
    await this.write(syncMark);
  }

  /** Writes everything that is waiting and rejects later writes. If the disk is full, the waiting writes fail. */
  async close(): Promise<void> {
    this.#segments.stopWaiting();
    this.#isClosing = true;
    await this.#writeLoop;
    if (this.#lazyHardState !== undefined || this.#segments.unsyncedFrames > 0)
      await this.sync().catch(() => undefined);
    // That sync may have started the loop again.
    await this.#writeLoop;
    this.#failure ??= new RaftError('stopped', 'the log is closed');
    await this.#deferredSync.stop();
  }

  /** Waits for `firstStep`, then writes frames until the queue is empty. */
  async #run(firstStep: Promise<void>): Promise<void> {
    try {
      await firstStep;
      for (let first = this.#queue[0]; first !== undefined; first = this.#queue[0]) {
        if (isEmpty(first)) this.#queue.shift()!.resolve();
        else if (this.#mayDefer()) await this.#writeFrame(/* isDeferred */ true);
        else {
          // Both a synced frame and a new segment tell recovery that all frames before them are durable.
          if (this.#segments.unsyncedFrames > 0) await this.#deferredSync.syncNow();
          // Switch to the next segment if the write does not fit. A segment without a frame first gets one, even if no
          // write fits into it, because compaction would stop at an empty segment.
          if (this.#segments.current?.hasFrame && this.#segments.availableBytes < this.#neededBytes)
            await this.#segments.roll(this.#neededBytes);
          await this.#writeFrame(/* isDeferred */ false);
        }
      }
    } catch (cause) {
      this.#fail(cause);
    } finally {
      this.#writeLoop = undefined;
    }
  }

  #fail(cause: unknown): void {
    const reason = cause instanceof Error ? cause.message : String(cause);
    const path = this.#segments.current?.path ?? 'the log';
    this.#failure ??= new RaftError('io', `cannot write ${path}: ${reason}; the log accepts no further writes`, {
      cause,
    });
    for (const queuedWrite of this.#queue) queuedWrite.reject(this.#failure);
    this.#queue = [];
  }

  /** The space needed for a frame that contains the first queued write. */
  get #neededBytes(): number {
    return overheadBytes + this.#queue[0]!.bytes;
  }

  /** Writes the next frame. Returns undefined if the write completed synchronously. */
  #writeFrame(isDeferred: boolean): Promise<void> | undefined {
    const { written, writeCount } = this.#fillPayload(this.#segments.availableBytes);
    let maxIndex = 0;
    for (const { entry } of written) maxIndex = Math.max(maxIndex, entry.index);
    const complete = ({ segment, position }: PayloadLocation): undefined => {
      // Do not schedule a sync for a sync mark. Each sync writes another mark, so the disk would never become idle.
      if (isDeferred && written.length > 0) this.#deferredSync.schedule();
      for (const queuedWrite of this.#queue.splice(0, writeCount)) queuedWrite.resolve();
      this.#onWritten(written, segment, position);
      if (this.#payload.length > maxReusedBufferBytes) this.#payload = new ByteWriter(initialBufferBytes);
    };
    const location = this.#segments.write(this.#payload.finish(), maxIndex, isDeferred);
    return location instanceof Promise ? location.then(complete) : complete(location);
  }

  /** Whether the next frame may be written without a sync. */
  #mayDefer(): boolean {
    // The first frame of a segment must be durable, because it allows the removal of the segments before it.
    if (!this.#segments.current?.hasFrame || this.#segments.availableBytes < this.#neededBytes) return false;
    return this.#queue.every((write) => write.isDeferred) && !this.#deferredSync.isOverdue;
  }

  /**
   * Adds writes from the queue to the payload, up to `availableBytes` bytes. Returns the written entries and the number
   * of queued writes that the frame completes.
   */
  #fillPayload(availableBytes: number): { readonly written: readonly WrittenEntry[]; readonly writeCount: number } {
    const payload = this.#payload;
    payload.reset();
    if (this.#segments.current?.hasFrame === false) {
      // Each segment must be readable without the earlier ones.
      writeEntryIdRecord(payload, 'base', this.#lastEntryId.index, this.#lastEntryId.term);
      if (this.#hardState !== undefined) writeHardStateRecord(payload, this.#hardState);
    }
    const written: WrittenEntry[] = [];
    let writeCount = 0;
    let hardState: HardState | undefined;
    for (const queuedWrite of this.#queue) {
      if (payload.length + queuedWrite.bytes + hardStateBytes > availableBytes) break;
      if (queuedWrite.reset !== undefined) this.#writeReset(queuedWrite.reset);
      this.#writeEntries(queuedWrite.entries, written);
      if (queuedWrite.hardState !== undefined) hardState = queuedWrite.hardState;
      writeCount++;
    }
    if (hardState !== undefined) {
      writeHardStateRecord(payload, hardState);
      this.#hardState = hardState;
    }
    return { written, writeCount };
  }

  #writeReset(entryId: EntryId): void {
    writeEntryIdRecord(this.#payload, 'reset', entryId.index, entryId.term);
    this.#lastEntryId = { index: entryId.index, term: entryId.term };
  }

  #writeEntries(entries: readonly Entry[], written: WrittenEntry[]): void {
    for (const entry of entries) {
      const offset = this.#payload.length;
      writeEntryRecord(this.#payload, entry);
      written.push({ entry, offset, length: this.#payload.length - offset });
      this.#lastEntryId = { index: entry.index, term: entry.term };
    }
  }
}

function isEmpty({ reset, entries, hardState, isSyncMark }: LogWrite): boolean {
  return reset === undefined && entries.length === 0 && hardState === undefined && !isSyncMark;
}

function recordBytes({ reset, entries }: LogWrite): number {
  let bytes = reset === undefined ? 0 : entryIdBytes;
  for (const entry of entries) bytes += entryRecordOverhead + entry.data.length;
  return bytes;
}
