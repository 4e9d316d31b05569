import { crc32 } from 'node:zlib';
import { ByteReader, ByteWriter, noBytes, unfilledBytes } from '#base';
import type { SnapshotMetadata } from '../core/message.ts';
import { RaftError, unknownFormatError } from '../errors.ts';
import type { SnapshotFile, StoredSnapshot } from '../log/storage.ts';
import { decodeOrThrow, readSnapshotMetadata, writeSnapshotMetadata } from '../wire/codec.ts';
import { syncFile } from './durable-file.ts';
import type { DiskFile, FileSystem } from './file-system.ts';

/*
 * A snapshot on disk. It is written to a temporary file, synced, and then renamed. So a file with the final name is
 * always complete, and a wrong checksum means corruption.
 *
 * ```text
 *  "DCRAFTSN" | u32 version | u32 length | metadata | u32 crc32 of the metadata
 *  then chunks:  u32 length | u32 crc32 | bytes
 *  the trailer:  u32 0      | u32 crc32 | u64 bytes of all chunks (the checksum covers only this u64)
 * ```
 */

const magic = new TextEncoder().encode('DCRAFTSN');
const version = 1;
/** The magic bytes, the version and the length of the metadata. */
const prefixBytes = 16;
const crcBytes = 4;
const chunkHeaderBytes = 8;
/** The value of the length field that identifies the trailer. Chunks are never empty. */
const trailerMarker = 0;
const maxMetadataBytes = 1024 * 1024;
const trailerPayloadBytes = 8;
const maxChunkBytes = 1024 * 1024;
/** Number of bytes written between syncs. Syncing in small steps avoids long delays for the log's syncs. */
const syncEveryBytes = 8 * 1024 * 1024;
/** Size of one read. Chunks can be as small as 16 KiB, and each read is a round trip through Node's thread pool. */
const readAheadBytes = 1024 * 1024;

/**
 * Creates a snapshot with the temporary name `tempName`. `onFinish` is called when the file is synced, and renames it.
 * `onResize` reports changes in the extra disk space that the snapshot uses. They add up to 0 once it is finished or
 * aborted.
 */
export async function createSnapshotFile(
  fileSystem: FileSystem,
  directory: string,
  tempName: string,
  metadata: SnapshotMetadata,
  onFinish: (temporaryPath: string, fileBytes: number) => Promise<void>,
  onResize: (deltaBytes: number) => void,
): Promise<SnapshotFile> {
  const path = `${directory}/${tempName}`;
  const file = await fileSystem.open(path, 'create');
  const writer = new ByteWriter();
  let position = 0;
  let syncedPosition = 0;
  let stateBytes = 0;
  let isOpen = true;
  const append = async (bytes: Uint8Array): Promise<void> => {
    await file.write(bytes, position);
    position += bytes.length;
    onResize(bytes.length);
  };
  const close = async (): Promise<void> => {
    if (!isOpen) return;
    isOpen = false;
    await file.close();
  };
  const abort = async (): Promise<void> => {
    if (!isOpen) return;
    try {
      await close();
      await fileSystem.remove(path);
    } finally {
      onResize(-position);
    }
  };
  try {
    await append(encodeHeader(metadata));
  } catch (error) {
    await abort();
    throw error;
  }
  return {
    async write(chunk) {
      if (chunk.length === 0) return;
      writer.reset();
      for (let at = 0; at < chunk.length; at += maxChunkBytes)
        writeChunk(writer, chunk.subarray(at, at + maxChunkBytes));
      await append(writer.finish());
      stateBytes += chunk.length;
      if (position - syncedPosition < syncEveryBytes) return;
      await file.sync();
      syncedPosition = position;
    },
    async finish() {
      const trailer = new ByteWriter(trailerPayloadBytes).u64(stateBytes).finish();
      writer.reset();
      writeChunk(writer, trailer, trailerMarker);
      await append(writer.finish());
      await file.sync();
      try {
        await close();
        await onFinish(path, position);
      } catch (error) {
        // Remove the temporary file, so that failed attempts do not accumulate. This fails harmlessly if it was already
        // renamed.
        await fileSystem.remove(path).catch(() => {});
        throw error;
      } finally {
        onResize(-position);
      }
    },
    abort,
  };
}

/**
 * Opens a complete snapshot and reads its metadata. If `shouldSync` is set, syncs the file first, as required after a
 * restart. If the header is damaged, rejects with a `corrupt` error that gives the offset.
 */
