import { crc32 } from 'node:zlib';
import { BytesError, concatBytes } from '#base';

/*
 * The format of a snapshot on the network and on disk. It is a stream, so the size of chunks does not matter:
 *
 *   length:u32 | crc:u32 of the header | header of the state machine
 *   | the store's bytes to the end, with their own checksums
 */

/** The size of the length and the checksum that precede the header. */
const preludeBytes = 8;
const checksumOffset = 4;
const maxHeaderBytes = 256 * 1_048_576;

/** Creates the stream from a header and the chunks after it. */
export function* writeSnapshotStream(header: Uint8Array, rest: Iterable<Uint8Array>): Generator<Uint8Array> {
  const prelude = new Uint8Array(preludeBytes);
  const view = new DataView(prelude.buffer);
  view.setUint32(0, header.length);
  view.setUint32(checksumOffset, crc32(header));
  yield concatBytes([prelude, header]);
  yield* rest;
}

/**
 * Passes the whole header to `onHeader`, and all later bytes to `onRest`. Throws a `BytesError` if the header is
 * truncated or corrupt.
 */
export async function readSnapshotStream(
  chunks: AsyncIterable<Uint8Array>,
  onHeader: (header: Uint8Array) => void,
  onRest: (chunk: Uint8Array) => void,
): Promise<void> {
  // The chunks received so far, or undefined once the header has been delivered.
  let parts: Uint8Array[] | undefined = [];
  let bufferedBytes = 0;
  let neededBytes = preludeBytes;
  for await (const chunk of chunks) {
    if (parts === undefined) {
      onRest(chunk);
      continue;
    }
    parts.push(new Uint8Array(chunk));
    bufferedBytes += chunk.length;
    if (bufferedBytes < neededBytes) continue;
    const bytes = concatBytes(parts);
    parts = [bytes];
    neededBytes = preludeBytes + readHeaderLength(bytes);
    if (bufferedBytes < neededBytes) continue;
    const header = bytes.subarray(preludeBytes, neededBytes);
    if (crc32(header) !== new DataView(bytes.buffer).getUint32(checksumOffset))
      throw new BytesError(`the snapshot's header of ${header.length} bytes does not match its checksum`);
    onHeader(header);
    if (bufferedBytes > neededBytes) onRest(bytes.subarray(neededBytes));
    parts = undefined;
  }
  if (parts !== undefined) throw new BytesError(`the snapshot ends inside its header, after ${bufferedBytes} bytes`);
}

function readHeaderLength(bytes: Uint8Array): number {
  const length = new DataView(bytes.buffer).getUint32(0);
  if (length > maxHeaderBytes)
    throw new BytesError(`the snapshot header is ${length} bytes; the limit is ${maxHeaderBytes}`);
  return length;
}
