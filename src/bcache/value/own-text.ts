import { isLatin1 } from './writer.ts';

/** V8 always copies substrings shorter than this. */
const minSlicedLength = 13;
const scratch = Buffer.allocUnsafe(16 * 1024);

/**
 * Returns a copy of a string that shares no memory with other strings. A substring from `slice` or a regular expression
 * otherwise keeps its whole parent string in memory.
 */
export function detachedCopy(text: string): string {
  return text.length < minSlicedLength ? text : detachedAs(text, isLatin1(text) ? 'latin1' : 'utf16le');
}

/** Like `detachedCopy`, for a caller that knows whether the text is Latin-1. */
export function detachedAs(text: string, encoding: 'latin1' | 'utf16le'): string {
  const { length } = text;
  if (length < minSlicedLength) return text;
  const bytes = length * 2 <= scratch.length ? scratch : Buffer.allocUnsafe(length * 2);
  return bytes.toString(encoding, 0, bytes.write(text, encoding));
}
