/** Up to this length, a loop is faster than calling into Node.js. */
const maxShortBytes = 64;
/** Reusable argument arrays for `String.fromCharCode`, indexed by length. */
const codes: readonly number[][] = Array.from({ length: maxShortBytes + 1 }, (_, length) =>
  Array.from({ length }, () => 0),
);

/** Decodes Latin-1, which maps each byte to one character. */
export function fromLatin1(bytes: Uint8Array): string {
  const { length } = bytes;
  if (length > maxShortBytes) return Buffer.from(bytes.buffer, bytes.byteOffset, length).toString('latin1');
  const charCodes = codes[length]!;
  for (let at = 0; at < length; at++) charCodes[at] = bytes[at]!;
  return String.fromCharCode.apply(null, charCodes);
}

/** Decodes a short ASCII string. Returns undefined for other input, which needs a real decoder. */
export function fromShortAscii(bytes: Uint8Array): string | undefined {
  if (bytes.length > maxShortBytes) return undefined;
  for (let at = 0; at < bytes.length; at++) if (bytes[at]! >= 0x80) return undefined;
  return fromLatin1(bytes);
}
