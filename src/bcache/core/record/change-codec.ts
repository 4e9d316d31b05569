// Records are delta-encoded in runs, which are sequences of records that are sent together. Each record omits what it
// shares with the previous record.
//
// For example, node A sets 100 keys in one turn. It sends the namespace to node B only once, and encodes the time of
// each record as the difference from the previous record.

import { ByteReader, BytesError, ByteWriter, fromUtf8, utf8 } from '#base';
import { type Change, ChangeKind, maxTags, noBytes, noTags } from './change.ts';
import { latestStamp } from './cluster-time.ts';
import { extendedFormat } from './entry.ts';

/*
 * One change, inside a run of changes. Its stamp is the time of the write, and its dot the time at which it was issued.
 *
 * ```
 * u8 head   bits 0-1 kind, 2 expires, 3 tags, 4 same namespace as before, 5 dot differs from stamp, 6 grace
 * text      namespace                 unless bit 4
 * text      key or tag
 * varint    dot - dot of the change before, 0 for the first one  (the dots of a run ascend)
 * varint    dot - stamp               if bit 5
 * varint    expiresAtMs               if bit 2
 * varint    graceMs                   if bit 6
 * varint n, n × text: tags            if bit 3
 * bytes     value                     for a set
 * ```
 */

/** The previous change's dot and namespace, against which the next change is encoded. */
export interface Run {
  dot: number;
  space: string | undefined;
}

const kindMask = 3;
const expiresBit = 4;
const tagsBit = 8;
const sameSpaceBit = 16;
const separateStampBit = 32;
const graceBit = 64;
const reservedBit = 128;

/** Longest key, tag or namespace that is accepted from a peer, in UTF-8 bytes. */
const maxNameBytes = 64 * 1024;

/**
 * Encodes a change. Throws a `BytesError` if `readChange` would reject it, because the receiver would drop the whole
 * run.
 */
export function writeChange(writer: ByteWriter, run: Run, record: Change): void {
  const change = record.value[0] === extendedFormat ? disguise(record) : record;
  checkVersion(change.stamp, change.dot);
  checkName(change.space, 'namespace');
  checkName(change.key, 'key');
  checkTagCount(change.tags.length);
  for (const tag of change.tags) checkName(tag, 'tag');
  const sameSpace = change.space === run.space;
  writer.u8(
    change.kind |
      (change.expiresAtMs > 0 ? expiresBit : 0) |
      (change.tags.length > 0 ? tagsBit : 0) |
      (sameSpace ? sameSpaceBit : 0) |
      (change.dot !== change.stamp ? separateStampBit : 0) |
      (change.graceMs > 0 ? graceBit : 0),
  );
  if (!sameSpace) writer.text(change.space);
  writer.text(change.key);
  writer.varint(change.dot - run.dot);
  if (change.dot !== change.stamp) writer.varint(change.dot - change.stamp);
  if (change.expiresAtMs > 0) writer.varint(Math.ceil(change.expiresAtMs));
  if (change.graceMs > 0) writer.varint(Math.ceil(change.graceMs));
  if (change.tags.length > 0) {
    writer.varint(change.tags.length);
    for (const tag of change.tags) writer.text(tag);
  }
  if (change.kind === ChangeKind.set) writer.bytes(change.value);
  run.dot = change.dot;
  run.space = change.space;
}

/**
 * Reads one change. Its value is a view of the reader's bytes. `origin` identifies the node that wrote it, which the
 * encoding does not include. With `isHeadOnly`, it stops before the tags and the value, and leaves both empty.
 */
export function readChange(reader: ByteReader, run: Run, origin: string, isHeadOnly = false): Change {
  const head = reader.u8();
  if (head >= reservedBit) throw new BytesError(`change at offset ${reader.offset - 1} has unknown header ${head}`);
  const kind = (head & kindMask) as ChangeKind;
  const space = (head & sameSpaceBit) === 0 ? readName(reader, 'namespace') : run.space;
  if (space === undefined) throw new BytesError('the first change in a batch has no namespace');
  const key = readName(reader, 'key');
  const dot = run.dot + reader.varint();
  const stamp = (head & separateStampBit) === 0 ? dot : dot - reader.varint();
  checkVersion(stamp, dot);
  const expiresAtMs = (head & expiresBit) === 0 ? 0 : reader.varint();
  const graceMs = (head & graceBit) === 0 ? 0 : reader.varint();
  const tags = isHeadOnly || (head & tagsBit) === 0 ? noTags : readTags(reader);
  const value = !isHeadOnly && kind === ChangeKind.set ? reader.bytes() : noBytes;
  run.dot = dot;
  run.space = space;
  const change = { kind, space, key, stamp, dot, origin, expiresAtMs, graceMs, tags, value };
  return isDisguised(value) ? reveal(change) : change;
}

/** The start of a boxed ArrayBuffer in format 1 (`value/tag.ts`). Every version can decode it, but none encodes it. */
const disguisePrefix = Uint8Array.of(1, 22, 19);

/**
 * Makes a record look long expired, and moves its real expiry into the value. Version 0.13.0 then removes the key's older
 * value, and relays the record. It decodes even an expired value if it coordinates an update or holds a counter.
 */
function disguise(change: Change): Change {
  const content = new ByteWriter(change.value.length + 32);
  content.varint(Math.ceil(change.expiresAtMs)).varint(Math.ceil(change.graceMs)).bytes(change.value);
  const value = new ByteWriter(change.value.length + 48).raw(disguisePrefix).bytes(content.finish()).finish();
  return { ...change, expiresAtMs: 1, graceMs: 0, value };
}

function isDisguised(value: Uint8Array): boolean {
  return value[1] === disguisePrefix[1] && value[2] === disguisePrefix[2] && value[0] === disguisePrefix[0];
}

function reveal(change: Change): Change {
  const reader = new ByteReader(new ByteReader(change.value, disguisePrefix.length).bytes());
  return { ...change, expiresAtMs: reader.varint(), graceMs: reader.varint(), value: reader.bytes() };
}

function checkVersion(stamp: number, dot: number): void {
  if (dot > latestStamp || stamp < 0)
    throw new BytesError(`change has an invalid stamp or dot: stamp ${stamp}, dot ${dot}`);
}

function checkTagCount(count: number): void {
  if (count > maxTags) throw new BytesError(`change has ${count} tags; the limit is ${maxTags}`);
}

function checkName(name: string, field: string): void {
  // A UTF-16 code unit takes at most three bytes.
  const bytes = name.length * 3 > maxNameBytes ? utf8(name).length : 0;
  if (bytes > maxNameBytes) throw new BytesError(`${field} is ${bytes} bytes; the limit is ${maxNameBytes}`);
}

function readName(reader: ByteReader, field: string): string {
  const start = reader.offset;
  const bytes = reader.varint();
  if (bytes > maxNameBytes)
    throw new BytesError(`${field} at offset ${start} is ${bytes} bytes; the limit is ${maxNameBytes}`);
  return bytes === 0 ? '' : fromUtf8(reader.raw(bytes));
}

function readTags(reader: ByteReader): string[] {
  const count = reader.varint();
  checkTagCount(count);
  return Array.from({ length: count }, () => readName(reader, 'tag'));
}
