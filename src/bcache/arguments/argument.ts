import { ArgumentError, redactKey, show } from '#base';

/**
 * Throws if the text contains a lone surrogate. UTF-8 cannot represent it, so different names would become equal on
 * other nodes.
 */
export function checkWellFormed(subject: string, text: string, redact: (text: string) => string = String): void {
  if (!text.isWellFormed())
    throw new ArgumentError(`${subject} must be well-formed Unicode, got ${show(redact(text))} with a lone surrogate`);
}

/** Throws unless `value` has all of these methods. `option` is the option's name, for the error message. */
export function checkMethods(option: string, value: unknown, methods: readonly string[]): void {
  const object = (typeof value === 'object' && value !== null) || typeof value === 'function' ? value : {};
  const missing = methods.filter((method) => typeof (object as Record<string, unknown>)[method] !== 'function');
  if (missing.length > 0)
    throw new ArgumentError(
      `${option} must be an object with the methods ${methods.join(', ')}, got ${show(value)} without ${missing.join(', ')}`,
    );
}

export function checkInteger(option: string, value: unknown, min: number, max: number): number {
  if (!Number.isInteger(value) || (value as number) < min || (value as number) > max)
    throw new ArgumentError(`${option} must be an integer from ${min} to ${max}, got ${show(value)}`);
  return value as number;
}

export function checkOneOf<T extends string>(option: string, value: unknown, allowed: readonly T[]): T {
  if (!allowed.includes(value as T))
    throw new ArgumentError(`${option} must be one of ${allowed.join(', ')}, got ${show(value)}`);
  return value as T;
}

/** Describes a cached value for a message. Messages are logged, so they must not contain the value itself. */
export function kindOf(value: unknown): string {
  if (value === undefined || value === null) return String(value);
  if (Array.isArray(value)) return 'an array';
  if (typeof value === 'string') return 'a string';
  return typeof value === 'object' ? 'an object' : `a ${typeof value}`;
}

/** Like `show`, but redacts strings, in case the caller passed a cache key by mistake. */
export function showRedacted(value: unknown): string {
  return show(typeof value === 'string' ? redactKey(value) : value);
}
