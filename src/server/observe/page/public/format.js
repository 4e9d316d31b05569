/** Formats a number with thousands separators. */
export const count = (value) => Math.round(value).toLocaleString('en');
/** Abbreviates a large number, such as `12k` or `1.5M`. */
export const short = (value) =>
  value >= 1_000_000 ? `${trim(value / 1_000_000)}M` : value >= 10_000 ? `${trim(value / 1_000)}k` : count(value);
const trim = (value) => value.toFixed(value < 10 ? 1 : 0).replace(/\.0$/, '');
/** Formats a share, but never rounds it up to 100%. */
export const percent = (share) => `${share > 0.99 && share < 1 ? Math.floor(share * 1_000) / 10 : trim(share * 100)}%`;

export function bytes(value) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  const power = value < 1 ? 0 : Math.min(units.length - 1, Math.floor(Math.log2(value) / 10));
  return `${trim(value / 1_024 ** power)} ${units[power]}`;
}

/** Formats a latency as `[number, unit]`. */
export function duration(ms) {
  if (ms < 1) return [count(ms * 1_000), 'µs'];
  return ms < 1_000 ? [trim(ms), 'ms'] : [trim(ms / 1_000), 's'];
}

const spanUnits = [
  ['d', 86_400],
  ['h', 3_600],
  ['min', 60],
  ['s', 1],
];

/** Formats a duration in its two largest units, such as `1 h 55 min`. */
export function span(seconds) {
  const first = spanUnits.findIndex(([, size]) => seconds >= size || size === 1);
  const [unit, size] = spanUnits[first];
  const [nextUnit, nextSize] = spanUnits[first + 1] ?? spanUnits[first];
  const rest = Math.floor((seconds % size) / nextSize);
  return `${Math.floor(seconds / size)} ${unit}${rest > 0 ? ` ${rest} ${nextUnit}` : ''}`;
}

/** Formats a number with its noun, such as `1 key` or `2 keys`. */
export const counted = (value, singular, plural = `${singular}s`) =>
  `${count(value)} ${value === 1 ? singular : plural}`;

// Keys and values are strings with one character per byte, because they need not be text.

export function toBytes(binary) {
  const array = new Uint8Array(binary.length);
  for (let index = 0; index < binary.length; index++) array[index] = binary.charCodeAt(index);
  return array;
}

export const fromBytes = (array) => Array.from(array, (byte) => String.fromCharCode(byte)).join('');
export const fromText = (text) => fromBytes(new TextEncoder().encode(text));
export const fromPercent = (text) => text.replace(/%([\da-f]{2})/gi, (_, digits) => fromHex(digits));
/** Reads a key as `shown` writes it: `\xff` is a byte that is not visible ASCII. */
export const fromShown = (text) => fromText(text).replace(/\\x([0189a-f][\da-f]|7f)/g, (_, digits) => fromHex(digits));
export const fromHex = (digits) => String.fromCharCode(Number.parseInt(digits, 16));
const toHex = (character) => character.charCodeAt(0).toString(16).padStart(2, '0');

/** Decodes UTF-8, or returns undefined for binary data. Unless `isWhole`, the last character may be truncated. */
function toText(binary, isWhole) {
  try {
    const text = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(toBytes(binary), {
      stream: !isWhole,
    });
    return /[^\t\n\r -\uffff]/.test(text) ? undefined : text;
  } catch {
    return undefined;
  }
}

/** Truncates a value for display, and escapes binary data and bidirectional control characters as `\xff`. */
export function shown(binary, maxLength = 400) {
  const start = binary.slice(0, maxLength);
  const isWhole = binary.length <= maxLength;
  const escaped = (part) => part.replace(/[^ -~]/g, (character) => `\\x${toHex(character)}`);
  const text =
    toText(start, isWhole)?.replace(/[\u202a-\u202e\u2066-\u2069]/g, (character) => escaped(fromText(character))) ??
    escaped(start);
  return isWhole ? text : `${text}… (${bytes(binary.length)})`;
}

/** Returns the decoded text, or a hex dump for binary data. */
export function readable(binary, isWhole) {
  const toLine = (line) => [...line].map(toHex).join(' ');
  return toText(binary, isWhole) ?? (binary.match(/.{1,16}/gs) ?? []).map(toLine).join('\n');
}

/** Deeper levels of JSON are not indented further. */
const maxDepth = 20;

/** Pretty-prints a JSON object or array, or returns undefined. Only whitespace changes, so large numbers stay exact. */
export function indented(text) {
  try {
    if (!/^\s*[[{]/.test(text) || !JSON.parse(text)) return undefined;
  } catch {
    return undefined;
  }
  let depth = 0;
  const line = (change) => {
    depth += change;
    return `\n${'  '.repeat(Math.min(depth, maxDepth))}`;
  };
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|[[{]\s*[\]}]|[[\]{},:]|\s+/g, (token) => {
    if (token === '[' || token === '{') return token + line(1);
    if (token === ']' || token === '}') return line(-1) + token;
    if (token === ',') return token + line(0);
    if (token === ':') return ': ';
    return token.startsWith('"') ? token : token.replace(/\s+/, '');
  });
}
