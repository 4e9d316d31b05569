import { concatBytes, equalBytes } from '#base';
import { DcacheError } from './errors.ts';

/*
 * The media type of a value is stored unchanged. Common types need no space: the low eight bits of the value's flags
 * contain their number. Any other type is stored before the value, and a bit of the flags indicates this:
 *
 *   length:u8 | type, Latin-1 as in the header | value
 *
 * The state machine removes it when it reads, so all protocols get only the value.
 */

// Append only: logs and snapshots store a type's index in this array. 0 means that no type was given.
const commonTypes: readonly string[] = [
  'application/octet-stream',
  'text/plain',
  'text/plain; charset=utf-8',
  'application/json',
  'application/json; charset=utf-8',
  'text/html',
  'text/html; charset=utf-8',
  'text/css',
  'text/css; charset=utf-8',
  'text/javascript',
  'text/javascript; charset=utf-8',
  'text/csv',
  'text/csv; charset=utf-8',
  'text/markdown',
  'text/markdown; charset=utf-8',
  'text/xml',
  'application/xml',
  'application/yaml',
  'application/toml',
  'application/x-ndjson',
  'application/ld+json',
  'application/problem+json',
  'application/xhtml+xml',
  'application/pdf',
  'application/zip',
  'application/gzip',
  'application/wasm',
  'application/cbor',
  'application/msgpack',
  'application/vnd.msgpack',
  'application/protobuf',
  'application/x-protobuf',
  'application/vnd.apache.avro',
  'application/vnd.apache.parquet',
  'image/png',
  'image/jpeg',
  'image/gif',
  'image/webp',
  'image/avif',
  'image/svg+xml',
  'image/x-icon',
  'audio/mpeg',
  'audio/ogg',
  'audio/wav',
  'video/mp4',
  'video/webm',
  'font/woff',
  'font/woff2',
  'application/graphql',
  'application/sql',
  'application/x-www-form-urlencoded',
];

const defaultType = commonTypes[0]!;
const typeIndexes: ReadonlyMap<string, number> = new Map(commonTypes.map((type, typeIndex) => [type, typeIndex]));

/** The flag bits that hold an index into `commonTypes`. */
const typeIndexMask = 0xff;
/** The flag bit indicating that the media type is stored as a prefix of the value. */
const typePrefixFlag = 0x100;
/** Maximum length of a type in bytes. */
const maxTypeBytes = 255;
/** Maximum size that a type adds to its stored value. */
export const maxTypePrefixBytes: number = maxTypeBytes + 1;

/**
 * Returns the stored form of a value with this Content-Type. Throws `bad-argument` for a type of more than 255 bytes.
 */
export function typedValue(
  contentType: string | undefined,
  value: Uint8Array,
): { readonly value: Uint8Array; readonly flags: number } {
  if (contentType === undefined || contentType === '') return { value, flags: 0 };
  const typeIndex = typeIndexes.get(contentType);
  if (typeIndex !== undefined) return { value, flags: typeIndex };
  const { length } = contentType;
  if (length > maxTypeBytes)
    throw new DcacheError('bad-argument', `Content-Type is ${length} bytes; the limit is ${maxTypeBytes}`);
  const prefix = new Uint8Array(length + 1);
  prefix[0] = length;
  for (let i = 0; i < length; i++) prefix[i + 1] = contentType.charCodeAt(i);
  return { value: concatBytes([prefix, value]), flags: typePrefixFlag };
}

/** Valid characters of a header value (RFC 9110 §5.5). */
const headerValuePattern = /^[\t\x20-\x7e\x80-\xff]+$/;

/** Whether `splitTyped` must be used for a value with these flags. */
export function hasTypePrefix(flags: number): boolean {
  return (flags & typePrefixFlag) !== 0;
}

/** Splits a stored value into its media type and its content, which is a view of `stored`. */
export function splitTyped(stored: Uint8Array): { readonly contentType: string; readonly value: Uint8Array } {
  const length = stored[0] ?? 0;
  return { contentType: decodeType(stored.subarray(1, length + 1)), value: stored.subarray(length + 1) };
}

/** Caches the last decoded type, because an application usually uses the same type for most values. */
let lastDecoded = { bytes: new Uint8Array(0), text: defaultType };

function decodeType(bytes: Uint8Array): string {
  if (equalBytes(bytes, lastDecoded.bytes)) return lastDecoded.text;
  const text = String.fromCharCode(...bytes);
  // A restored file can contain arbitrary bytes, and an invalid type must not end up in a header.
  lastDecoded = { bytes: new Uint8Array(bytes), text: headerValuePattern.test(text) ? text : defaultType };
  return lastDecoded.text;
}

/**
 * Returns the Content-Type encoded in `flags`, or `application/octet-stream` if it is unset or from a newer version.
 */
export function contentTypeOf(flags: number): string {
  return commonTypes[flags & typeIndexMask] ?? defaultType;
}