export async function openSnapshotFile(
  fileSystem: FileSystem,
  path: string,
  shouldSync = false,
): Promise<StoredSnapshot & { readonly fileBytes: number }> {
  const file = await fileSystem.open(path, 'read');
  try {
    if (shouldSync) await syncFile(file, path);
    const { metadata, end } = await readHeader(file, path);
    return { metadata, fileBytes: await file.size(), chunks: () => readChunks(fileSystem, path, end) };
  } finally {
    await file.close();
  }
}

function encodeHeader(metadata: SnapshotMetadata): Uint8Array {
  const meta = new ByteWriter(64);
  writeSnapshotMetadata(meta, metadata);
  const bytes = meta.finish();
  return new ByteWriter(128).raw(magic).u32(version).u32(bytes.length).raw(bytes).u32(crc32(bytes)).copy();
}

/** Appends a chunk to `writer`. `length` is the value of the length field, which is 0 for the trailer. */
function writeChunk(writer: ByteWriter, bytes: Uint8Array, length: number = bytes.length): void {
  writer.u32(length).u32(crc32(bytes)).raw(bytes);
}

async function readHeader(file: DiskFile, path: string): Promise<{ metadata: SnapshotMetadata; end: number }> {
  const read = readerOf(file, path, /* minReadBytes */ 0);
  const head = await read(0, prefixBytes);
  if (!magic.every((byte, at) => head[at] === byte))
    throw new RaftError('corrupt', `${path} at offset 0: not a snapshot`);
  const reader = new ByteReader(head, magic.length);
  const fileVersion = reader.u32();
  if (fileVersion !== version) throw unknownFormatError(path, fileVersion, version);
  const length = reader.u32();
  if (length > maxMetadataBytes)
    throw new RaftError('corrupt', `${path} at offset 12: invalid metadata length ${length}`);
  const meta = await read(prefixBytes, length + crcBytes);
  const bytes = meta.subarray(0, length);
  if (crc32(bytes) !== new ByteReader(meta, length).u32())
    throw new RaftError('corrupt', `${path} at offset ${prefixBytes + length}: checksum mismatch in the metadata`);
  const metadata = decodeOrThrow(`metadata of ${path}`, () => readSnapshotMetadata(new ByteReader(bytes)));
  return { metadata, end: prefixBytes + length + crcBytes };
}

async function* readChunks(fileSystem: FileSystem, path: string, from: number): AsyncGenerator<Uint8Array> {
  const file = await fileSystem.open(path, 'read');
  const read = readerOf(file, path, readAheadBytes);
  try {
    let stateBytes = 0;
    let position = from;
    for (;;) {
      const head = new ByteReader(await read(position, chunkHeaderBytes));
      const length = head.u32();
      const crc = head.u32();
      if (length > maxChunkBytes)
        throw new RaftError('corrupt', `${path} at offset ${position}: invalid chunk length ${length}`);
      const isTrailer = length === trailerMarker;
      const bytes = await read(position + chunkHeaderBytes, isTrailer ? trailerPayloadBytes : length);
      if (crc32(bytes) !== crc)
        throw new RaftError('corrupt', `${path} at offset ${position}: checksum mismatch in a chunk`);
      if (isTrailer) {
        const expected = new ByteReader(bytes).u64();
        if (expected === stateBytes) return;
        throw new RaftError(
          'corrupt',
          `${path} at offset ${position}: read ${stateBytes} bytes, but the trailer specifies ${expected}`,
        );
      }
      yield bytes;
      stateBytes += length;
      position += chunkHeaderBytes + length;
    }
  } finally {
    await file.close();
  }
}

/**
 * Returns a function that reads `length` bytes at ascending positions, and rejects if the file ends before them. Each
 * result is valid until the next call. New buffers would make V8 run a full collection for every few dozen mebibytes.
 */
function readerOf(
  file: DiskFile,
  path: string,
  minReadBytes: number,
): (position: number, length: number) => Promise<Uint8Array> {
  let bytes: Uint8Array = noBytes;
  let buffered: Uint8Array = noBytes;
  let start = 0;
  return async (position, length) => {
    if (position + length > start + buffered.length) {
      // Include the next chunk's header, which saves a read after a large chunk.
      const size = Math.max(length + chunkHeaderBytes, minReadBytes);
      if (bytes.length < size) bytes = unfilledBytes(size);
      const bytesRead = await file.read(bytes, position);
      if (bytesRead < length)
        throw new RaftError('corrupt', `${path} at offset ${position}: expected ${length} bytes, got ${bytesRead}`);
      buffered = bytes.subarray(0, bytesRead);
      start = position;
    }
    return buffered.subarray(position - start, position - start + length);
  };
}
