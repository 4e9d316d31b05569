import { fromShortAscii } from '@dcache/base';
import { DcacheError, parseInteger, type Reply, ReplyType, RespError } from '@dcache/protocol/commands';
import { toError } from './errors.js';

export const syntaxError = (): RespError => new RespError('ERR syntax error');
export const wrongType = (): RespError =>
  new RespError('WRONGTYPE Operation against a key holding the wrong kind of value');
export const wrongArity = (name: string): RespError =>
  new RespError(`ERR wrong number of arguments for '${name}' command`);
const notInteger = 'ERR value is not an integer or out of range';

/** No name of an option is as long. */
const maxWordBytes = 256;

/** The beginning of an argument in upper case, for the names of options. */
export function word(argument: Uint8Array | undefined): string {
  if (argument === undefined) return '';
  return textOf(argument.length > maxWordBytes ? argument.subarray(0, maxWordBytes) : argument).toUpperCase();
}

export function textOf(bytes: Uint8Array): string {
  return fromShortAscii(bytes) ?? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}

/** An argument as a string of C, which ends at a zero byte. Redis reads cursors and the ids of streams so. */
export function stringOf(bytes: Uint8Array): string {
  const end = bytes.indexOf(0);
  return textOf(end === -1 ? bytes : bytes.subarray(0, end));
}

/** A signed 64-bit integer. Throws a `RespError` with the message. */
export function integer(argument: Uint8Array | undefined, message: string = notInteger): bigint {
  const value = argument && parseInteger(argument);
  if (value === undefined) throw new RespError(message);
  return value;
}

/** A count or position. One that is too large for an exact number becomes the nearest exact number: no collection is that long. */
export function count(argument: Uint8Array | undefined): number {
  return Math.max(-Number.MAX_SAFE_INTEGER, Math.min(Number(integer(argument)), Number.MAX_SAFE_INTEGER));
}

/** A time limit in milliseconds. Throws a `RespError`. */
export function timeoutOf(argument: Uint8Array | undefined): number {
  const ms = Number(integer(argument, 'ERR timeout is not an integer or out of range'));
  if (ms < 0) throw new RespError('ERR timeout is negative');
  return ms;
}

/** The error of `SORT`. */
export function notDouble(): RespError {
  return new RespError("ERR One or more scores can't be converted into double");
}

/** Throws the errors that every command has in common. */
export function checkRefused(reply: Reply): void {
  if (reply.type === ReplyType.full) throw new RespError("OOM command not allowed when used memory > 'maxmemory'.");
  if (reply.type === ReplyType.tooLarge)
    throw new RespError('ERR string exceeds maximum allowed size (proto-max-bulk-len)');
  if (reply.type === ReplyType.sessionExpired)
    throw toError(new DcacheError('unknown-outcome', 'the response was lost'));
  if (reply.type === ReplyType.wrongType) throw wrongType();
  if (reply.type !== ReplyType.notInteger) return;
  if (reply.count === 3) throw notDouble();
  if (reply.count === 2) throw new RespError('ERR resulting score is not a number (NaN)');
  throw new RespError(reply.count === 1 ? 'ERR increment or decrement would overflow' : notInteger);
}

/** The result of `parse`, or undefined if the arguments are wrong. For questions before a command runs, which then reports the error. */
export function ifValid<Result>(parse: () => Result): Result | undefined {
  try {
    return parse();
  } catch {
    return undefined;
  }
}
