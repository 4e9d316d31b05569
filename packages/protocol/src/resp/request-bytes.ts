import type { RequestArguments } from './server-reply.js';

/** Encodes a command as a RESP array of bulk strings. */
export function requestBytes(args: RequestArguments): Buffer {
  let length = 16;
  for (const arg of args) length += 16 + (typeof arg === 'string' ? 3 * arg.length : arg.length);
  const bytes = Buffer.allocUnsafe(length);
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
