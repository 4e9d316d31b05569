/** How the volume of the data directory is divided among two snapshots and the log (ADR 174). */

import { readdir, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { hostLimits } from '@dcache/base';
import { defaultSegmentBytes } from '@dcache/raft';

const mib = 1_048_576;

export interface Volume {
  readonly totalBytes: number;
  /** The free space, and that of a snapshot which is being written. */
  readonly freeBytes: number;
  /** The free space, and that of all files of the log. */
  readonly usableBytes: number;
}

/** Undefined if the file system does not tell. With more than `ampleBytes` free, the files are not counted. */
export async function measureVolume(dataDir: string, ampleBytes: number): Promise<Volume | undefined> {
  const stats = await statfs(dataDir).catch(() => undefined);
  if (!stats?.blocks) return undefined;
  let freeBytes = stats.bavail * stats.bsize;
  let usableBytes = freeBytes;
  const directory = join(dataDir, 'raft');
  const names = freeBytes > ampleBytes ? [] : await readdir(directory).catch(() => []);
  const count = async (name: string): Promise<void> => {
    const { size } = await stat(join(directory, name));
    usableBytes += size;
    if (/^snapshot-.*\.tmp$/.test(name)) freeBytes += size;
  };
  // The log can remove a file meanwhile.
  await Promise.allSettled(names.map(count));
  return { totalBytes: stats.blocks * stats.bsize, freeBytes, usableBytes };
}

/** With this much space, log files have their full size. */
export const largeVolumeBytes: number = 64 * defaultSegmentBytes;

/** The size of a log file. Recovery reads a whole file, so it also follows the memory. */
export function segmentBytesFor(usableBytes: number = largeVolumeBytes): number {
  return mib * Math.max(1, Math.floor(Math.min(usableBytes / 64, hostLimits().buffers.segmentBytes) / mib));
}

/** The largest state for which the old snapshot, the new one and the log fit. */
export function maxDataBytes(usableBytes: number, segmentBytes: number): number {
  const logBytes = Math.min(10 * segmentBytes, Math.max(3 * segmentBytes, usableBytes / 4));
  return Math.max(0, Math.floor((usableBytes - logBytes) / 2));
}

/** The space for entries. The oldest file, the current one and the spare one can be nearly without live entries. */
export function maxLogBytes(usableBytes: number, segmentBytes: number, dataBytes: number): number {
  return Math.max(3 * segmentBytes, usableBytes - 2 * dataBytes - 3 * segmentBytes);
}
