import { types } from 'node:util';
import { ArgumentError, checkKnownOptions, show, utf8 } from '#base';
import { maxManyKeys, ReadLevel } from '#protocol';

/** A key or a value. Strings are encoded as UTF-8. */
export type Bytes = Uint8Array | string;

/** The options that every call accepts. */
export const callOptions = { signal: true, timeoutMs: true, waitForReady: true } as const;
export const readOptions = { signal: true, timeoutMs: true, waitForReady: true, level: true } as const;

/** The upper limit for `timeoutMs` and the client's other durations: one day. */
export const maxTimeoutMs = 86_400_000;

/** Maps commonly mistaken option names, such as those from other libraries or the CLI, to the correct names. */
const aliases: Readonly<Record<string, string>> = { consistency: 'level', adress: 'address', revision: 'ifRevision' };

/** Calls `checkKnownOptions` with the client's aliases. */
export function checkKnown(subject: string, options: unknown, allowedOptions: Readonly<Record<string, true>>): void {
  checkKnownOptions(options, allowedOptions, subject, aliases);
}

/** Validates the options that all calls share. `allowedOptions` lists every option allowed for this call. */
export function checkCall(
  subject: string,
  options: {
    readonly signal?: unknown;
    readonly timeoutMs?: unknown;
    readonly level?: unknown;
    readonly waitForReady?: unknown;
  },
  allowedOptions: Readonly<Record<string, true>> = callOptions,
): void {
  checkKnown(subject, options, allowedOptions);
  const { signal, timeoutMs, level } = options;
  checkTimeout(timeoutMs);
  checkLevel(level);
  checkBoolean('waitForReady', options.waitForReady);
  // Does not use `instanceof`, because other realms and libraries have their own classes.
  const candidate = signal as Partial<AbortSignal> | null | undefined;
  const isAbortSignal = typeof candidate?.aborted === 'boolean' && typeof candidate.addEventListener === 'function';
  if (signal !== undefined && !isAbortSignal)
    throw new ArgumentError(`signal is ${show(signal)}; it must be an AbortSignal`);
}

function checkTimeout(value: unknown): void {
  if (value !== undefined && !(typeof value === 'number' && value > 0 && value <= maxTimeoutMs))
    throw new ArgumentError(`timeoutMs is ${show(value)}; it must be a number above 0 and up to ${maxTimeoutMs}`);
}

const levels: readonly unknown[] = Object.values(ReadLevel);

export function checkLevel(value: unknown): void {
  if (value !== undefined && !levels.includes(value))
    throw new ArgumentError(`level is ${show(value)}; it must be one of ${levels.join(', ')}`);
}

export function checkBoolean(name: string, value: unknown): void {
  if (value !== undefined && typeof value !== 'boolean')
    throw new ArgumentError(`${name} is ${show(value)}; it must be true or false`);
}

/** Checks an integer option. It may be undefined. */
export function checkInteger(name: string, value: unknown, min: number, max: number): void {
  if (value !== undefined && !(Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max))
    throw new ArgumentError(`${name} is ${show(value)}; it must be an integer from ${min} to ${max}`);
}

export function checkText(name: string, value: unknown, expected: string): void {
  if (typeof value !== 'string') throw new ArgumentError(`${name} is ${show(value)}; it must be ${expected}`);
}

export function checkArray(name: string, value: unknown, elementKind: string): void {
  if (!Array.isArray(value))
    throw new ArgumentError(`${name} is ${show(value)}; it must be an array of ${elementKind}`);
  if (value.length > maxManyKeys)
    throw new ArgumentError(`${name} has ${value.length} elements; the limit is ${maxManyKeys}, so use several calls`);
}

/** Throws unless the value is a Uint8Array. Accepts arrays from another realm, such as a test runner's. */
export function checkBytes(name: string, value: unknown): void {
  if (!types.isUint8Array(value)) throw new ArgumentError(`${name} is ${show(value)}; it must be a Uint8Array`);
}

/** Converts a key or a value to bytes. `undefined` and `null` are rejected, and do not count as empty. */
export function toBytes(name: string, value: unknown): Uint8Array {
  if (typeof value === 'string') {
    // Encoding would replace lone surrogates with U+FFFD, which would corrupt values and make distinct keys collide.
    if (!value.isWellFormed())
      throw new ArgumentError(
        `${name} contains a lone surrogate at index ${value.search(/\p{Surrogate}/u)}; ` +
          'it must be well-formed Unicode or a Uint8Array',
      );
    // For longer strings, `Buffer` uses its pool, which is much faster than a separate allocation.
    return value.length > 64 ? Buffer.from(value) : utf8(value);
  }
  if (types.isUint8Array(value)) return value;
  throw new ArgumentError(`${name} is ${show(value)}; it must be a string or a Uint8Array`);
}
