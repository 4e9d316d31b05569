import { type Collection, CollectionType } from '@dcache/base';
import { type Found, parseInteger } from '@dcache/protocol/commands';

const maxEmbeddedBytes = 44;

/**
 * The settings of Redis 7.0 that decide how it stores a collection. Here, only `OBJECT ENCODING` depends on them. CONFIG SET
 * changes them on one node.
 */
export const defaultLimits = {
  'hash-max-listpack-entries': 128,
  'hash-max-listpack-value': 64,
  'set-max-intset-entries': 512,
  'zset-max-listpack-entries': 128,
  'zset-max-listpack-value': 64,
  'list-max-listpack-size': -2,
  'list-compress-depth': 0,
};
export type EncodingLimits = Record<keyof typeof defaultLimits, number>;

/** The setting with this name, or with the name that it had before Redis 7.0. Undefined for any other name. */
export function limitName(name: string): keyof EncodingLimits | undefined {
  const present = name.replace('ziplist', 'listpack');
  return Object.hasOwn(defaultLimits, present) ? (present as keyof EncodingLimits) : undefined;
}

/**
 * The encoding that Redis would use for an entry. Programs look for it, but it says nothing about the memory of this server.
 */
export function encodingOf(found: Found, limits: EncodingLimits): string {
  if (found.collection) return encodingOfItems(found.collection, limits);
  const { value } = found;
  if (value.length <= 20 && parseInteger(value) !== undefined) return 'int';
  return value.length <= maxEmbeddedBytes ? 'embstr' : 'raw';
}

function encodingOfItems(collection: Collection, limits: EncodingLimits): string {
  const { type, size } = collection;
  const isPacked = (kind: 'hash' | 'zset'): boolean => {
    const maxBytes = limits[`${kind}-max-listpack-value`];
    const isShort = (bytes: Uint8Array): boolean => bytes.length <= maxBytes;
    if (size > limits[`${kind}-max-listpack-entries`]) return false;
    return collection.range(0, size).every(({ member, value }) => isShort(member) && isShort(value));
  };
  switch (type) {
    case CollectionType.hash:
      return isPacked('hash') ? `listpack${collection.expiring > 0 ? 'ex' : ''}` : 'hashtable';
    case CollectionType.sortedSet:
      return isPacked('zset') ? 'listpack' : 'skiplist';
    case CollectionType.set: {
      const isFew = size <= limits['set-max-intset-entries'];
      const hasIntegers = isFew && collection.range(0, size).every(({ member }) => parseInteger(member) !== undefined);
      return hasIntegers ? 'intset' : 'hashtable';
    }
    case CollectionType.list:
      return 'quicklist';
    case CollectionType.stream:
      return 'stream';
  }
}
