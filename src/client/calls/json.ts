import { ArgumentError, redactKey, show, tryFromUtf8 } from '#base';
import { isInteger64 } from '#protocol';
import { ClientError } from '../errors/errors.ts';

/** Serializes a value for `setJson`. Throws an `ArgumentError` if JSON cannot represent it. */
export function toJson(value: unknown): string {
  if (typeof (value as Partial<PromiseLike<unknown>> | undefined)?.then === 'function')
    throw new ArgumentError('value is a promise, which JSON would store as {}; await it first');
  let text: string | undefined;
  try {
    text = JSON.stringify(value);
  } catch (error) {
    throw new ArgumentError(`cannot serialize value as JSON: ${(error as Error).message}`);
  }
  if (text === undefined) throw new ArgumentError(`value is ${show(value)}; it must be serializable as JSON`);
  return text;
}

/** Parses a stored value as UTF-8 JSON, or throws a `ClientError`. `key` is used only in the error message. */
export function fromJson(value: Uint8Array, key: unknown): unknown {
  try {
    return JSON.parse(tryFromUtf8(value) ?? '');
  } catch (cause) {
    const keyLabel = show(typeof key === 'string' ? redactKey(key) : key);
    throw new ClientError('bad-argument', `the value of ${keyLabel} is not valid JSON; use get to read its bytes`, {
      cause,
    });
  }
}

/** Converts the argument called `name` to a 64-bit integer, or throws an `ArgumentError`. */
export function toInteger64(name: string, value: unknown): bigint {
  if (Number.isSafeInteger(value)) return BigInt(value as number);
  if (typeof value === 'bigint' && isInteger64(value)) return value;
  throw new ArgumentError(`${name} is ${show(value)}; it must be an integer: either a safe integer or a 64-bit bigint`);
}
