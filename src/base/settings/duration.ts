import { show } from './argument.ts';
import { ArgumentError } from './argument-error.ts';

const unitMs: Readonly<Record<string, number>> = { ms: 1, s: 1e3, m: 6e4, h: 36e5, d: 864e5, w: 6048e5 };
/** Accepted names of the units. */
const unitAliases: Readonly<Record<string, string>> = {
  millisecond: 'ms',
  milliseconds: 'ms',
  sec: 's',
  secs: 's',
  second: 's',
  seconds: 's',
  min: 'm',
  mins: 'm',
  minute: 'm',
  minutes: 'm',
  hr: 'h',
  hrs: 'h',
  hour: 'h',
  hours: 'h',
  day: 'd',
  days: 'd',
  week: 'w',
  weeks: 'w',
};

/**
 * Parses a duration such as `1500`, `250ms`, `1.5s`, `5 min`, `1h30m`, `2 days` or `1w` to milliseconds. A leading
 * minus sign makes the result negative. Returns undefined if the text is not a duration. Runs in linear time.
 */
export function durationMs(text: string): number | undefined {
  const trimmed = text.trim();
  const sign = trimmed.startsWith('-') ? -1 : 1;
  const unsignedText = sign < 0 ? trimmed.slice(1) : trimmed;
  if (/^\d+(?:\.\d+)?$/.test(unsignedText)) return sign * Number(unsignedText);
  const componentPattern = /(\d+(?:\.\d+)?)\s*([a-z]+)\s*/y;
  let totalMs = 0;
  while (componentPattern.lastIndex < unsignedText.length) {
    const [, number, word = ''] = componentPattern.exec(unsignedText) ?? [];
    const unit = Object.hasOwn(unitAliases, word) ? unitAliases[word]! : word;
    if (!Object.hasOwn(unitMs, unit)) return undefined;
    totalMs += Number(number) * unitMs[unit]!;
  }
  return unsignedText === '' ? undefined : sign * totalMs;
}

/** The `usualMs` to pass to `missingUnitWarning` for a TTL. */
export const usualTtlMs = 86_400_000;

/** Returns a warning if a unitless number is far below the usual value, and so was probably meant in seconds. */
export function missingUnitWarning(name: string, text: string, usualMs: number): string | undefined {
  const number = Number(text);
  if (!(number > 0 && number < usualMs / 10)) return undefined;
  return unitWarning(name, number);
}

/** Formats the warning about a missing unit. Pass `quote` if the duration is written as a string in source code. */
export function unitWarning(name: string, ms: number, quote = ''): string {
  return `${name} has no unit, so it means ${ms} milliseconds; write ${quote}${ms}s${quote} for seconds, or ${quote}${ms}ms${quote}`;
}

/** A `Temporal.Duration`, described so that a program needs no Temporal types. */
export interface TemporalDuration {
  readonly [Symbol.toStringTag]: 'Temporal.Duration';
}

/** Milliseconds, a number with a unit such as `'30s'`, or a `Temporal.Duration` without years or months. */
export type Duration = number | string | TemporalDuration;

/** Whether an argument that is either a duration or an object of options is a duration. */
export function isDuration(value: unknown): value is Duration {
  if (typeof value !== 'object') return typeof value === 'string' || typeof value === 'number';
  return (value as Partial<TemporalDuration> | null)?.[Symbol.toStringTag] === 'Temporal.Duration';
}

function temporalMs(duration: Temporal.Duration, option: string): number {
  if (duration.years !== 0 || duration.months !== 0)
    throw new ArgumentError(`${option} must have no years or months, whose length varies, got ${duration}; use days`);
  return duration.with({ weeks: 0, days: duration.days + 7 * duration.weeks }).total('milliseconds');
}

/**
 * Converts a duration to milliseconds. Throws an `ArgumentError` that names the option, its value and what is allowed.
 */
export function toDurationMs(duration: Duration, option: string): number {
  if (typeof duration === 'number' && !Number.isNaN(duration)) return duration;
  if (typeof duration === 'object' && isDuration(duration)) return temporalMs(duration as Temporal.Duration, option);
  const ms = typeof duration === 'string' ? durationMs(duration) : undefined;
  // Reject a numeric string without a unit, because some libraries interpret it as seconds.
  if (ms !== undefined && ms !== 0 && /^[-\s\d.]+$/.test(duration as string))
    throw new ArgumentError(
      `${option} must be a number of milliseconds or a string with a unit such as '60s', got ${show(duration)}`,
    );
  if (ms === undefined) {
    const isDate = Object.prototype.toString.call(duration) === '[object Date]';
    const got = isDate ? 'a Date; for a point in time, pass date - Date.now()' : show(duration);
    throw new ArgumentError(
      `${option} must be a number of milliseconds or a string such as '30s', '5 min' or '1h30m', got ${got}`,
    );
  }
  return ms;
}

/** Whether a duration was probably meant in seconds, such as 30, 300 or 86400, but not 250 or 60000. */
export function looksLikeSeconds(duration: Duration): duration is number {
  if (typeof duration !== 'number' || !Number.isInteger(duration) || duration <= 0) return false;
  if (duration < 100) return true;
  // Look for whole minutes, days or hours, expressed in seconds, that are not also round numbers of milliseconds.
  if (duration < 7_200) return duration % 60 === 0 && duration % 500 !== 0;
  if (duration % 86_400 === 0) return duration % 60_000 !== 0;
  return duration % 3_600 === 0 && duration % 1_000 !== 0;
}
