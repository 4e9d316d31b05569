import { tryFromUtf8, utf8 } from '#base';

const maxShortTextBytes = 24;
/** An invalid byte (0x80 to 0xff) is escaped by adding it to this code unit. */
const escapeBase = 0xdc00;

/**
 * Decodes a Go string, which can contain any bytes. A member's name need not be UTF-8, and replacing invalid bytes
 * would change it. As in Python's PEP 383, each byte that is not part of valid UTF-8 becomes the lone surrogate U+DC00
 * + byte. Encoding restores the byte.
 */
export function decodeText(bytes: Uint8Array): string {
  // Most names and keys are short ASCII. For these, a loop is faster than a decoder.
  if (bytes.length <= maxShortTextBytes) {
    let ascii = '';
    for (const byte of bytes) {
      if (byte >= 0x80) return decodeGeneral(bytes);
      ascii += String.fromCharCode(byte);
    }
    return ascii;
  }
  return decodeGeneral(bytes);
}

/** Encodes UTF-8, restoring the invalid bytes that `decodeText` escaped as lone surrogates. */
export function encodeText(text: string): Uint8Array {
  return /[\udc80-\udcff]/.test(text) ? encodeEscaped(text) : utf8(text);
}

function decodeGeneral(bytes: Uint8Array): string {
  return tryFromUtf8(bytes) ?? decodeEscaped(bytes);
}

function decodeEscaped(bytes: Uint8Array): string {
  let text = '';
  for (let at = 0; at < bytes.length;) {
    const byte = bytes[at]!;
    const length = sequenceLength(byte);
    const character = length === 0 ? undefined : tryFromUtf8(bytes.subarray(at, at + length));
    if (character === undefined || at + length > bytes.length) {
      text += String.fromCharCode(escapeBase + byte);
      at += 1;
    } else {
      text += character;
      at += length;
    }
  }
  return text;
}

/** The length of the UTF-8 sequence that starts with this byte, or 0 if no valid sequence does. */
function sequenceLength(leadByte: number): number {
  if (leadByte < 0x80) return 1;
  if (leadByte < 0xc2) return 0;
  if (leadByte < 0xe0) return 2;
  if (leadByte < 0xf0) return 3;
  return leadByte < 0xf5 ? 4 : 0;
}

function encodeEscaped(text: string): Uint8Array {
  const bytes: number[] = [];
  for (const character of text) {
    const code = character.charCodeAt(0);
    if (character.length === 1 && code >= 0xdc80 && code <= 0xdcff) bytes.push(code - escapeBase);
    else bytes.push(...utf8(character));
  }
  return Uint8Array.from(bytes);
}
