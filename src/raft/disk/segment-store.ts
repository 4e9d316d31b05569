import { assert } from '#base';
import { RaftError } from '../errors.ts';
import { NewestSegment } from './newest-segment.ts';
import {
  encodeCommitFrame,
  encodeSegmentHeader,
  frameBytes,
  frameOverheadBytes,
  segmentHeaderBytes,
} from './segment.ts';
import {
  parseSegmentName,
  preallocate,
  recoverSegment,
  type Segment,
  type SegmentOptions,
  segmentName,
} from './segment-file.ts';
import { isSnapshotName } from './snapshot-directory.ts';
import { SpaceWait } from './space-wait.ts';

/** Where the payload of a frame begins. */
export interface PayloadLocation {
  readonly segment: Segment;
  readonly position: number;
}

/** A preallocated file for the next segment, with a header and zeros. */
type Spare = Pick<Segment, 'path' | 'file' | 'size' | 'salt'>;

const removalFailedMessage = 'failed to remove a log segment';

/**
 * The files of the log, oldest first. Entries are written to the last one. The next file is created and filled with
 * zeros in advance. A full disk is therefore detected while there is still space for current writes. `isFull` is then
 * true until there is space, and only a write that needs the next file waits.
 */
export class SegmentStore {
  readonly #options: SegmentOptions;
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
  readonly #spaceWait: SpaceWait;
  #removingBytes = 0;
  #lastRemoval: Promise<void> = Promise.resolve();

  constructor(options: SegmentOptions) {
    this.#options = options;
    this.#spaceWait = new SpaceWait(options);
    this.#newestMarker = new NewestSegment(options.fileSystem, options.directory);
  }

  /** Whether a write, usually of the next segment, is waiting for disk space or for a file descriptor. */
  get isFull(): boolean {
    return this.#spaceWait.isBlocked;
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
    const onOpen = (segment: Segment): void => void this.#segments.push(segment);
    for (const sequence of sequences) {
      const end = await recoverSegment(
        this.#options,
        sequence,
        sequence === sequences.at(-1),
        reuseBuffer,
        onOpen,
        onFrame,
      );
      this.#position = end.position;
      this.#frameNumber = end.frameNumber;
    }
    const [oldest] = this.#segments;
    // Compaction removes a segment only after the next one has a frame. If the oldest segment has no frame, the segment
    // before it must therefore have been lost.
    if (oldest && oldest.sequence > 1 && !oldest.hasFrame) throw this.#missingSegmentError(oldest.sequence - 1);
    if (this.current === undefined) await this.roll(/* payloadBytes */ 0);
    else await this.#newestMarker.advance(this.current.sequence);
    this.#spaceWait.enable();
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
    if (!isDeferred) return this.#spaceWait.retry(() => segment.file.writeDurably(frame, position)).then(complete);
    if (segment.file.tryWrite(frame, position)) return complete();
    return this.#spaceWait.retry(() => segment.file.writeUnsynced(frame, position)).then(complete);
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
    if (this.#spaceWait.isEnabled) this.#prepareSpare();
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
    this.#spaceWait.disable();
  }

  /** Closes all files and removes the spare. Call only after `stopWaiting`, with no write in progress. */
  async close(): Promise<void> {
    const spare = await this.#spare?.catch(() => undefined);
    await spare?.file.close();
    if (spare !== undefined) await this.#options.fileSystem.remove(spare.path).catch(() => undefined);
    await this.#lastRemoval;
    for (const { file } of this.#segments) await file.close();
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
    return { path, size, salt, file: await this.#spaceWait.retry(() => preallocate(fileSystem, path, header, size)) };
  }
}
