import { noBytes, utf8 } from '#base';
import { type Limits, RespError } from '#protocol/commands';
import type { Arguments, RespCommand } from '#redis';
import { bitfieldEndOffset, checkSize, keysIn, keywordOf } from '#redis';

/** The default maximum size of a Redis string, 512 MiB. */
const engineMaxValueBytes = 2 ** 29;
const tooLong = 'ERR string exceeds maximum allowed size (proto-max-bulk-len)';

/** Appends ARGV[1] to the value at KEYS[1], unless the result would exceed the size limit in ARGV[2]. */
const appendScript = `
local length = redis.pcall('STRLEN', KEYS[1])
-- The key has the wrong type. Returning the error instead of raising it preserves its message.
if type(length) == 'table' then return length end
if length + #ARGV[1] > tonumber(ARGV[2]) then return redis.error_reply('${tooLong}') end
return redis.call('APPEND', KEYS[1], ARGV[1])
`;

/**
 * Enforces this node's size limits, because the engine allows larger values. Returns the command to run, or throws a
 * `RespError` if a limit is exceeded.
 */
export function enforceLimits(command: RespCommand, args: Arguments, limits: Limits): Arguments {
  const { kind, name, group } = command;
  // Scripts are subject only to the engine's own limits.
  if (kind === 'read' || kind === 'session' || group === 'scripting') return args;
  const { maxValueBytes } = limits;
  for (const key of keysIn(command, args) ?? []) checkSize(key, undefined, limits);
  for (const arg of args) checkSize(noBytes, arg, limits);
  const endBytes = writeEndOffset(name, args);
  // Beyond the engine's own maximum offset, let the engine report its error.
  if (endBytes > maxValueBytes && endBytes <= engineMaxValueBytes) throw new RespError(tooLong);
  if (name !== 'append') return args;
  return [utf8('EVAL'), utf8(appendScript), utf8('1'), args[1]!, args[2]!, utf8(`${maxValueBytes}`)];
}

/** Returns the offset after the last byte that SETRANGE, SETBIT or BITFIELD writes, or 0 for any other command. */
function writeEndOffset(name: string, args: Arguments): number {
  if (name === 'setrange' && args[3]!.length > 0) return Number(keywordOf(args[2])) + args[3]!.length;
  if (name === 'setbit') return Math.floor(Number(keywordOf(args[2])) / 8) + 1;
  // The engine checks only where a field begins, so it accepts one that ends a few bytes beyond its maximum size.
  if (name === 'bitfield') return Math.min(bitfieldEndOffset(args), engineMaxValueBytes);
  return 0;
}
