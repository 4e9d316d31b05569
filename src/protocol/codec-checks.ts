import { BytesError } from '#base';

// Checks that an encoder and its decoder share. All throw a `BytesError`.

/** Returns `value` if it is an integer from 0 to `max`. */
export function checkRange(value: number, max: number, what: string): number {
  if (!Number.isInteger(value) || value < 0 || value > max) throw new BytesError(`unknown ${what} ${value}`);
  return value;
}

/** Returns a name's index in a table, which is its encoded form. */
export function indexIn<Name extends string>(names: readonly Name[], name: Name, what: string): number {
  const index = names.indexOf(name);
  if (index === -1) throw new BytesError(`unknown ${what} ${name}`);
  return index;
}
