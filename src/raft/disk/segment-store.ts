import { assert, type Clock, type Logger, type Random } from '#base';
import { RaftError } from '../errors.ts';
import { syncFile } from './durable-file.ts';
import { isFileLimitError } from './file-reserve.ts';
import type { DiskFile, FileSystem } from './file-system.ts';
import { NewestSegment } from './newest-segment.ts';
import {
  decodeSegmentHeader,
  encodeCommitFrame,
  encodeSegmentHeader,
  frameBytes,
  frameOverheadBytes,
  scanFrames,
  segmentHeaderBytes,
} from './segment.ts';
import { isSnapshotName } from './snapshot-directory.ts';

/** A log file on disk. */
export interface Segment {
  readonly sequence: number;
  readonly path: string;
  readonly file: DiskFile;
  readonly size: number;
  /** A random seed for the checksums of its frame headers. */
  readonly salt: number;
  /** The highest index that was written to it. */
  maxIndex: number;
  /** Whether it contains durable data, so that earlier segments can be removed. */
  hasFrame: boolean;
}

/** Where the payload of a frame begins. */
export interface PayloadLocation {
  readonly segment: Segment;
  readonly position: number;
}

export interface SegmentStoreOptions {
  readonly fileSystem: FileSystem;
  readonly directory: string;
  readonly segmentBytes: number;
  readonly random: Random;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** A preallocated file for the next segment, with a header and zeros. */
interface Spare {
  readonly path: string;
  readonly file: DiskFile;
  readonly size: number;
  readonly salt: number;
}

/** Interval between write retries while the disk is full, in milliseconds. */
const retryMs = 500;
const removalFailedMessage = 'failed to remove a log segment';
const zeros = new Uint8Array(1024 * 1024);

/**
 * The files of the log, oldest first. Entries are written to the last one. The next file is created and filled with
 * zeros in advance. A full disk is therefore detected while there is still space for current writes. `isFull` is then
 * true until there is space, and only a write that needs the next file waits.
 */
export class SegmentStore {
  readonly #options: SegmentStoreOptions;
  readonly #segments: Segment[] = [];
  /** Records the newest sequence number on disk, so that recovery notices if that segment is lost. */
  readonly #newestMarker: NewestSegment;
  /** Sequence numbers of the segments that precede a gap in the numbering. See `removeLeftovers`. */
  #leftovers: readonly number[] = [];
  /** The offset and number of the current segment's next frame. */
  #position = 0;
  #frameNumber = 1;
  #unsyncedFrames = 0;
  #spare: Promise<Spare> | undefined;
  #spareCount = 0;
  /** Whether a write may wait for disk space. False while the log is opening or closing. */
  #mayWaitForSpace = false;
  /** Callbacks that wake the writes waiting for disk space. */
  readonly #spaceWaiters: Set<() => void> = new Set();
  /** Number of writes that failed on a full disk and have not succeeded yet. */
  #blockedWrites = 0;
  #removingBytes = 0;
  #lastRemoval: Promise<void> = Promise.resolve();

  constructor(options: SegmentStoreOptions) {
    this.#options = options;
    this.#newestMarker = new NewestSegment(options.fileSystem, options.directory);
  }

  /** Whether a write, usually of the next segment, is waiting for disk space or for a file descriptor. */
  get isFull(): boolean {
    return this.#blockedWrites > 0;
  }

  /** The total size of all files, including the spare and any files that are being removed. */
  get fileBytes(): number {
    const spareBytes = this.#spare && !this.isFull ? this.#options.segmentBytes : 0;
    return this.#segments.reduce((sum, { size }) => sum + size, spareBytes + this.#removingBytes);
  }

  /** The current segment, or undefined before the first. */
  get current(): Segment | undefined {
    return this.#segments.at(-1);
  }

  /** The maximum size of a payload that fits into the current segment. */
  get availableBytes(): number {
    const current = this.current;
    return current === undefined ? 0 : current.size - this.#position - frameOverheadBytes;
  }

  /** The number of frames at the end of the current segment that are not known to be durable. */
  get unsyncedFrames(): number {
    return this.#unsyncedFrames;
  }

  get(sequence: number): Segment {
    const segment = this.#segments[sequence - this.#segments[0]!.sequence];
    assert(segment !== undefined, `segment ${sequence} is missing`);
    return segment;
  }

