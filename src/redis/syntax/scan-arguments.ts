import { RespError } from '#protocol/commands';
import { cStringOf, keywordOf, requireInteger, syntaxError, textOf } from './arguments.ts';
import type { Arguments } from './command-spec.ts';
import { checkPattern, limitedMatcher } from './glob.ts';

/** Maximum COUNT for one page of SCAN and related commands. */
const maxPageSize = 10_000;
const defaultPageSize = 10;

export interface ScanOptions {
  /** Tests the pattern, if there is one. Throws a `RespError` if the page takes too long. */
  readonly isMatch: ((name: Uint8Array) => boolean) | undefined;
  readonly count: number;
  /** The TYPE filter, in lowercase. */
  readonly type: string | undefined;
  readonly omitsValues: boolean;
}

/** Parses a scan cursor. Throws a `RespError` unless it is an unsigned 64-bit integer. */
export function parseCursor(argument: Uint8Array): number {
  const text = cStringOf(argument);
  // Allow a plus sign and leading zeros, followed by at most 20 significant digits.
  const [, digits] = /^\+?0*([1-9]\d{0,19}|0)$/.exec(text) ?? [];
  if (digits === undefined || (digits.length === 20 && BigInt(digits) >= 2n ** 64n))
    throw new RespError('ERR invalid cursor');
  return Math.min(Number(digits), Number.MAX_SAFE_INTEGER);
}

/**
 * Parses the options of SCAN, HSCAN, SSCAN or ZSCAN, starting at index `from`. `extraOption` is the option that the
 * command accepts in addition to MATCH and COUNT.
 */
export function parseScanOptions(args: Arguments, from: number, extraOption?: 'TYPE' | 'NOVALUES'): ScanOptions {
  let pattern: Uint8Array | undefined;
  let count = defaultPageSize;
  let type: string | undefined;
  let omitsValues = false;
  for (let at = from; at < args.length; at++) {
    const option = keywordOf(args[at]);
    if (option === 'NOVALUES') {
      if (extraOption !== option) throw new RespError('ERR NOVALUES option can only be used in HSCAN');
      omitsValues = true;
      continue;
    }
    const value = args[++at];
    if (!value) throw syntaxError();
    if (option === 'MATCH') {
      checkPattern(value);
      pattern = value;
    } else if (option === 'TYPE' && extraOption === option) type = textOf(value).toLowerCase();
    else if (option === 'COUNT') {
      count = Number(requireInteger(value));
      if (count < 1) throw syntaxError();
    } else throw syntaxError();
  }
  const isMatch = pattern && limitedMatcher(pattern, 'use a smaller COUNT or a shorter pattern');
  return { isMatch, count: Math.min(count, maxPageSize), type, omitsValues };
}
