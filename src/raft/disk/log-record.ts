import { crc32 } from 'node:zlib';
import { ByteReader, BytesError, type ByteWriter } from '#base';
import { type Entry, EntryType, type HardState } from '../core/message.ts';
import { RaftError } from '../errors.ts';
import { readHardState, writeHardState } from '../wire/codec.ts';

/**
 * The records in a commit frame. They are applied in order.
 *
 * ```text
 *  entry      u8 1 | index | term | u8 type | u32 crc32 of the data | length | data
 *  hardState  u8 2 | term | vote | commit
 *  reset      u8 3 | index | term      a snapshot replaced the log, which is empty and starts after this index
 *  base       u8 4 | index | term      first in a segment: the last entry before it
 * ```
 *
 * Integers are varints. Besides the checksum of the frame, each entry has its own, because entries are later read
 * separately.
 */
export type LogRecord =
  | { readonly type: 'entry'; readonly entry: Entry; readonly offset: number; readonly length: number }
  | { readonly type: 'hardState'; readonly hardState: HardState }
  | { readonly type: 'reset' | 'base'; readonly index: number; readonly term: number };

// Append only: these numbers are part of the format.
const Tag = { entry: 1, hardState: 2, reset: 3, base: 4 } as const;

/** Maximum size of an entry record without its data, in bytes: tag, index, term, type, checksum and length. */
export const entryRecordOverhead: number = 1 + 8 + 8 + 1 + 4 + 8;

export function writeEntryRecord(writer: ByteWriter, entry: Entry): void {
  writer.u8(Tag.entry).varint(entry.index).varint(entry.term).u8(entry.type);
  writer.u32(crc32(entry.data)).bytes(entry.data);
}

export function writeHardStateRecord(writer: ByteWriter, hardState: HardState): void {
  writer.u8(Tag.hardState);
  writeHardState(writer, hardState);
}

export function writeEntryIdRecord(writer: ByteWriter, type: 'reset' | 'base', index: number, term: number): void {
  writer.u8(Tag[type]).varint(index).varint(term);
}

/**
 * Calls `onRecord` for each record of a frame. For an entry, `offset` and `length` locate its record within `payload`.
 * Invalid data throws the `RaftError` `corrupt`, whose message starts with `location`.
 */
export function readRecords(payload: Uint8Array, location: string, onRecord: (record: LogRecord) => void): void {
  const reader = new ByteReader(payload);
  try {
    while (reader.remaining > 0) onRecord(readRecord(reader));
  } catch (error) {
    if (!(error instanceof BytesError)) throw error;
    throw new RaftError('corrupt', `${location}: ${error.message}`, { cause: error });
  }
}

/** Decodes an entry record that was read separately. Throws the `RaftError` `corrupt`. */
export function readEntryRecord(bytes: Uint8Array, index: number, term: number, location: string): Entry {
  let entry: Entry | undefined;
  readRecords(bytes, location, (record) => {
    if (record.type === 'entry') entry = record.entry;
  });
  if (entry === undefined || entry.index !== index || entry.term !== term)
    throw new RaftError('corrupt', `${location}: entry ${index} of term ${term} is missing`);
  return entry;
}

function readRecord(reader: ByteReader): LogRecord {
  const offset = reader.offset;
  const tag = reader.u8();
  switch (tag) {
    case Tag.entry: {
      const index = reader.varint();
      const term = reader.varint();
      const type = reader.u8();
      if (type > EntryType.confChangeV2) throw new BytesError(`unknown entry type ${type} at offset ${offset}`);
      const crc = reader.u32();
      const data = reader.bytes();
      if (crc32(data) !== crc) throw new BytesError(`checksum mismatch in entry ${index} at offset ${offset}`);
      const entry = { index, term, type: type as EntryType, data };
      return { type: 'entry', entry, offset, length: reader.offset - offset };
    }
    case Tag.hardState:
      return { type: 'hardState', hardState: readHardState(reader) };
    case Tag.reset:
      return { type: 'reset', index: reader.varint(), term: reader.varint() };
    case Tag.base:
      return { type: 'base', index: reader.varint(), term: reader.varint() };
    default:
      throw new BytesError(`unknown record ${tag} at offset ${offset}`);
  }
}
