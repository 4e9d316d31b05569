import { randomInt } from 'node:crypto';
import { constants, type FileHandle, open, rename, rm } from 'node:fs/promises';
import { resolve } from 'node:path';
import { crc32 } from 'node:zlib';
import { syncFile } from '#base/sync-file';
import { CacheError } from '../errors.ts';

/*
 * The format of a saved file:
 *
 *   0  7 bytes  "bcache\0"
 *   7  u8       version: 1
 *   8  chunks   { length:u32 | CRC-32:u32 | bytes }*
 *      trailer  0:u32 | number of chunks:u32
 */

const magic = Buffer.from('bcache\0\x01', 'latin1');
const versionOffset = 7;
const headerBytes = 8;
const maxChunkBytes = 2 ** 28;

/** Overlapping writes to one file, numbered in the order they started. */
interface Writes {
  startedCount: number;
  endedCount: number;
  /** Resolves once all queued renames have finished, with the number of the write that the file now contains. */
  newest: Promise<number>;
}

/** In-progress writes, by absolute path. */
const writesByPath = new Map<string, Writes>();

/**
 * Writes chunks to a temporary file, and renames it when all are on the disk. Only the owner can read the file. If a
 * later write has already replaced the file, the newer file is kept.
 *
 * Each chunk must have 1 to `maxChunkBytes` bytes, because `readChunks` takes a length of 0 for the trailer and rejects
 * longer chunks.
 */
export async function writeChunks(path: string, chunks: AsyncIterable<Uint8Array>): Promise<void> {
  const temporaryPath = `${path}.${randomInt(2 ** 40).toString(36)}.tmp`;
  const absolutePath = resolve(path);
  const writes = writesByPath.get(absolutePath) ?? { startedCount: 0, endedCount: 0, newest: Promise.resolve(0) };
  writesByPath.set(absolutePath, writes);
  const writeNumber = ++writes.startedCount;
  try {
    // Node's permission model denies fsync, so there each write waits for the disk.
    const canSync = process.permission === undefined;
    const { O_WRONLY, O_CREAT, O_EXCL, O_SYNC } = constants;
    const file = await open(temporaryPath, canSync ? 'wx' : O_WRONLY | O_CREAT | O_EXCL | O_SYNC, 0o600);
    try {
      await file.appendFile(magic);
      let count = 0;
      for await (const chunk of chunks) {
        await file.appendFile(Buffer.concat([encodeHeader(chunk.length, crc32(chunk)), chunk]));
        count++;
      }
      await file.appendFile(encodeHeader(0, count));
      if (canSync) await syncFile(file);
    } finally {
      await file.close();
    }
    const previousRename = writes.newest;
    const pendingRename = previousRename.then(async (newest) => {
      if (newest > writeNumber) await rm(temporaryPath);
      else await rename(temporaryPath, path);
      return Math.max(newest, writeNumber);
    });
    writes.newest = pendingRename.catch(() => previousRename);
    await pendingRename;
  } catch (error) {
    await rm(temporaryPath, { force: true });
    throw error;
  } finally {
    if (++writes.endedCount === writes.startedCount) writesByPath.delete(absolutePath);
  }
}

/** Opens a file for `readChunks`. Returns undefined if it does not exist. */
export async function openChunks(path: string): Promise<FileHandle | undefined> {
  try {
    return await open(path, 'r');
  } catch (error) {
    if ((error as { code?: unknown }).code === 'ENOENT') return undefined;
    throw error;
  }
}

/**
 * Reads and verifies each chunk. Throws a `CacheError` with code `damaged-file` if the file is invalid. Its message
 * ends with `outcome`, which describes the effect on the cache.
 */
export async function* readChunks(path: string, file: FileHandle, outcome: string): AsyncGenerator<Uint8Array> {
  const stats = await file.stat();
  // Some file systems give a directory the size 0, so it would look like a damaged file. Reading it throws EISDIR.
  if (stats.isDirectory()) await file.read(Buffer.alloc(1), 0, 1, 0);
  const { size } = stats;
  const damagedError = (reason: string): CacheError =>
    new CacheError('damaged-file', `cannot load ${path}: ${reason}; ${outcome}`);
  let at = 0;
  const readBytes = async (length: number): Promise<Buffer> => {
    if (at + length > size)
      throw damagedError(`the file is truncated at offset ${size}: expected ${length} bytes at offset ${at}`);
    const bytes = Buffer.allocUnsafe(length);
    for (let bytesFilled = 0; bytesFilled < length;) {
      const { bytesRead } = await file.read(bytes, bytesFilled, length - bytesFilled, at);
      if (bytesRead === 0) throw damagedError(`the file is truncated at offset ${at}`);
      bytesFilled += bytesRead;
      at += bytesRead;
    }
    return bytes;
  };
  const fileMagic = await readBytes(magic.length);
  if (!fileMagic.subarray(0, versionOffset).equals(magic.subarray(0, versionOffset)))
    throw damagedError('not a saved cache file');
  if (fileMagic[versionOffset] !== magic[versionOffset])
    throw damagedError(
      `the file has format ${fileMagic[versionOffset]}, but this version supports format ${magic[versionOffset]}`,
    );
  for (let count = 0; ; count++) {
    const { length, check } = decodeHeader(await readBytes(headerBytes));
    if (length === 0) {
      if (check !== count) throw damagedError(`expected ${check} chunks, got ${count}`);
      return;
    }
    if (length > maxChunkBytes)
      throw damagedError(`the chunk at offset ${at} has an invalid length of ${length} bytes`);
    const chunk = await readBytes(length);
    if (crc32(chunk) !== check) throw damagedError(`checksum mismatch in ${length} bytes at offset ${at - length}`);
    yield chunk;
  }
}

/** Encodes a chunk header. `check` is the chunk's CRC-32 or, in the trailer, the number of chunks. */
function encodeHeader(length: number, check: number): Buffer {
  const bytes = Buffer.alloc(headerBytes);
  bytes.writeUInt32BE(length, 0);
  bytes.writeUInt32BE(check, 4);
  return bytes;
}

function decodeHeader(bytes: Buffer): { length: number; check: number } {
  return { length: bytes.readUInt32BE(0), check: bytes.readUInt32BE(4) };
}
