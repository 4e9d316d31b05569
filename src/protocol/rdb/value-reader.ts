/** Decodes the values in Redis's RDB files and DUMP payloads. */

import { CollectionType, fromLatin1, type Item, item } from '#base';
import { parseDouble } from '../resp/double.ts';
import { skipArrayElement, skipModule } from './foreign-values.ts';
import { decodeIntset, decodeListpack, decodeZiplist, decodeZipmap } from './packed-lists.ts';
import { orUnreadable, PayloadError, type PayloadReader, type Unreadable } from './payload-reader.ts';
import { type StreamPart, StreamReader, streamTypes } from './stream-reader.ts';

/** The types that this server writes. Redis reads them, although it packs small collections itself. */
export const ValueType = { string: 0, list: 1, set: 2, hash: 4, sortedSet: 5, timedHash: 24 } as const;

/** The other RDB value types, apart from streams. A timed hash has expiry times for its fields. */
const RdbType = {
  sortedSetWithTextScores: 3,
  module: 7,
  hashZipmap: 9,
  listZiplist: 10,
  setIntset: 11,
  sortedSetZiplist: 12,
  hashZiplist: 13,
  quicklistOfZiplists: 14,
  hashListpack: 16,
  sortedSetListpack: 17,
  quicklist: 18,
  setListpack: 20,
  previewTimedHash: 22,
  previewTimedHashListpack: 23,
  timedHashListpack: 25,
  array: 28,
  inlineTemplateListpack: 29,
  sharedTemplateListpack: 30,
  inlineTemplateHash: 31,
  sharedTemplateHash: 32,
} as const;

/** Valkey's type for a hash with field expiry times. From this number on, Valkey's types differ from Redis's. */
const valkeyTimedHash = 22;

/**
 * A value, or a piece of it. List elements are stored as item values. A hash field's score is its expiry time, or 0.
 * `foreign` describes a value of an unsupported type.
 */
export type ValuePart =
  | { readonly value: Uint8Array }
  | { readonly collection: CollectionType; readonly items: readonly Item[] }
  | StreamPart
  | { readonly foreign: string }
  | Unreadable;

/** Reads a value in steps, to limit memory use for large values. A step that throws can be retried with more input. */
export interface ValueSteps {
  readonly count: number;
  read(reader: PayloadReader, step: number): ValuePart;
}

/** Context from the enclosing file or payload that is needed to decode a value. */
export interface ValueContext {
  /** Whether Valkey wrote the data. Types 22 and above have different meanings in Valkey 9 and Redis. */
  readonly isValkey: boolean;
  /** Lists of field names shared by the hashes in a file, by template ID (Redis 8.10 and later). */
  readonly templates: ReadonlyMap<number, readonly Uint8Array[]>;
}

/** The lowest format version that is specific to Valkey. */
export const valkeyVersion = 80;

/** Marks a quicklist node that holds a single element. */
const plainNodeFormat = 1;

type Read = (reader: PayloadReader) => ValuePart;

const singleStep = (read: Read): ValueSteps => ({ count: 1, read });
const stringSteps = singleStep((reader) => ({ value: reader.string() }));

/** Wraps a reader so that it decodes a structure nested inside a string. */
const nestedReader =
  (read: Read): Read =>
  (reader) => {
    const packed = reader.part();
    return orUnreadable(() => read(packed));
  };
const readListNode = nestedReader((packed) => listOf(decodeListpack(packed)));

/** Readers for the RDB types that start with an element count. Each element is one step. */
const elementReaders: Readonly<Record<number, Read>> = {
  [ValueType.list]: (reader) => listOf([reader.string()]),
  [ValueType.set]: (reader) => setOf([reader.string()]),
  [RdbType.sortedSetWithTextScores]: (reader) => sortedSetOf([item(reader.string(), undefined, readTextScore(reader))]),
  [ValueType.hash]: (reader) => hashOf([item(reader.string(), reader.string())]),
  [ValueType.sortedSet]: (reader) => sortedSetOf([item(reader.string(), undefined, reader.double())]),
  [RdbType.quicklistOfZiplists]: nestedReader((packed) => listOf(decodeZiplist(packed))),
  // A quicklist: each node is either one large element or a listpack.
  [RdbType.quicklist]: (reader) =>
    reader.length() === plainNodeFormat ? listOf([reader.string()]) : readListNode(reader),
};

