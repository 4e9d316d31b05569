import type { RequestArguments } from './server-reply.js';

/** An upper bound for the type byte, length and line breaks of an array or bulk string. */
const maxFramingBytes = 16;

/** Encodes a command as a RESP array of bulk strings. */
export function requestBytes(args: RequestArguments): Buffer {
  let capacity = maxFramingBytes;
  // A UTF-16 code unit takes at most three bytes in UTF-8.
  for (const arg of args) capacity += maxFramingBytes + (typeof arg === 'string' ? 3 * arg.length : arg.length);
  const bytes = Buffer.allocUnsafe(capacity);
  let at = bytes.write(`*${args.length}\r\n`, 'latin1');
  for (const arg of args) {
    const isText = typeof arg === 'string';
    at += bytes.write(`$${isText ? Buffer.byteLength(arg) : arg.length}\r\n`, at, 'latin1');
    if (isText) at += bytes.write(arg, at);
    else {
      bytes.set(arg, at);
      at += arg.length;
    }
    bytes[at++] = 0x0d;
    bytes[at++] = 0x0a;
  }
  return bytes.subarray(0, at);
}
