import { ByteReader, type Collection, CollectionType, fromUtf8, type Item, utf8, visibleRanks } from '#base';
import { DcacheError, type Found, typedValue } from '#protocol/commands';

/** Maximum logical size of a collection returned as one value. Encoding this much JSON takes about 10 ms. */
export const maxJsonBytes = 1_048_576;

/**
 * Returns an entry as a plain value, for protocols without collections. A collection becomes JSON, and a large value is
 * copied into a pooled buffer. Call this in the same event loop turn as the lookup, because `found` refers to the
 * store's memory. Throws `too-large` for a collection above `maxJsonBytes`.
 */
export function asValue(found: Found | undefined): Found | undefined {
  const collection = found?.collection;
  if (found?.large) {
    const { revision, expiresAtMs, flags } = found;
    return { value: found.large.lend(), revision, expiresAtMs, flags };
  }
  if (!found || !collection) return found;
  if (collection.bytes > maxJsonBytes)
    throw new DcacheError(
      'too-large',
      `the key holds a collection of ${visibleRanks(collection).count} items, which is too large for one response; read it in parts with a Redis client`,
    );
  const { revision, expiresAtMs } = found;
  return { ...typedValue('application/json', utf8(jsonOf(collection))), revision, expiresAtMs };
}

function jsonOf(collection: Collection): string {
  const { at, count } = visibleRanks(collection);
  const parts = collection.range(at, count).map((item) => itemJson(item, collection.type));
  return collection.type === CollectionType.hash ? `{${parts.join(',')}}` : `[${parts.join(',')}]`;
}

function itemJson({ member, value, score }: Item, type: CollectionType): string {
  switch (type) {
    case CollectionType.hash:
      return `${jsonString(member)}:${jsonString(value)}`;
    case CollectionType.set:
      return jsonString(member);
    case CollectionType.list:
      return jsonString(value);
    case CollectionType.stream:
      return streamEntryJson(member, value);
    case CollectionType.sortedSet:
      return `{"member":${jsonString(member)},"score":${scoreJson(score)}}`;
  }
}

/** Formats a score. Infinite scores become strings, because JSON has no infinite numbers. */
function scoreJson(score: number): string {
  if (Number.isFinite(score)) return String(score);
  return score > 0 ? '"inf"' : '"-inf"';
}

/** Formats a stream entry. `member` is one byte followed by the two ID halves; `value` alternates fields and values. */
function streamEntryJson(member: Uint8Array, value: Uint8Array): string {
  const id = new DataView(member.buffer, member.byteOffset + 1, 16);
  const fields: string[] = [];
  const reader = new ByteReader(value);
  while (reader.remaining > 0) fields.push(`${jsonString(reader.bytes())}:${jsonString(reader.bytes())}`);
  return `{"id":"${id.getBigUint64(0)}-${id.getBigUint64(8)}","fields":{${fields.join(',')}}}`;
}

function jsonString(bytes: Uint8Array): string {
  return JSON.stringify(fromUtf8(bytes));
}
