import { type Collection, CollectionType } from '#base';
import { type Found, parseInteger } from '#protocol/commands';

/** The longest string that Redis stores with the `embstr` encoding. */
const maxEmbeddedBytes = 44;

/** The Redis 7.4 settings that select a collection's encoding. In dcache, they affect only `OBJECT ENCODING`. */
export const defaultLimits = {
  'hash-max-listpack-entries': 128,
  'hash-max-listpack-value': 64,
  'set-max-intset-entries': 512,
  'set-max-listpack-entries': 128,
  'set-max-listpack-value': 64,
  'zset-max-listpack-entries': 128,
  'zset-max-listpack-value': 64,
  'list-max-listpack-size': -2,
  'list-compress-depth': 0,
  /**
   * Specific to dcache. If set to 8 or higher, dumped streams encode sizes as Redis 8.8 and Valkey 9.1 do
   * (docs/design/commands.md#copies-for-redis).
   */
  'dump-stream-version': 7,
};
export type EncodingLimits = Record<keyof typeof defaultLimits, number>;

/** Returns the current name of an encoding setting, also accepting names from before Redis 7.0. */
export function limitName(name: string): keyof EncodingLimits | undefined {
  const currentName = name.replace('ziplist', 'listpack');
  return Object.hasOwn(defaultLimits, currentName) ? (currentName as keyof EncodingLimits) : undefined;
}

/** Returns the encoding that Redis would report. This is for compatibility, and does not reflect our storage. */
export function encodingOf(found: Found, limits: EncodingLimits): string {
  if (found.collection) return encodingOfItems(found.collection, limits);
  const { value } = found;
  // A 64-bit integer has at most 20 characters.
  if (value.length <= 20 && parseInteger(value) !== undefined) return 'int';
  return value.length <= maxEmbeddedBytes ? 'embstr' : 'raw';
}

/** Whether dumped streams use the size encoding of Redis 8.8 and Valkey 9.1. */
export function hasShortBacklen(limits: EncodingLimits): boolean {
  return limits['dump-stream-version'] >= 8;
}

/** The size of the two length fields around a listpack string of this length. */
function listpackItemOverhead(length: number): number {
  if (length < 64) return 2;
  if (length < 126) return 3;
  return length < 4_096 ? 4 : 7;
}

/** Whether a list fits in one listpack. A positive `limit` counts items, up to 8 KiB. -1 to -5 mean 4 to 64 KiB. */
function fitsOneListpack(list: Collection, limit: number): boolean {
  const maxBytes = limit >= 0 ? 8_192 : 2_048 * 2 ** Math.min(-limit, 5);
  // Even an empty item takes two bytes.
  const maxItems = limit >= 0 ? Math.max(1, limit) : maxBytes / 2;
  if (list.size > maxItems) return false;
  // A listpack has 7 bytes of fixed overhead, plus a length before and after each item.
  let bytes = 7;
  for (let at = 0; at < list.size && bytes <= maxBytes; at++) {
    const { length } = list.at(at)!.value;
    bytes += length + listpackItemOverhead(length);
  }
  return bytes <= maxBytes;
}

function encodingOfItems(collection: Collection, limits: EncodingLimits): string {
  const { type, size } = collection;
  const fitsListpack = (kind: 'hash' | 'set' | 'zset'): boolean => {
    const maxBytes = limits[`${kind}-max-listpack-value`];
    const isShort = (bytes: Uint8Array): boolean => bytes.length <= maxBytes;
    if (size > limits[`${kind}-max-listpack-entries`]) return false;
    return collection.range(0, size).every(({ member, value }) => isShort(member) && isShort(value));
  };
  switch (type) {
    case CollectionType.hash:
      return fitsListpack('hash') ? `listpack${collection.expiring > 0 ? 'ex' : ''}` : 'hashtable';
    case CollectionType.sortedSet:
      return fitsListpack('zset') ? 'listpack' : 'skiplist';
    case CollectionType.set: {
      const isSmallEnough = size <= limits['set-max-intset-entries'];
      const isIntset =
        isSmallEnough && collection.range(0, size).every(({ member }) => parseInteger(member) !== undefined);
      if (isIntset) return 'intset';
      return fitsListpack('set') ? 'listpack' : 'hashtable';
    }
    case CollectionType.list:
      return fitsOneListpack(collection, limits['list-max-listpack-size']) ? 'listpack' : 'quicklist';
    case CollectionType.stream:
      return 'stream';
  }
}
