// Numbers as texts, as Redis reads and writes them.

/** A number as `strtod` of C reads it, also if it is beyond the range of doubles. Undefined for anything else. */
export function parseAnyDouble(text: string): number | undefined {
  if (/^[+-]?(?:\d+\.?\d*|\.\d+)(?:e[+-]?\d+)?$/i.test(text)) return Number(text);
  const infinite = /^([+-]?)inf(?:inity)?$/i.exec(text);
  if (infinite) return infinite[1] === '-' ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  const [, sign, whole = '', behind = '', power = '0'] =
    /^([+-]?)0x([\da-f]*)\.?([\da-f]*)(?:p([+-]?\d+))?$/i.exec(text) ?? [];
  if (sign === undefined || whole.length + behind.length === 0) return undefined;
  const value = Number(BigInt(`0x${whole}${behind}`)) * 2 ** (Number(power) - 4 * behind.length);
  return sign === '-' ? -value : value;
}

/** The same, but undefined for a number that a double cannot express. */
export function parseDouble(text: string): number | undefined {
  const value = parseAnyDouble(text);
  if (value === undefined || (!Number.isFinite(value) && !/inf/i.test(text))) return undefined;
  return value === 0 && text.length > 1 && /[1-9a-f]/i.test(text.replace(/[ep].*/i, '')) ? undefined : value;
}

/** Formats a number as Redis 7.0 does, with 17 significant digits: as `%.17g` in C. So 3.1 becomes 3.1000000000000001. */
export function formatDouble(value: number): string {
  if (Number.isInteger(value) && Math.abs(value) < 1e17) return Object.is(value, -0) ? '-0' : String(value);
  if (!Number.isFinite(value)) return value > 0 ? 'inf' : value < 0 ? '-inf' : 'nan';
  const [digits, power] = value.toExponential(16).split('e') as [string, string];
  const exponent = Number(power);
  if (exponent >= -4 && exponent < 17) return withoutZeros(value.toFixed(16 - exponent));
  return `${withoutZeros(digits)}e${exponent < 0 ? '-' : '+'}${String(Math.abs(exponent)).padStart(2, '0')}`;
}

function withoutZeros(text: string): string {
  return text.includes('.') ? text.replace(/\.?0+$/, '') : text;
}
