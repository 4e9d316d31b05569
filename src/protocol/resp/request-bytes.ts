import type { RequestArguments } from './server-reply.ts';

/** An upper bound for the type byte, length and line breaks of an array or bulk string. */
const maxFramingBytes = 16;
const asterisk = 0x2a;
const dollarSign = 0x24;
const digitZero = 0x30;
const maxAsciiCode = 0x7f;
/** Up to this length, a loop copies text faster than a call into Node.js. */
const maxLoopLength = 32;

/** Encodes a command as a RESP array of bulk strings. */
export function requestBytes(args: RequestArguments): Buffer {
  return pipelineBytes([args]);
}

/** Encodes several commands into one buffer. */
export function pipelineBytes(commands: readonly RequestArguments[]): Buffer {
  let capacity = maxFramingBytes * commands.length;
  // A UTF-16 code unit takes at most three bytes in UTF-8.
  for (const args of commands)
    for (const arg of args) capacity += maxFramingBytes + (typeof arg === 'string' ? 3 * arg.length : arg.length);
  const bytes = Buffer.allocUnsafe(capacity);
  let at = 0;
  for (const args of commands) {
    at = writeLength(bytes, at, asterisk, args.length);
    for (const arg of args) {
      if (typeof arg === 'string') at = writeText(bytes, at, arg);
      else {
        at = writeLength(bytes, at, dollarSign, arg.length);
        bytes.set(arg, at);
        at += arg.length;
      }
      at = writeLineEnd(bytes, at);
    }
  }
  return bytes.subarray(0, at);
}

/** Writes a bulk string without its last line break. Like the functions below, returns the position after it. */
function writeText(bytes: Buffer, at: number, text: string): number {
  if (text.length <= maxLoopLength) {
    const start = writeLength(bytes, at, dollarSign, text.length);
    let count = 0;
    for (; count < text.length && text.charCodeAt(count) <= maxAsciiCode; count++)
      bytes[start + count] = text.charCodeAt(count);
    if (count === text.length) return start + count;
  }
  const start = writeLength(bytes, at, dollarSign, Buffer.byteLength(text));
  return start + bytes.write(text, start);
}

function writeLength(bytes: Buffer, at: number, type: number, length: number): number {
  bytes[at] = type;
  let lastDigitAt = at + 1;
  for (let limit = 10; limit <= length; limit *= 10) lastDigitAt++;
  for (let digitAt = lastDigitAt; digitAt > at; digitAt--, length = Math.floor(length / 10))
    bytes[digitAt] = digitZero + (length % 10);
  return writeLineEnd(bytes, lastDigitAt + 1);
}

function writeLineEnd(bytes: Buffer, at: number): number {
  bytes[at] = 0x0d;
  bytes[at + 1] = 0x0a;
  return at + 2;
}
