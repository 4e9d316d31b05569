import { CollectionType, fromLatin1, type Item, TextSet } from '#base';
import { checksumBytes, hasValidChecksum } from './crc64.ts';
import { FileMark } from './file-reader.ts';
import { skipKeyMetadata } from './foreign-values.ts';
import { chargeElement, PayloadError, PayloadReader } from './payload-reader.ts';
import type { DumpedEntry, StreamEnd } from './stream-reader.ts';
import { openValue, type ValuePart, valkeyVersion } from './value-reader.ts';

/*
 * The format of DUMP: the type and the value as in the files of Redis, the version of the format, and a checksum.
 *
 *   type:u8 | value | version:u16 | crc64:u64
 *
 * Later versions add types, and leave the others as they are. So every version is accepted, as long as the value type
 * is known.
 */

export interface DumpedStream extends StreamEnd {
  readonly entries: readonly DumpedEntry[];
}

/** A fully decoded value. See `ValuePart`. */
export type Dumped =
  | { readonly value: Uint8Array }
  | { readonly stream: DumpedStream }
  | { readonly collection: CollectionType; readonly items: readonly Item[] };

/** The size of the version and the checksum. */
const footerBytes = 2 + checksumBytes;

/** Only RDB files have hash templates that several values share. */
const noTemplates = new Map<number, never>();

/**
 * Opens a DUMP payload: verifies it, and returns a reader for its type and value. Returns undefined if the payload is
 * too short or its checksum is wrong.
 */
export function opened(payload: Uint8Array): PayloadReader | undefined {
  if (payload.length <= footerBytes || !hasValidChecksum(payload)) return undefined;
  return new PayloadReader(new Uint8Array(payload.buffer, payload.byteOffset, payload.length - footerBytes));
}

/** Calls `visit` with each part of a dumped value. Returns false if the checksum is wrong. Throws a `PayloadError`. */
export function visitDump(payload: Uint8Array, visit: (part: ValuePart) => void): boolean {
  const reader = opened(payload);
  if (!reader) return false;
  const version = payload[payload.length - footerBytes]! + 256 * payload[payload.length - footerBytes + 1]!;
  const isValkey = version >= valkeyVersion;
  let type = reader.u8();
  if (type === FileMark.keyMetadata && !isValkey) {
    skipKeyMetadata(reader);
    type = reader.u8();
  }
  const steps = openValue(reader, type, { isValkey, templates: noTemplates });
  for (let step = 0; step < steps.count; step++) visit(chargeElement(steps.read(reader, step)));
  if (!reader.isAtEnd) throw new PayloadError('unexpected data after the value');
  return true;
}

/** Decodes a dcache, Redis or Valkey DUMP payload. Returns undefined for a bad checksum. Throws a `PayloadError`. */
export function readDump(payload: Uint8Array): Dumped | undefined {
  const items: Item[] = [];
  const entries: DumpedEntry[] = [];
  // The cast stops TypeScript from narrowing to `undefined`, because it cannot see the assignments in the callback.
  let dumped = undefined as Dumped | undefined;
  const isIntact = visitDump(payload, (part) => {
    if ('fault' in part) throw new PayloadError(part.fault);
    if ('foreign' in part) throw new PayloadError(`${part.foreign} is not supported`);
    if ('value' in part) dumped = part;
    else if ('end' in part) dumped = { stream: { ...part.end, entries } };
    else if ('entries' in part) for (const entry of part.entries) entries.push(entry);
    else {
      dumped ??= { collection: part.collection, items };
      for (const item of part.items) items.push(item);
    }
  });
  if (!isIntact) return undefined;
  if (!dumped || ('items' in dumped && items.length === 0)) throw new PayloadError('the collection is empty');
  const hasMembers = 'items' in dumped && dumped.collection !== CollectionType.list;
  if (hasMembers && new TextSet(items.map(({ member }) => fromLatin1(member))).size < items.length)
    throw new PayloadError('duplicate member');
  return dumped;
}
