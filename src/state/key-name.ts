import { fromLatin1 } from '#base';

/** Converts bytes to a Latin-1 string for use as a `Map` key. */
export function nameOf(key: Uint8Array): string {
  return fromLatin1(key);
}