  /**
   * Reads all segments, calls `onFrame` for each frame, and makes the data durable. A torn end is erased. Any
   * other damage rejects with the `RaftError` `corrupt`. Creates the first segment of a new log. Segments
   * before a gap are not read: see `removeLeftovers`. A payload is valid only during its call.
   */
  async recover(onFrame: (segment: Segment, payload: Uint8Array, position: number) => void): Promise<void> {
    const { fileSystem, directory } = this.#options;
    const names = await fileSystem.list(directory);
    for (const name of names) if (name.startsWith('spare-')) await fileSystem.remove(`${directory}/${name}`);
    const sequences = names.flatMap((name) => parseSegmentName(name) ?? []).sort((a, b) => a - b);
    this.#newestMarker.recover(names);
    if ((sequences.at(-1) ?? 0) < this.#newestMarker.sequence)
      throw this.#missingSegmentError(this.#newestMarker.sequence);
    if (sequences.length === 0 && names.some(isSnapshotName)) throw this.#missingSegmentError(undefined);
    // Find the start of the last consecutive run of numbers. Without a gap, that is the first segment.
    const afterGap = sequences.findLastIndex((sequence, at) => sequences[at - 1] !== sequence - 1);
    this.#leftovers = sequences.splice(0, afterGap);
    let buffer = new Uint8Array(0);
    const reuseBuffer = (size: number): Uint8Array => {
      if (buffer.length < size) buffer = new Uint8Array(size);
      return buffer.subarray(0, size);
    };
    for (const sequence of sequences)
      await this.#recoverSegment(sequence, sequence === sequences.at(-1), reuseBuffer, onFrame);
    const [oldest] = this.#segments;
    // Compaction removes a segment only after the next one has a frame. If the oldest segment has no frame, the segment
    // before it must therefore have been lost.
    if (oldest && oldest.sequence > 1 && !oldest.hasFrame) throw this.#missingSegmentError(oldest.sequence - 1);
    if (this.current === undefined) await this.roll(/* payloadBytes */ 0);
    else await this.#newestMarker.advance(this.current.sequence);
    this.#mayWaitForSpace = true;
    this.#prepareSpare();
  }

  /**
   * Removes the segments before a gap, which remain if their removal failed or was undone by a power failure. Pass
   * `areObsolete` if the snapshot covers everything before the recovered log. Otherwise, the gap means that entries
   * were lost, and this rejects with `corrupt`.
   */
  async removeLeftovers(areObsolete: boolean): Promise<void> {
    const { fileSystem, directory, logger } = this.#options;
    if (this.#leftovers.length > 0 && !areObsolete) throw this.#missingSegmentError(this.#segments[0]!.sequence - 1);
    for (const sequence of this.#leftovers) {
      const path = `${directory}/${segmentName(sequence)}`;
      await fileSystem.remove(path).catch((err: unknown) => logger.warn({ path, err }, removalFailedMessage));
    }
  }

  #missingSegmentError(sequence: number | undefined): RaftError {
    const name = sequence === undefined ? 'every log file' : segmentName(sequence);
    return new RaftError('corrupt', `${this.#options.directory}: ${name} is missing`);
  }

  /**
   * Writes a frame to the current segment. A normal write completes once it is durable. A deferred write completes once
   * the operating system accepts it, often synchronously. After a deferred write, call `sync` before writing a synced
   * frame or switching segments. `maxIndex` is the highest entry index in the payload, or 0 if it has no entries.
   */
  write(payload: Uint8Array, maxIndex: number, isDeferred: boolean): PayloadLocation | Promise<PayloadLocation> {
    const segment = this.current;
    assert(
      segment !== undefined && payload.length <= this.availableBytes,
      'the current segment has no room for this frame',
    );
    assert(isDeferred || this.#unsyncedFrames === 0, 'a synced frame must not follow frames that are not yet durable');
    const position = this.#position;
    // A deferred frame records how many frames are not yet durable, including itself.
    const unsynced = isDeferred ? this.#unsyncedFrames + 1 : 0;
    const frame = encodeCommitFrame(payload, this.#frameNumber, segment.salt, position, unsynced);
    const complete = (): PayloadLocation => this.#advance(segment, frame.length, maxIndex, isDeferred);
    if (!isDeferred) return this.#retryUntilSpace(() => segment.file.writeDurably(frame, position)).then(complete);
    if (segment.file.tryWrite(frame, position)) return complete();
    return this.#retryUntilSpace(() => segment.file.writeUnsynced(frame, position)).then(complete);
  }

  /** Records that a frame of `bytes` bytes was written, and returns the location of its payload. */
  #advance(segment: Segment, bytes: number, maxIndex: number, isDeferred: boolean): PayloadLocation {
    const position = this.#position;
    this.#position += bytes;
    this.#frameNumber++;
    if (isDeferred) this.#unsyncedFrames++;
    segment.maxIndex = Math.max(segment.maxIndex, maxIndex);
    segment.hasFrame = true;
    // The payload follows the frame's header, which is all of the overhead except for the one-byte trailer.
    return { segment, position: position + frameOverheadBytes - 1 };
  }

  /** Makes all completely written frames durable. More deferred frames can be written during the sync. */
  async sync(): Promise<void> {
    const frameCount = this.#unsyncedFrames;
    if (frameCount === 0) return;
    await this.current!.file.sync();
    this.#unsyncedFrames -= frameCount;
  }

  /** Switches to the next segment, which has space for at least `payloadBytes`. Can wait for disk space. */
  async roll(payloadBytes: number): Promise<void> {
    const { fileSystem, directory, segmentBytes } = this.#options;
    assert(this.#unsyncedFrames === 0, 'only the last segment may have a torn end');
    const neededBytes = segmentHeaderBytes + frameBytes(payloadBytes);
    let spare = await (this.#spare ?? this.#makeSpare(Math.max(segmentBytes, neededBytes)));
    this.#spare = undefined;
    if (spare.size < neededBytes) {
      await spare.file.close();
      await fileSystem.remove(spare.path);
      spare = await this.#makeSpare(neededBytes);
    }
    const sequence = this.#nextSequence;
    const path = `${directory}/${segmentName(sequence)}`;
    await fileSystem.rename(spare.path, path);
    await fileSystem.syncDirectory(directory);
    const { file, size, salt } = spare;
    this.#segments.push({ sequence, path, file, size, salt, maxIndex: 0, hasFrame: false });
    this.#position = segmentHeaderBytes;
    this.#frameNumber = 1;
    await this.#newestMarker.advance(sequence);
    if (this.#mayWaitForSpace) this.#prepareSpare();
  }

  /**
   * Removes the oldest segments, if they contain no entries above `index`. A segment is kept until the next segment has
   * a frame. The files are deleted in the background.
   */
  removeUpTo(index: number): void {
    const { fileSystem, logger } = this.#options;
    while (this.#segments.length > 1 && this.#segments[1]!.hasFrame && this.#segments[0]!.maxIndex <= index) {
      const { file, path, size } = this.#segments.shift()!;
      this.#removingBytes += size;
      this.#lastRemoval = this.#lastRemoval
        .then(async () => {
          await file.close();
          await fileSystem.remove(path);
        })
        // A leftover file only wastes space, and is removed after the next restart.
        .catch((error: unknown) => logger.warn({ path, err: error }, removalFailedMessage))
        .finally(() => {
          this.#removingBytes -= size;
        });
    }
  }

  /** Whether there is no earlier segment. */
  isOldest(segment: Segment): boolean {
    return this.#segments[0] === segment;
  }

  /** Makes writes fail on a full disk instead of waiting for space. */
  stopWaiting(): void {
    this.#mayWaitForSpace = false;
    for (const wake of this.#spaceWaiters) wake();
  }

  /** Closes all files and removes the spare. Call only after `stopWaiting`, with no write in progress. */
  async close(): Promise<void> {
    const spare = await this.#spare?.catch(() => undefined);
    await spare?.file.close();
    if (spare !== undefined) await this.#options.fileSystem.remove(spare.path).catch(() => undefined);
    await this.#lastRemoval;
    for (const { file } of this.#segments) await file.close();
  }

  /** Validates and replays one segment, then syncs it. Only the last segment may have a torn end, which is erased. */
  async #recoverSegment(
    sequence: number,
    isLast: boolean,
    reuseBuffer: (size: number) => Uint8Array,
    onFrame: (segment: Segment, payload: Uint8Array, position: number) => void,
  ): Promise<void> {
    const { fileSystem, directory } = this.#options;
    const path = `${directory}/${segmentName(sequence)}`;
    const file = await fileSystem.open(path, 'write');
    try {
      const size = await file.size();
      const bytes = reuseBuffer(size);
      await file.read(bytes, 0);
      const header = decodeSegmentHeader(bytes, path);
      if (header.sequence !== sequence)
        throw new RaftError('corrupt', `${path} at offset 16: the header says segment ${header.sequence}`);
      const segment = { sequence, path, file, size, salt: header.salt, maxIndex: 0, hasFrame: false };
      this.#segments.push(segment);
      const end = scanFrames(bytes, header.salt, isLast, path, (payload, position) =>
        onFrame(segment, payload, position),
      );
      // Frames are numbered from 1, and `end.number` is the next number.
      segment.hasFrame = end.number > 1;
      this.#position = end.position;
      this.#frameNumber = end.number;
      if (end.tornBytes > 0) {
        this.#options.logger.warn(
          { path, offset: end.position, bytes: end.tornBytes },
          'truncated a torn frame at the end of the log',
        );
        bytes.fill(0, end.position, end.position + end.tornBytes);
      }
      // Rewrite the data before syncing. After a failed sync, the page cache can hold pages that are marked clean but
      // never reached the disk, and a second sync alone would skip them.
      if (isLast) await file.write(bytes.subarray(0, end.position + end.tornBytes), 0);
      await syncFile(file, path);
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  get #nextSequence(): number {
    return (this.current?.sequence ?? 0) + 1;
  }

  #prepareSpare(): void {
    this.#spare = this.#makeSpare(this.#options.segmentBytes);
    // The caller that needs the file handles a failure.
    this.#spare.catch(() => undefined);
  }

  async #makeSpare(size: number): Promise<Spare> {
    const { fileSystem, directory, random } = this.#options;
    const path = `${directory}/spare-${++this.#spareCount}.tmp`;
    const salt = random.below(2 ** 32);
    const header = encodeSegmentHeader({ sequence: this.#nextSequence, salt, size });
    return this.#retryUntilSpace(async () => {
      const file = await fileSystem.open(path, 'create');
      try {
        for (let at = 0; at < size; at += zeros.length) await file.write(zeros.subarray(0, size - at), at);
        await file.write(header, 0);
        await file.sync();
        return { path, file, size, salt };
      } catch (error) {
        await file.close();
        await fileSystem.remove(path);
        throw error;
      }
    });
  }

  /**
   * Repeats `write` while it fails because the disk is full or the process has too many open files. Throws instead
   * while the log is opening or closing (see `#mayWaitForSpace`).
   */
  async #retryUntilSpace<T>(write: () => Promise<T>): Promise<T> {
    const { logger, directory } = this.#options;
    let isBlocked = false;
    try {
      for (;;) {
        try {
          const result = await write();
          // Log the recovery only once, when the last blocked write succeeds.
          if (isBlocked && this.#blockedWrites === 1) logger.info({ directory }, 'the log is writable again');
          return result;
        } catch (error) {
          const { code } = error as { code?: string };
          const isOutOfDescriptors = isFileLimitError(error);
          const isRetryable = code === 'ENOSPC' || code === 'EDQUOT' || isOutOfDescriptors;
          if (!isRetryable || !this.#mayWaitForSpace) throw error;
          if (this.#blockedWrites === 0)
            logger.error(
              { directory },
              isOutOfDescriptors ? 'cannot open a log file: too many open files' : 'the disk is full',
            );
          if (!isBlocked) this.#blockedWrites++;
          isBlocked = true;
          await this.#waitForRetry();
        }
      }
    } finally {
      if (isBlocked) this.#blockedWrites--;
    }
  }

  async #waitForRetry(): Promise<void> {
    await new Promise<void>((resolve) => {
      const wake = (): void => {
        cancel();
        this.#spaceWaiters.delete(wake);
        resolve();
      };
      const cancel = this.#options.clock.after(retryMs, wake);
      this.#spaceWaiters.add(wake);
    });
  }
}

/** Returns a segment's file name, zero-padded so that names sort by sequence number. */
export function segmentName(sequence: number): string {
  return `log-${String(sequence).padStart(16, '0')}.wal`;
}

function parseSegmentName(name: string): number | undefined {
  const match = /^log-(\d{16})\.wal$/.exec(name);
  return match === null ? undefined : Number(match[1]);
}
