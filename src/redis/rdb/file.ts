import { concatBytes, utf8 } from '#base';
import {
  crc64,
  databaseOf,
  FileMark,
  hasTypePrefix,
  isLibrariesKey,
  keyWithoutDatabase,
  lengthBytes,
  splitTyped,
  stringParts,
} from '#protocol/commands';
import { type FrozenEntry, hasExpired } from '#store';
import { redisVersion } from '../syntax/version.ts';
import { collectionParts, defaultRdbVersion, fieldExpiryRdbVersion, typeByte } from './payload.ts';

/*
 * Writes an RDB file in the format of Redis 7.0, or 7.4 if hash fields expire. Types and values are encoded as in DUMP,
 * and numbers are little-endian.
 *
 *   file    "REDIS" | version:4 digits | (0xfa | name | text)* | (0xf5 | library)* | entry* | 0xff | crc64:u64
 *   entry   [0xfe | database] | [0xfc | expiry in milliseconds:u64] | type:u8 | key | value
 */

/** A chunk ends once it reaches either of these limits. */
const maxChunkBytes = 65_536;
const maxChunkParts = 4_096;
/** A step that produced no bytes still took time, so it counts as this many parts. */
const emptyStepParts = maxChunkParts / 16;

export interface FileContent {
  /** The source code of each function library. */
  readonly libraries: readonly Uint8Array[];
  readonly entries: Iterable<FrozenEntry> & { readonly hasExpiringFields?: boolean };
  /** The current time according to the replicated log. Entries that have expired by then are omitted. */
  readonly nowMs: number;
  /** Whether to encode streams for Redis 8.8 and Valkey 9.1. By default, they are encoded for Redis 7. */
  readonly hasShortBacklen?: boolean;
}

/** Generates an RDB file in chunks that are each quick to produce. A chunk may be empty. */
export function* fileChunks(content: FileContent): Generator<Uint8Array, void> {
  let checksum = 0n;
  let parts: Uint8Array[] = [];
  let bytes = 0;
  let countedParts = 0;
  const finishChunk = (): Uint8Array => {
    const chunk = concatBytes(parts);
    checksum = crc64(chunk, checksum);
    parts = [];
    bytes = 0;
    countedParts = 0;
    return chunk;
  };
  for (const step of stepsOf(content)) {
    if (step.length === 0) countedParts += emptyStepParts;
    for (const buffer of step)
      for (let at = 0; at < buffer.length; at += maxChunkBytes) {
        const part = buffer.length <= maxChunkBytes ? buffer : buffer.subarray(at, at + maxChunkBytes);
        parts.push(part);
        bytes += part.length;
        countedParts++;
        if (bytes >= maxChunkBytes || countedParts >= maxChunkParts) yield finishChunk();
      }
    if (countedParts >= maxChunkParts) yield finishChunk();
  }
  yield finishChunk();
  yield littleEndian(checksum);
}

/** Yields the file's content, without the checksum, a few buffers at a time. A skipped entry yields no buffers. */
function* stepsOf({
  libraries,
  entries,
  nowMs,
  hasShortBacklen = false,
}: FileContent): Generator<readonly Uint8Array[], void> {
  const version = entries.hasExpiringFields ? fieldExpiryRdbVersion : defaultRdbVersion;
  yield [utf8(`REDIS${String(version).padStart(4, '0')}`)];
  // `about` marks an auxiliary field, which is a name and a text.
  yield [Uint8Array.of(FileMark.about), ...stringParts(utf8('redis-ver')), ...stringParts(utf8(redisVersion))];
  for (const code of libraries) yield [Uint8Array.of(FileMark.library), ...stringParts(code)];
  let currentDatabase: number | undefined;
  for (const { key, value, flags, expiresAtMs, collection } of entries) {
    if (isLibrariesKey(key) || hasExpired(expiresAtMs, nowMs) || collection?.size === 0) {
      yield [];
      continue;
    }
    const database = databaseOf(key);
    const head = database === currentDatabase ? [] : [Uint8Array.of(FileMark.database), lengthBytes(database)];
    currentDatabase = database;
    if (expiresAtMs !== 0) head.push(Uint8Array.of(FileMark.expiry), littleEndian(BigInt(expiresAtMs)));
    yield [...head, typeByte(collection), ...stringParts(keyWithoutDatabase(key))];
    if (collection) yield* collectionParts(collection, hasShortBacklen);
    else yield stringParts(hasTypePrefix(flags) ? splitTyped(value).value : value);
  }
  yield [Uint8Array.of(FileMark.end)];
}

const scratch = new DataView(new ArrayBuffer(8));

function littleEndian(value: bigint): Uint8Array {
  scratch.setBigUint64(0, value, true);
  return new Uint8Array(scratch.buffer).slice();
}
