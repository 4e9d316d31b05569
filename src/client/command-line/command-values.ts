import { InvalidArgumentError, Option } from 'commander';
import { missingUnitWarning, parseSize, usualTtlMs } from '#base';
import { DcacheError, isInteger64, maxDurationMs, parseDuration, ReadLevel } from '#protocol';
import { printHint } from '../output/output.ts';

/* Parsers for the arguments and options of `dcache-client`. They throw Commander's `InvalidArgumentError`. */

const msPerDay = 86_400_000;

export function levelOption(): Option {
  return new Option('--consistency <level>', "read consistency level; defaults to the server's setting").choices(
    Object.values(ReadLevel),
  );
}

/** Creates an option whose value is a duration. `flags` uses Commander's syntax, such as `--timeout <time>`. */
export function durationOption(flags: string, description: string, defaultMs: number, minMs?: number): Option {
  const parse = durationWithWarning(flags.split(' ')[0]!, defaultMs, minMs);
  return new Option(flags, description).argParser(parse).default(defaultMs, `${defaultMs / 1_000}s`);
}

/** Parses a TTL into milliseconds, or returns Infinity for `none`. Prints a warning if a unit seems to be missing. */
export function parseTtl(text: string): number {
  return text === 'none' ? Number.POSITIVE_INFINITY : durationWithWarning('the TTL', usualTtlMs)(text);
}

/** Returns a duration parser that warns about a probably missing unit. `usualMs` is a typical value of the setting. */
function durationWithWarning(name: string, usualMs: number, minMs?: number): (text: string) => number {
  return (text) => {
    const ms = durationParser(minMs)(text);
    const warning = missingUnitWarning(name, text, usualMs);
    if (warning) printHint(warning);
    return ms;
  };
}

export function sizeParser(maxBytes: number): (text: string) => number {
  return (text) => countParser(maxBytes)(String(parseSize(text)));
}

export function durationParser(minMs = 1): (text: string) => number {
  const minText = minMs === 1 ? 'above 0' : `at least ${minMs}ms`;
  return (text) => {
    try {
      const ms = parseDuration(text, 'it');
      if (ms >= minMs) return ms;
    } catch (error) {
      if (!(error instanceof DcacheError)) throw error;
    }
    throw new InvalidArgumentError(
      `it must be a duration such as 30s (units: ms, s, m, h, d, w; default ms), ${minText} and at most ${maxDurationMs / msPerDay}d.`,
    );
  };
}

export function parseRevision(text: string): number {
  if (!/^\d{1,16}$/.test(text) || !Number.isSafeInteger(Number(text)))
    throw new InvalidArgumentError('it must be a revision printed by get --json or set --json.');
  return Number(text);
}

export function countParser(max: number, min = 1): (text: string) => number {
  return (text) => {
    const value = /^\d{1,9}$/.test(text) ? Number(text) : Number.NaN;
    if (!(value >= min && value <= max)) throw new InvalidArgumentError(`it must be from ${min} to ${max}.`);
    return value;
  };
}

export function parseInt64(text: string): bigint {
  const value = /^[+-]?\d{1,19}$/.test(text) ? BigInt(text) : undefined;
  if (value === undefined || !isInteger64(value)) throw new InvalidArgumentError('it must be a 64-bit integer.');
  return value;
}
