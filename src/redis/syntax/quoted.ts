// Arguments as MONITOR shows them: in quotes, with escapes for all bytes that are not printable ASCII characters.

const space = 0x20;
const doubleQuote = 0x22;

const escapes: Readonly<Record<string, string>> = {
  '\n': '\\n',
  '\r': '\\r',
  '\t': '\\t',
  '\x07': '\\a',
  '\b': '\\b',
  '"': '\\"',
  '\\': '\\\\',
};

/** For each byte, its text of up to four characters as a little-endian number, and the length of that text. */
const escapedTexts = new Uint32Array(256);
const escapedLengths = new Uint8Array(256);
for (let byte = 0; byte < 256; byte++) {
  const plain = String.fromCharCode(byte);
  const text = escapes[plain] ?? (byte >= 0x20 && byte < 0x7f ? plain : `\\x${byte.toString(16).padStart(2, '0')}`);
  escapedTexts[byte] = Buffer.from(text.padEnd(4)).readUInt32LE();
  escapedLengths[byte] = text.length;
}

export function quote(argument: Uint8Array): string {
  // Remove the line's leading space and its CRLF.
  return formatQuotedLine('', [argument]).toString('latin1').slice(1, -2);
}

/** Builds a line from `head` and the quoted arguments, separated by spaces and terminated by CRLF. */
export function formatQuotedLine(head: string, args: readonly Uint8Array[]): Buffer {
  let size = Buffer.byteLength(head) + 2;
  for (const arg of args) size += quotedLength(arg) + 1;
  const line = Buffer.allocUnsafe(size);
  const view = new DataView(line.buffer, line.byteOffset, size);
  let at = line.write(head);
  for (const arg of args) {
    line[at++] = space;
    line[at++] = doubleQuote;
    at = putEscaped(arg, view, at);
    line[at++] = doubleQuote;
  }
  line.write('\r\n', at);
  return line;
}

function quotedLength(bytes: Uint8Array): number {
  let length = 2;
  for (let i = 0; i < bytes.length; i++) length += escapedLengths[bytes[i]!]!;
  return length;
}

/**
 * Writes the escaped bytes and returns the end offset. Each store is four bytes wide, so it may spill into the space
 * for the closing quote and CRLF.
 */
function putEscaped(bytes: Uint8Array, view: DataView, at: number): number {
  for (let i = 0; i < bytes.length; i++) {
    view.setUint32(at, escapedTexts[bytes[i]!]!, true);
    at += escapedLengths[bytes[i]!]!;
  }
  return at;
}
