/* Measures the disk space available to a data directory. `capacity/volume-plan.ts` allocates that space. */

import { statfs } from 'node:fs/promises';
import { hostLimits } from '#base';
import type { DiskStorage } from '#raft';

const mib = 1_048_576;
/** A block size up to this value is used as reported. `readBlockBytes` verifies larger sizes. */
const usualBlockBytes = 4_096;

export interface VolumeSpace {
  /** The space for the next snapshot: what is free, and what the storage can reclaim. */
  readonly freeBytes: number;
  /** The space that this node can use: the volume's size minus unrelated files. */
  readonly usableBytes: number;
}

/** Resolves to a file system's free bytes, or to undefined if it does not report them. */
type ReadAvailable = () => Promise<number | undefined>;
type Storage = Pick<DiskStorage, 'fileBytes' | 'reclaimableBytes'>;

/** Tracks the space available to the log on its disk volume. */
export class Volume {
  /** The size of a new log file. */
  readonly segmentBytes: number;
  /** The result of the last `measure`. */
  space: VolumeSpace | undefined;
  readonly #storage: Storage;
  readonly #readAvailable: ReadAvailable;
  /** The previous measurement on its own, before it was combined into `space`. */
  #previous: VolumeSpace | undefined;

  constructor(storage: Storage, segmentBytes: number, readAvailable: ReadAvailable) {
    this.#storage = storage;
    this.segmentBytes = segmentBytes;
    this.#readAvailable = readAvailable;
  }

  /**
   * Updates `space` with the larger of the last two measurements. A single low reading is unreliable, because files
   * change during a measurement and some file systems free space late.
   */
  async measure(): Promise<void> {
    const { fileBytes, reclaimableBytes } = this.#storage;
    const availableBytes = await this.#readAvailable();
    if (availableBytes === undefined) return;
    // The storage may have changed during the wait, so use the larger of its sizes before and after.
    const freeBytes = availableBytes + Math.max(reclaimableBytes, this.#storage.reclaimableBytes);
    const usableBytes = availableBytes + Math.max(fileBytes, this.#storage.fileBytes);
    this.space = {
      freeBytes: Math.max(freeBytes, this.#previous?.freeBytes ?? 0),
      usableBytes: Math.max(usableBytes, this.#previous?.usableBytes ?? 0),
    };
    this.#previous = { freeBytes, usableBytes };
  }
}

/** Chooses the log file size: 1/64 of the space free at startup, in whole MiB, from 1 MiB up to the host's limit. */
export function segmentBytesFor(availableBytes: number = Number.POSITIVE_INFINITY): number {
  return mib * Math.max(1, Math.floor(Math.min(availableBytes / 64, hostLimits().buffers.segmentBytes) / mib));
}

/** Returns a function that reads the free space of the directory's file system. */
export function createFreeSpaceReader(directory: string): ReadAvailable {
  let blockBytes: number | undefined;
  return async () => {
    const stats = await statfs(directory).catch(() => undefined);
    if (!stats?.blocks) return undefined;
    blockBytes ??= await readBlockBytes(directory, stats);
    return stats.bavail * blockBytes;
  };
}

/**
 * Returns the size of a block. Linux counts blocks in units of `frsize`, which the first releases of Node.js 26 do not report.
 * `bsize` is the same on local file systems, but 256 times larger on virtiofs.
 */
export async function readBlockBytes(
  directory: string,
  { bsize, frsize }: { readonly bsize: number; readonly frsize?: number },
): Promise<number> {
  if (frsize) return frsize;
  if (bsize <= usualBlockBytes || process.platform !== 'linux') return bsize;
  // The `stat` command reports `frsize` as `%S`.
  const { execFile } = process.getBuiltinModule('node:child_process');
  const output = new Promise<string>((resolve) => {
    execFile('stat', ['-f', '-c', '%S', '--', directory], { timeout: 2_000 }, (_, text) => resolve(text));
  });
  return Number(await output.catch(() => '')) || bsize;
}
