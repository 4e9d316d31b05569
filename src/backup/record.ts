import { createHash, type Hash } from 'node:crypto';
import { ByteReader, ByteWriter, equalBytes, fromUtf8, utf8 } from '#base';
import { stampOfEntry } from '#protocol/commands';
import { BackupError, NewerFormatError } from './errors.ts';
import type { Content } from './storage.ts';

/*
 * Every object of a backup, except for the parts of snapshots:
 *
 *    0  8 bytes   "DCBACKUP"
 *    8  u32       version: 1
 *   12  u32       length of the header
 *   16  header    JSON in UTF-8
 *       entries   { index:u64 | length:u32 | an entry of the replicated log }*
 *       32 bytes  SHA-256 of all bytes before
 *
 * Later versions must be able to read this format. A new header field that readers must understand requires a new
 * version, which keeps the layout of the first 12 and the last 32 bytes.
 */
const magic = utf8('DCBACKUP');
// Append only: these numbers are stored. `encrypted-storage.ts` has the second format.
export const Format = { plain: 1, encrypted: 2 } as const;
/** Size of the magic bytes and the version. */
const startBytes = 12;
const hashBytes = 32;
/** Yield to the event loop after hashing or encrypting this many bytes. */
const sliceBytes = 1_048_576;

/** Yields to the event loop. It uses the global `setImmediate`, whose calls the simulator can wait for. */
export const nextTurn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** A position in a cluster's log, and the state at that position. */
export interface Position {
  readonly index: number;
  /** Log time of the last entry. */
  readonly stampMs: number;
  readonly revision: number;
  /** `Store.stateHash`. */
  readonly hash: string;
}

/** A snapshot of the state machine, which is stored in parts. */
export interface Snapshot {
  /** `TIME-RANDOM`, the prefix of the parts' names. */
  readonly id: string;
  readonly bytes: number;
  /** The SHA-256 of each part. */
  readonly parts: readonly string[];
}

/** A data directory on a mounted `volume`, or a `directory` of the root file system. */
export type DiskKind = 'directory' | 'volume';

/** What a new process must know about the hosts of a writer before it replaces that writer. */
export interface WriterHosts {
  /** Whether instances are known to reach each other, so that a failure to join is the fault of the new process. */
  readonly hasNetwork: boolean;
  /** Each voter's kind of disk, by Raft ID. After a crash, these disks may hold writes that the backup lacks. */
  readonly disks: Readonly<Record<string, DiskKind>>;
  /** Alternative gossip addresses of a lone instance that is on several networks. */
  readonly otherAddresses?: readonly string[];
}

/**
 * The header of a record. A record either applies its entries to the previous state, or replaces it with a snapshot.
 */
export interface RecordHeader {
  /** 1 for the first record. */
  readonly sequence: number;
  /** The previous record's hash. Empty for the first one. */
  readonly previous: string;
  /**
   * Identifies the chain. It is the hash of the latest record without this field: the first record, or one written by
   * version 0.5.0 or earlier.
   */
  readonly origin?: string | undefined;
  /** The cluster that wrote the record. */
  readonly cluster: string;
  /** The most recent previous writers, so that they can tell that they were replaced. */
  readonly predecessors: readonly string[];
  /**
   * The last revision that each predecessor has uploaded, so that it can tell whether it has lost writes. Version 0.4.0
   * omits this field.
   */
  readonly revisions?: readonly number[] | undefined;
  /** The highest Raft term of the writer, or 0 in the record with which it claims the backup. */
  readonly term: number;
  /** A random ID of the leader's process, because copies of a disk share all other IDs. Absent in version 0.4.0. */
  readonly leader?: string | undefined;
  /** The time within which the writer responds to a standby, in milliseconds. Version 0.4.0 does not respond. */
  readonly takeoverMs?: number | undefined;
  /** Gossip addresses at which new instances can join the writer. Set only if discovery is enabled. */
  readonly addresses?: readonly string[] | undefined;
  /** Absent in version 0.6.0 and earlier. */
  readonly hosts?: WriterHosts | undefined;
  /**
   * The time up to which the record includes all writes known to the writer. It is lower than in the previous record
   * only if a clock was wrong.
   */
  readonly timeMs: number;
  /** The state after this record. A record with no entries can raise the revision, in order to skip revisions. */
  readonly position: Position;
  /** The cost of reading the records since the last snapshot: their size in bytes plus a fixed amount per record. */
  readonly weight: number;
  /** Whether the writer has stopped accepting writes, so that another writer may take over immediately. */
  readonly isReleased: boolean;
  readonly snapshot?: Snapshot | undefined;
  /** The ID of the key that encrypts this record and any snapshot of its state. Undefined if they are unencrypted. */
  readonly keyId?: string | undefined;
  /** The sequence of the latest record that changed the key. */
  readonly keyChange?: number | undefined;
}

