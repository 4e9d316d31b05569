/*
 * Faster replacements for `Array.from` with a callback and `Array.prototype.flat`, for use on the request path. The
 * built-ins take a third of a microsecond even for a few elements.
 */

/** Returns an array of `count` results of `make`, which is called in index order. */
export function times<T>(count: number, make: (at: number) => T): T[] {
  // Use a literal for one element, because a growing array reserves space for 17.
  if (count === 1) return [make(0)];
  const result: T[] = [];
  for (let at = 0; at < count; at++) result.push(make(at));
  return result;
}

/** Concatenates the lists into a new array. */
export function flatten<T>(lists: readonly (readonly T[])[]): T[] {
  const result: T[] = [];
  for (const list of lists) for (const element of list) result.push(element);
  return result;
}
