/** Creates and recovers single files of the log. `segment.ts` has their format. */
import type { Clock, Logger, Random } from '#base';
import { RaftError } from '../errors.ts';
import { syncFile } from './durable-file.ts';
import type { DiskFile, FileSystem } from './file-system.ts';
import { decodeSegmentHeader, scanFrames } from './segment.ts';

const zeros = new Uint8Array(1024 * 1024);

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

export interface SegmentOptions {
  readonly fileSystem: FileSystem;
  readonly directory: string;
  readonly segmentBytes: number;
  readonly random: Random;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Creates a durable file of `size` bytes, with `header` followed by zeros. Removes it again on failure. */
export async function preallocate(
  fileSystem: FileSystem,
  path: string,
  header: Uint8Array,
  size: number,
): Promise<DiskFile> {
  const file = await fileSystem.open(path, 'create');
  try {
    for (let at = 0; at < size; at += zeros.length) await file.write(zeros.subarray(0, size - at), at);
    await file.write(header, 0);
    await file.sync();
    return file;
  } catch (error) {
    await file.close();
    await fileSystem.remove(path);
    throw error;
  }
}

/**
 * Validates and replays one segment, then syncs it. Only the last segment may have a torn end, which is erased. Returns
 * the offset and number of its next frame.
 */
export async function recoverSegment(
  { fileSystem, directory, logger }: SegmentOptions,
  sequence: number,
  isLast: boolean,
  reuseBuffer: (size: number) => Uint8Array,
  onOpen: (segment: Segment) => void,
  onFrame: (segment: Segment, payload: Uint8Array, position: number) => void,
): Promise<{ position: number; frameNumber: number }> {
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
    onOpen(segment);
    const end = scanFrames(bytes, header.salt, isLast, path, (payload, position) =>
      onFrame(segment, payload, position),
    );
    // Frames are numbered from 1, and `end.number` is the next number.
    segment.hasFrame = end.number > 1;
    if (end.tornBytes > 0) {
      logger.warn({ path, offset: end.position, bytes: end.tornBytes }, 'truncated a torn frame at the end of the log');
      bytes.fill(0, end.position, end.position + end.tornBytes);
    }
    // Rewrite the data before syncing. After a failed sync, the page cache can hold pages that are marked clean but
    // never reached the disk, and a second sync alone would skip them.
    if (isLast) await file.write(bytes.subarray(0, end.position + end.tornBytes), 0);
    await syncFile(file, path);
    return { position: end.position, frameNumber: end.number };
  } catch (error) {
    await file.close();
    throw error;
  }
}

/** Returns a segment's file name, zero-padded so that names sort by sequence number. */
export function segmentName(sequence: number): string {
  return `log-${String(sequence).padStart(16, '0')}.wal`;
}

export function parseSegmentName(name: string): number | undefined {
  const match = /^log-(\d{16})\.wal$/.exec(name);
  return match === null ? undefined : Number(match[1]);
}