/** Readers for the RDB types that are decoded in a single step. */
const singleStepReaders: Readonly<Record<number, Read>> = {
  [RdbType.module]: (reader) => ({ foreign: `a value of the module type ${skipModule(reader)}` }),
  [RdbType.hashZipmap]: nestedReader((packed) => hashOf(pairItems(decodeZipmap(packed)))),
  [RdbType.listZiplist]: nestedReader((packed) => listOf(decodeZiplist(packed))),
  [RdbType.setIntset]: nestedReader((packed) => setOf(decodeIntset(packed))),
  [RdbType.sortedSetZiplist]: nestedReader((packed) => sortedSetOf(itemsWithScores(decodeZiplist(packed)))),
  [RdbType.hashZiplist]: nestedReader((packed) => hashOf(pairItems(decodeZiplist(packed)))),
  [RdbType.hashListpack]: nestedReader((packed) => hashOf(pairItems(decodeListpack(packed)))),
  [RdbType.sortedSetListpack]: nestedReader((packed) => sortedSetOf(itemsWithScores(decodeListpack(packed)))),
  [RdbType.setListpack]: nestedReader((packed) => setOf(decodeListpack(packed))),
};

/** Reads a value's header and returns the steps that read the rest. Throws a `PayloadError`. */
export function openValue(reader: PayloadReader, type: number, context: ValueContext): ValueSteps {
  if (type === ValueType.string) return stringSteps;
  if (elementReaders[type]) return { count: reader.length(), read: elementReaders[type] };
  if (singleStepReaders[type]) return singleStep(singleStepReaders[type]);
  const steps =
    context.isValkey && type >= valkeyTimedHash ? openValkeyValue(reader, type) : openRedisValue(reader, type, context);
  if (!steps) throw new PayloadError(`value type ${type} is not supported and cannot be skipped`);
  return steps;
}

function openValkeyValue(header: PayloadReader, type: number): ValueSteps | undefined {
  if (type !== valkeyTimedHash) return undefined;
  // -1 means never.
  const timeOf = (time: bigint): number => (time === -1n ? 0 : expiryOf(time));
  return {
    count: header.length(),
    read: (reader) => hashOf([item(reader.string(), reader.string(), timeOf(reader.integer(8)))]),
  };
}

/** Opens a stream, or a type that is specific to Redis. Returns undefined for an unknown type. */
function openRedisValue(header: PayloadReader, type: number, { templates }: ValueContext): ValueSteps | undefined {
  const template = (id: number): readonly Uint8Array[] => {
    const fields = templates.get(id);
    if (!fields) throw new PayloadError(`unknown hash template ${id}`);
    return fields;
  };
  switch (type) {
    case streamTypes.old:
    case streamTypes.current:
    case streamTypes.withActivity:
    case streamTypes.withProducers:
    case streamTypes.withReleased: {
      const stream = new StreamReader(type);
      const nodeCount = header.length();
      return {
        count: nodeCount + 1,
        read: (reader, step) => (step < nodeCount ? stream.readNode(reader) : stream.readEnd(reader)),
      };
    }
    // The types from previews of Redis 7.4 do not start with the earliest expiry time. They store absolute times,
    // which a base of 1 leaves unchanged.
    case RdbType.previewTimedHash:
    case ValueType.timedHash: {
      const earliestExpiryMs = type === RdbType.previewTimedHash ? 1 : header.time();
      const read: Read = (reader) => {
        // 0 means no expiry. Otherwise, this is the time after the earliest expiry, plus 1.
        const offset = reader.length();
        const expiresAtMs = offset === 0 ? 0 : expiryOf(earliestExpiryMs + offset - 1);
        return hashOf([item(reader.string(), reader.string(), expiresAtMs)]);
      };
      return { count: header.length(), read };
    }
    case RdbType.previewTimedHashListpack:
    case RdbType.timedHashListpack:
      // Skip the earliest expiry time.
      if (type === RdbType.timedHashListpack) header.take(8);
      return singleStep(nestedReader((packed) => hashOf(itemsWithExpiry(decodeListpack(packed)))));
    case RdbType.array: {
      const count = header.length();
      // Skip the next insertion index, which follows if this flag is 1.
      if (header.length() === 1) header.wideLength();
      const read: Read = (reader) => {
        skipArrayElement(reader);
        return { foreign: 'an array' };
      };
      return { count, read };
    }
    // Hashes whose field names come from a template, which is either inline or identified by its ID. A listpack of
    // values starts with the ID.
    case RdbType.inlineTemplateListpack:
    case RdbType.sharedTemplateListpack: {
      const inlineFields = type === RdbType.inlineTemplateListpack ? readInlineTemplate(header) : undefined;
      return singleStep(
        nestedReader((packed) => {
          const [id, ...values] = decodeListpack(packed);
          const fields = inlineFields ?? template(integerOf(id));
          if (values.length !== fields.length) throw new PayloadError('a hash does not match its template');
          return hashOf(fields.map((field, at) => item(field, values[at]!)));
        }),
      );
    }
    case RdbType.inlineTemplateHash:
    case RdbType.sharedTemplateHash: {
      const fields = type === RdbType.inlineTemplateHash ? readInlineTemplate(header) : template(header.length());
      return { count: fields.length, read: (reader, step) => hashOf([item(fields[step]!, reader.string())]) };
    }
    default:
      return undefined;
  }
}