/** An object with a valid checksum. */
export interface DecodedObject<Header> {
  readonly header: Header;
  readonly entries: Uint8Array;
  readonly hash: string;
}

export async function encodeObject(
  header: object,
  entries: readonly Uint8Array[] = [],
): Promise<Content & { readonly hash: string }> {
  const json = utf8(JSON.stringify(header));
  return withChecksum([frameStart(Format.plain).u32(json.length).raw(json).copy(), ...entries]);
}

/** Starts an object by writing the magic bytes and the format version. */
export function frameStart(format: number): ByteWriter {
  return new ByteWriter().raw(magic).u32(format);
}

/** Returns the format version that an object declares. Undefined if it is too short or has no magic bytes. */
export function formatOf(bytes: Uint8Array): number | undefined {
  const isFramed = bytes.length >= startBytes + hashBytes && equalBytes(bytes.subarray(0, magic.length), magic);
  return isFramed ? new ByteReader(bytes, magic.length).u32() : undefined;
}

/** Verifies and strips an object's checksum. Returns undefined if the object is damaged. */
export async function verifyFrame(bytes: Uint8Array): Promise<{ content: Uint8Array; hash: string } | undefined> {
  if (formatOf(bytes) === undefined) return undefined;
  const content = bytes.subarray(0, -hashBytes);
  const hash = (await hashOf([content])).digest();
  return equalBytes(hash, bytes.subarray(content.length)) ? { content, hash: hash.toString('hex') } : undefined;
}

/** Appends the checksum. In the result, `hash` is that checksum, and `sha256` covers the whole object including it. */
export async function withChecksum(chunks: readonly Uint8Array[]): Promise<Content & { readonly hash: string }> {
  const hasher = await hashOf(chunks);
  const hash = hasher.copy().digest();
  return { chunks: [...chunks, hash], hash: hash.toString('hex'), sha256: hasher.update(hash).digest('hex') };
}

/** Verifies and decodes an object. `location` is the object's location, for error messages. */
export async function decodeObject<Header>(bytes: Uint8Array, location: string): Promise<DecodedObject<Header>> {
  const frame = await verifyFrame(bytes);
  if (!frame) throw new BackupError('damaged', `${location} is truncated or corrupt: checksum mismatch`);
  const reader = new ByteReader(frame.content, magic.length);
  const format = reader.u32();
  if (format !== Format.plain)
    throw new NewerFormatError(
      `${location} was written by a newer version (format ${format}; this version reads up to format ${Format.encrypted}); upgrade to that version`,
    );
  const header = JSON.parse(fromUtf8(reader.raw(reader.u32()))) as Header;
  return { header, entries: reader.raw(reader.remaining), hash: frame.hash };
}

/** Hashes the chunks without blocking the event loop. The caller finishes the hash with `digest`. */
export async function hashOf(chunks: readonly Uint8Array[], algorithm = 'sha256'): Promise<Hash> {
  const hash = createHash(algorithm);
  await forEachSlice(chunks, (slice) => hash.update(slice));
  return hash;
}

/** Passes all bytes to `consume`, and lets other tasks run in between. */
export async function forEachSlice(
  chunks: readonly Uint8Array[],
  consume: (slice: Uint8Array) => unknown,
): Promise<void> {
  let bytes = 0;
  for (const chunk of chunks)
    for (let at = 0; at < chunk.length; at += sliceBytes) {
      const slice = chunk.subarray(at, at + sliceBytes);
      consume(slice);
      bytes += slice.length;
      if (bytes < sliceBytes) continue;
      bytes = 0;
      await nextTurn();
    }
}

export interface FramedEntry {
  readonly index: number;
  readonly stampMs: number;
  readonly data: Uint8Array;
  /** The offset of the next entry. */
  readonly end: number;
}

/** Size of the header before each entry's data. */
export const entryHeaderBytes = 12;

/** Decodes the entries of a record. Their data are views of `bytes`. */
export function* entriesIn(bytes: Uint8Array): Generator<FramedEntry> {
  const reader = new ByteReader(bytes);
  while (reader.remaining > 0) {
    const index = reader.u64();
    const data = reader.raw(reader.u32());
    yield { index, stampMs: stampOfEntry(data), data, end: bytes.length - reader.remaining };
  }
}
