import { fromShortAscii } from '#base';
import { DcacheError, evictionAdvice, parseInteger, type Reply, ReplyType, RespError } from '#protocol/commands';
import { toError } from './errors.ts';

export const syntaxError = (): RespError => new RespError('ERR syntax error');
export const wrongType = (): RespError =>
  new RespError('WRONGTYPE Operation against a key holding the wrong kind of value');
export const wrongArity = (name: string): RespError =>
  new RespError(`ERR wrong number of arguments for '${name}' command`);
const notIntegerMessage = 'ERR value is not an integer or out of range';

/** Longer than any option name. */
const maxWordBytes = 256;

/** Returns an argument in uppercase, truncated to `maxWordBytes`, for matching option names. */
export function keywordOf(argument: Uint8Array | undefined): string {
  if (argument === undefined) return '';
  return textOf(argument.length > maxWordBytes ? argument.subarray(0, maxWordBytes) : argument).toUpperCase();
}

export function textOf(bytes: Uint8Array): string {
  return fromShortAscii(bytes) ?? Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
}

/** Decodes an argument up to its first NUL byte, as Redis does for cursors and stream IDs. */
export function cStringOf(bytes: Uint8Array): string {
  const end = bytes.indexOf(0);
  return textOf(end === -1 ? bytes : bytes.subarray(0, end));
}

/** Parses a signed 64-bit integer. Throws a `RespError` with `message` if it is invalid. */
export function requireInteger(argument: Uint8Array | undefined, message: string = notIntegerMessage): bigint {
  const value = argument && parseInteger(argument);
  if (value === undefined) throw new RespError(message);
  return value;
}

/** Parses a count or index, clamped to the safe integer range. No collection is large enough for this to matter. */
export function parseCount(argument: Uint8Array | undefined): number {
  return Math.max(-Number.MAX_SAFE_INTEGER, Math.min(Number(requireInteger(argument)), Number.MAX_SAFE_INTEGER));
}

/** Parses a timeout in milliseconds. Throws a `RespError` unless it is a non-negative integer. */
export function parseTimeoutMs(argument: Uint8Array | undefined): number {
  const ms = Number(requireInteger(argument, 'ERR timeout is not an integer or out of range'));
  if (ms < 0) throw new RespError('ERR timeout is negative');
  return ms;
}

/** Creates the error for a `SORT` weight that is not a number. */
export function notDouble(): RespError {
  return new RespError("ERR One or more scores can't be converted into double");
}

/** The meanings of `count` in a reply of type `ReplyType.notInteger`. */
const NumberFault = { overflow: 1, nanScore: 2, invalidSortWeight: 3 } as const;

/** Throws the matching Redis error if a write was rejected. */
export function throwIfRejected(reply: Reply): void {
  if (reply.type === ReplyType.full)
    throw new RespError(`OOM command not allowed when used memory > 'maxmemory'. ${evictionAdvice()}`);
  if (reply.type === ReplyType.tooLarge)
    throw new RespError('ERR string exceeds maximum allowed size (proto-max-bulk-len)');
  if (reply.type === ReplyType.sessionExpired)
    throw toError(new DcacheError('unknown-outcome', 'the response was lost'));
  if (reply.type === ReplyType.wrongType) throw wrongType();
  if (reply.type !== ReplyType.notInteger) return;
  if (reply.count === NumberFault.invalidSortWeight) throw notDouble();
  if (reply.count === NumberFault.nanScore) throw new RespError('ERR resulting score is not a number (NaN)');
  throw new RespError(
    reply.count === NumberFault.overflow ? 'ERR increment or decrement would overflow' : notIntegerMessage,
  );
}

/**
 * Returns the result of `parse`, or undefined if it throws. Use this to inspect arguments before a command runs; the
 * command itself then reports the error.
 */
export function ifValid<Result>(parse: () => Result): Result | undefined {
  try {
    return parse();
  } catch {
    return undefined;
  }
}
