/** JSON's syntax characters, as bytes. */
export const Char = {
  quote: 0x22,
  comma: 0x2c,
  minus: 0x2d,
  zero: 0x30,
  colon: 0x3a,
  arrayBegin: 0x5b,
  backslash: 0x5c,
  arrayEnd: 0x5d,
  objectBegin: 0x7b,
  objectEnd: 0x7d,
} as const;

/** The characters that have a short escape, and the letters of these escapes. */
export const escapedCharacters = '"\\/\b\f\n\r\t';
export const escapeLetters = '"\\/bfnrt';
