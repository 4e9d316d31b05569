import { fromLatin1 } from '@dcache/base';

/** A key or another text as a string with one character for each byte, for use in a Map. */
export function nameOf(key: Uint8Array): string {
  return fromLatin1(key);
}
