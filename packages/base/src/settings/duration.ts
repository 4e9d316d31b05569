const unitMs: Readonly<Record<string, number>> = { ms: 1, s: 1e3, m: 6e4, h: 36e5, d: 864e5, w: 6048e5 };
/** Accepted names of the units. */
const words: Readonly<Record<string, string>> = {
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
 * Parses `1500`, `250ms`, `30s`, `5 min`, `1h30m`, `2 days` or `1w` to milliseconds. Undefined for any other text. The
 * time is proportional to the length of the text.
 */
export function durationMs(text: string): number | undefined {
  const trimmed = text.trim();
  const sign = trimmed.startsWith('-') ? -1 : 1;
  const parts = sign < 0 ? trimmed.slice(1) : trimmed;
  if (/^\d+(?:\.\d+)?$/.test(parts)) return sign * Number(parts);
  const part = /(\d+(?:\.\d+)?)\s*([a-z]+)\s*/y;
  let sum = 0;
  while (part.lastIndex < parts.length) {
    const [, number, word = ''] = part.exec(parts) ?? [];
    const unit = Object.hasOwn(words, word) ? words[word]! : word;
    if (!Object.hasOwn(unitMs, unit)) return undefined;
    sum += Number(number) * unitMs[unit]!;
  }
  return parts === '' ? undefined : sign * sum;
}

/** A warning for a number without a unit that is far below the usual value, and so was probably meant in seconds. */
export function missingUnitWarning(name: string, text: string, usualMs: number): string | undefined {
  const number = Number(text);
  if (!(number > 0 && number < usualMs / 10)) return undefined;
  return `${name} has no unit, so it means ${number} milliseconds; write ${number}s for seconds, or ${number}ms`;
}