/** Reads the field names of a hash. A leading format number selects a listpack (0) or separate strings. */
function readInlineTemplate(reader: PayloadReader): readonly Uint8Array[] {
  return reader.length() === 0 ? decodeListpack(reader.part()) : reader.many(() => reader.string());
}

/** Clamps an expiry time to a positive safe integer, because 0 would mean no expiry. */
export function expiryOf(timeMs: bigint | number): number {
  return Math.max(1, Math.min(Number(timeMs), Number.MAX_SAFE_INTEGER));
}

function listOf(elements: readonly Uint8Array[]): ValuePart {
  return { collection: CollectionType.list, items: elements.map((element) => item(element, element)) };
}

function setOf(members: readonly Uint8Array[]): ValuePart {
  return { collection: CollectionType.set, items: members.map((member) => item(member)) };
}

function hashOf(items: readonly Item[]): ValuePart {
  return { collection: CollectionType.hash, items };
}

function sortedSetOf(items: readonly Item[]): ValuePart {
  if (items.some(({ score }) => Number.isNaN(score))) return { fault: 'a score is not a number' };
  return { collection: CollectionType.sortedSet, items };
}

function pairItems(elements: readonly Uint8Array[]): readonly Item[] {
  if (elements.length % 2 !== 0) throw new PayloadError('a field has no value');
  return Array.from({ length: elements.length / 2 }, (_, at) => item(elements[2 * at]!, elements[2 * at + 1]!));
}

/** Decodes (field, value, expiry) triples. An expiry of 0 means none. */
function itemsWithExpiry(elements: readonly Uint8Array[]): readonly Item[] {
  if (elements.length % 3 !== 0) throw new PayloadError('a field has no expiry time');
  return Array.from({ length: elements.length / 3 }, (_, at) =>
    item(elements[3 * at]!, elements[3 * at + 1]!, integerOf(elements[3 * at + 2])),
  );
}

function integerOf(element: Uint8Array | undefined): number {
  const text = element ? fromLatin1(element) : '';
  if (!/^\d{1,15}$/.test(text)) throw new PayloadError('expected a number, got a string');
  return Number(text);
}

function itemsWithScores(elements: readonly Uint8Array[]): readonly Item[] {
  return pairItems(elements).map(({ member, value }) => item(member, undefined, scoreOf(value)));
}

function scoreOf(text: Uint8Array): number {
  return parseDouble(fromLatin1(text)) ?? Number.NaN;
}

/** Reads a score from Redis 3 or earlier: length-prefixed text, where lengths 253 to 255 mean NaN, +inf and -inf. */
function readTextScore(reader: PayloadReader): number {
  const length = reader.u8();
  if (length === 253) return Number.NaN;
  if (length > 253) return length === 254 ? Number.POSITIVE_INFINITY : Number.NEGATIVE_INFINITY;
  return scoreOf(reader.take(length));
}
