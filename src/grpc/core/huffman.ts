/**
 * Code lengths in bits for the symbols 0 to 255 and for end-of-string (RFC 7541 Appendix B). The code is canonical:
 * codes of one length are consecutive numbers in the order of their symbols, and longer codes follow shorter ones. So
 * the lengths define the whole table.
 */
const codeLengths: readonly number[] = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28, 28, 28, 28, 28, 28,
  28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10,
  13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6,
  5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6, 7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23,
  22, 23, 23, 23, 23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22, 22,
  23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22, 23, 22, 22, 23, 26, 26,
  20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27, 27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27,
  27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25, 24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27,
  27, 27, 27, 26, 30,
];

const endOfString = 256;
const maxCodeLength = 30;

/** Symbols in the order of their codes. */
const sortedSymbols: readonly number[] = codeLengths
  .map((_, symbol) => symbol)
  .sort((a, b) => codeLengths[a]! - codeLengths[b]! || a - b);
/** For each code length: the first code, its symbol's index in `sortedSymbols`, and the number of codes. */
const firstCode = new Float64Array(maxCodeLength + 1);
const firstSymbolIndex = new Uint16Array(maxCodeLength + 1);
const codeCounts = new Uint16Array(maxCodeLength + 1);
/** Lookup table for the next eight bits. For a code of at most eight bits, contains symbol × 16 + length, else 0. */
const shortCodes = new Uint16Array(256);

// Fill the tables by assigning the codes in canonical order.
{
  let code = 0;
  let at = 0;
  for (let length = 1; length <= maxCodeLength; length++) {
    firstCode[length] = code;
    firstSymbolIndex[length] = at;
    while (at < sortedSymbols.length && codeLengths[sortedSymbols[at]!] === length) {
      if (length <= 8)
        shortCodes.fill(sortedSymbols[at]! * 16 + length, code << (8 - length), (code + 1) << (8 - length));
      code++;
      at++;
      codeCounts[length]!++;
    }
    code *= 2;
  }
}

/**
 * Decodes `bytes[start, end)` to a string with one character per byte. Undefined for invalid code: padding of eight or
 * more bits, padding with zeros, or an end-of-string symbol (RFC 7541 §5.2).
 */
export function huffmanDecode(bytes: Uint8Array, start: number, end: number): string | undefined {
  let text = '';
  /** Undecoded bits. There can be up to 37, which is too many for bitwise operators. */
  let bits = 0;
  let bitCount = 0;
  let at = start;
  for (;;) {
    while (bitCount < 8 && at < end) {
      bits = bits * 256 + bytes[at++]!;
      bitCount += 8;
    }
    if (bitCount === 0) return text;
    // Peek at the next eight bits, padded with ones at the end of the input.
    const nextByte =
      bitCount >= 8 ? Math.floor(bits / 2 ** (bitCount - 8)) : bits * 2 ** (8 - bitCount) + (2 ** (8 - bitCount) - 1);
    const tableEntry = shortCodes[nextByte]!;
    const length = tableEntry & 15;
    if (length > 0 && length <= bitCount) {
      text += String.fromCharCode(tableEntry >> 4);
      bitCount -= length;
      bits %= 2 ** bitCount;
      continue;
    }
    // Fewer than eight bits are left, and all are ones: they are padding.
    if (bitCount < 8) return bits === 2 ** bitCount - 1 ? text : undefined;
    // The code is too long for the lookup table, so try each longer length in turn.
    for (let codeLength = 9; ; codeLength++) {
      if (codeLength > maxCodeLength) return undefined;
      while (bitCount < codeLength) {
        // The input ends in the middle of a code. At least eight bits are left, so they cannot be padding.
        if (at >= end) return undefined;
        bits = bits * 256 + bytes[at++]!;
        bitCount += 8;
      }
      const offset = Math.floor(bits / 2 ** (bitCount - codeLength)) - firstCode[codeLength]!;
      if (offset < 0 || offset >= codeCounts[codeLength]!) continue;
      const symbol = sortedSymbols[firstSymbolIndex[codeLength]! + offset]!;
      if (symbol === endOfString) return undefined;
      text += String.fromCharCode(symbol);
      bitCount -= codeLength;
      bits %= 2 ** bitCount;
      break;
    }
  }
}
