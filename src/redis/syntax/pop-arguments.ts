import { parseInteger, RespError } from '#protocol/commands';
import { keywordOf, parseCount, requireInteger, syntaxError } from './arguments.ts';
import type { Arguments } from './command-spec.ts';

/** The arguments of LMPOP, ZMPOP, BLMPOP and BZMPOP. */
export interface PopArguments {
  readonly keys: Arguments;
  /** Whether to pop from the tail of a list, or from the highest scores of a sorted set. */
  readonly isReverse: boolean;
  readonly maxCount: number;
}

/**
 * Parses `numkeys key ... side [COUNT count]`, starting at `at`. `sides` maps each side's name to `isReverse`. Throws a
 * `RespError`.
 */
export function parsePopArguments(args: Arguments, at: number, sides: Readonly<Record<string, boolean>>): PopArguments {
  const keyCount = Number(parseInteger(args[at]!) ?? 0n);
  if (keyCount <= 0) throw new RespError('ERR numkeys should be greater than 0');
  const end = at + 1 + keyCount;
  const side = keywordOf(args[end]);
  if (!Object.hasOwn(sides, side)) throw syntaxError();
  const rest = args.slice(end + 1);
  if (rest.length !== 0 && (rest.length !== 2 || keywordOf(rest[0]) !== 'COUNT')) throw syntaxError();
  const maxCount = rest[1] ? Number(parseInteger(rest[1]) ?? 0n) : 1;
  if (maxCount <= 0) throw new RespError('ERR count should be greater than 0');
  return {
    keys: args.slice(at + 1, end),
    isReverse: sides[side]!,
    maxCount: Math.min(maxCount, Number.MAX_SAFE_INTEGER),
  };
}

/** Parses the count of LPOP, SPOP and ZPOPMIN. Throws a `RespError`. */
export function parsePopCount(argument: Uint8Array): number {
  const popCount = Number(parseInteger(argument) ?? -1n);
  if (popCount < 0) throw new RespError('ERR value is out of range, must be positive');
  return Math.min(popCount, Number.MAX_SAFE_INTEGER);
}

/** Parses a count that can be negative, such as HRANDFIELD's count or LPOS's rank. Throws a `RespError`. */
export function parseSignedCount(argument: Uint8Array): number {
  const max = 2n ** 63n - 1n;
  if (requireInteger(argument) < -max)
    throw new RespError(`ERR value is out of range, value must between -${max} and ${max}`);
  return parseCount(argument);
}
