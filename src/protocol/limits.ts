import { settingAdvice } from '#base';
import { keyIn } from './database.ts';
import { DcacheError } from './errors.ts';

/** Request size limits, set by the server's options. */
export interface Limits {
  /** Maximum size of a key in bytes. Default 65,536. */
  readonly maxKeyBytes: number;
  /** Maximum size of a value in bytes. Default 8 MiB. */
  readonly maxValueBytes: number;
}

/** Maximum number of keys in one request. */
export const maxManyKeys = 1_024;

/** Maximum size of the values in one response. */
export const maxManyBytes: number = 32 * 1_048_576;

/** Responses up to this size need no memory reservation, because connection limits already cap their number. */
export const smallBytes = 16_384;

/** The highest limits that can be configured. */
export const maxLimits: Limits = { maxKeyBytes: 65_536, maxValueBytes: 32 * 1_048_576 };

export const defaultLimits: Limits = { maxKeyBytes: 65_536, maxValueBytes: 8 * 1_048_576 };

/** Returns an error message if a key exceeds the size limit, or undefined otherwise. */
export function keySizeFault(bytes: number, { maxKeyBytes }: Limits): string | undefined {
  return bytes > maxKeyBytes ? `the key has ${bytes} bytes; at most ${maxKeyBytes} are allowed` : undefined;
}

/**
 * The opening clauses of value size errors, with `#` for the size. Do not reword them, because released clients match
 * them. They become part of a regular expression, so they must not contain special characters.
 */
const oversizeClauses = {
  value: 'the value has # bytes',
  entry: 'the write takes # bytes',
  batch: 'the command has # bytes',
  command: 'the command takes # bytes',
} as const;

/** Formats the opening clause of a size error, in a form that `isAboutValueLimit` recognizes. */
export function oversizeClause(what: keyof typeof oversizeClauses, bytes: number | string): string {
  return oversizeClauses[what].replace('#', String(bytes));
}

/** Matches a name of the setting, or one of the clauses. A few words, such as "more than", may precede the size. */
const valueLimitPattern = new RegExp(
  ['max-value-bytes', 'proto-max-bulk-len', ...Object.values(oversizeClauses)]
    .join('|')
    .replaceAll('#', '[a-z ]{0,20}\\d+'),
);

/**
 * Whether an error message concerns the value size limit. This must match the text, because only an error's text
 * survives a Lua script or an external Redis server (`--engine`).
 */
export function isAboutValueLimit(message: string): boolean {
  return valueLimitPattern.test(message);
}

/** Returns an error message if a value exceeds the size limit, or undefined otherwise. */
export function valueSizeFault(bytes: number, { maxValueBytes }: Limits): string | undefined {
  return bytes > maxValueBytes
    ? `${oversizeClause('value', bytes)}; at most ${maxValueBytes} are allowed${valueLimitName()}`
    : undefined;
}

/** Validates a client's key. Throws `bad-argument` if it is empty or reserved, and `too-large` above the limit. */
export function checkKey(key: Uint8Array, limits: Limits): void {
  if (key.length === 0)
    throw new DcacheError('bad-argument', `the key is empty; a key must be 1 to ${limits.maxKeyBytes} bytes`);
  // `keyIn` throws if the key has the prefix that is reserved for other databases.
  const fault = keySizeFault(keyIn(0, key).length, limits);
  // In HTTP, the key is in the request target: URI Too Long (RFC 9110 §15.5.15).
  if (fault) throw new DcacheError('too-large', fault, { httpStatus: 414 });
}

/** Throws `too-large` for a value above the limit. */
export function checkValueBytes(bytes: number, limits: Limits): void {
  const fault = valueSizeFault(bytes, limits);
  if (fault) throw new DcacheError('too-large', fault);
}

/** Returns a message suffix that names the value size setting. Empty for embedded nodes, which use the maximum. */
export function valueLimitName(): string {
  return settingAdvice('max-value-bytes', (name) => ` (${name})`);
}

/** Returns a message suffix that suggests raising the value size limit, followed by `remark`. See `valueLimitName`. */
export function orRaiseValueLimit(remark = ''): string {
  return settingAdvice('max-value-bytes', (name) => `, or raise ${name}${remark}`);
}

/** The lowest memory limit that a client can set. */
export const minMemoryLimitBytes = 1_048_576;
