// Values at which the encoding of a field changes, for properties of codecs.

/** The limits of the sizes of a varint, and of integers of 31, 32 and 53 bits. */
export const boundaryIntegers: readonly number[] = [
  0,
  1,
  127,
  128,
  16_383,
  16_384,
  2 ** 31 - 1,
  2 ** 31,
  2 ** 32,
  2 ** 53 - 1,
];

/** Texts around the limits of the fast paths, with a byte order mark, and with characters of each size. */
export const boundaryTexts: readonly string[] = [
  '',
  '\0',
  '\ufeffa',
  'é€\u{1f600}',
  'x'.repeat(63),
  'x'.repeat(64),
  'é'.repeat(64),
];

/**
 * Maps any natural number to a Unicode character. Use `fc.nat().map(toCharacter)` as the unit of random strings:
 * fast-check's own unit `binary` takes most of a second to initialize in each process.
 */
export function toCharacter(number: number): string {
  const surrogateCount = 0x800;
  const index = number % (0x110000 - surrogateCount);
  return String.fromCodePoint(index < 0xd800 ? index : index + surrogateCount);
}
