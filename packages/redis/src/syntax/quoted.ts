// Arguments as MONITOR shows them: in quotes, with escapes for all bytes that are not printable ASCII characters.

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
const texts = new Uint32Array(256);
const lengths = new Uint8Array(256);
for (let byte = 0; byte < 256; byte++) {
  const plain = String.fromCharCode(byte);
  const text = escapes[plain] ?? (byte >= 0x20 && byte < 0x7f ? plain : `\\x${byte.toString(16).padStart(2, '0')}`);
  texts[byte] = Buffer.from(text.padEnd(4)).readUInt32LE();
  lengths[byte] = text.length;
}

export function quoted(argument: Uint8Array): string {
  return quotedLine('', [argument]).toString('latin1').slice(1, -2);
}

/** `head`, then a space and the quoted form of each argument, and CRLF. It takes a few nanoseconds for each byte. */
export function quotedLine(head: string, args: readonly Uint8Array[]): Buffer {
  let size = Buffer.byteLength(head) + 2;
  for (const one of args) size += quotedLength(one) + 1;
  const line = Buffer.allocUnsafe(size);
  const view = new DataView(line.buffer, line.byteOffset, size);
  let at = line.write(head);
  for (const one of args) {
    line[at++] = 0x20;
    line[at++] = 0x22;
    at = putEscaped(one, view, at);
    line[at++] = 0x22;
  }
  line.write('\r\n', at);
  return line;
}

function quotedLength(bytes: Uint8Array): number {
  let length = 2;
  for (let i = 0; i < bytes.length; i++) length += lengths[bytes[i]!]!;
  return length;
}

/** Always writes four bytes. The closing quote and CRLF leave room for the excess. */
function putEscaped(bytes: Uint8Array, view: DataView, at: number): number {
  for (let i = 0; i < bytes.length; i++) {
    view.setUint32(at, texts[bytes[i]!]!, true);
    at += lengths[bytes[i]!]!;
  }
  return at;
}
