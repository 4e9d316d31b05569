import { type Collection, noBytes, withLarge } from '#base';
import { type Found, hasTypePrefix, splitTyped, typedValue, wrongType } from '#protocol/commands';
import type { Entry, StoredValue } from '#store';

/** Looks up a key's entry. */
export type Find = (key: Uint8Array) => Found | undefined;

/**
 * A zero-copy `Find` for fast paths. The result is valid until the next call. `ask` means that the caller must use the
 * general path, because the entry is a collection, may have expired, or must be read by another thread.
 */
export type FindView = (key: Uint8Array) => StoredValue | 'ask' | undefined;

/** An entry as the store keeps it. The value may begin with the media type. */
export type Stored = Omit<Entry, 'valueBytes'>;

/** Converts a stored entry to the form that clients see. */
export function foundOf(entry: Stored): Found {
  const { large, revision, expiresAtMs, flags, collection } = entry;
  if (collection) return new FoundCollection(collection, entry);
  if (large && !hasTypePrefix(flags)) return withLarge(large, { revision, expiresAtMs, flags });
  const { value } = entry;
  return hasTypePrefix(flags)
    ? { ...splitTyped(value), revision, expiresAtMs, flags }
    : { value, revision, expiresAtMs, flags };
}

/** The inverse of `foundOf`. */
export function storedOf(found: Found): Stored {
  const { collection, large, flags, expiresAtMs, revision } = found;
  if (large) return withLarge(large, { flags, expiresAtMs, revision });
  if (collection) return { value: noBytes, flags, expiresAtMs, revision, collection };
  const value = hasTypePrefix(flags) ? typedValue(found.contentType, found.value).value : found.value;
  return { value, flags, expiresAtMs, revision, collection };
}

/** A collection entry. Reading `value` throws `wrongType()`, so value-only code never sees the internal encoding. */
class FoundCollection implements Found {
  readonly collection: Collection;
  readonly revision: number;
  readonly expiresAtMs: number;
  readonly flags: number;

  constructor(collection: Collection, { revision, expiresAtMs, flags }: Omit<Found, 'value'>) {
    this.collection = collection;
    this.revision = revision;
    this.expiresAtMs = expiresAtMs;
    this.flags = flags;
  }

  get value(): never {
    throw wrongType();
  }
}
