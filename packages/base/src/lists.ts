/*
 * Faster replacements for `Array.from` with a callback and `Array.prototype.flat`, for use on the request path. The
 * built-ins take a third of a microsecond even for a few elements.
 */

/** Returns an array of `count` results of `make`, which is called in index order. */
export function times<One>(count: number, make: (at: number) => One): One[] {
  // Use a literal for one element, because a growing array reserves space for 17.
  if (count === 1) return [make(0)];
  const all: One[] = [];
  for (let at = 0; at < count; at++) all.push(make(at));
  return all;
}

/** The elements of all lists in one list. */
export function flatten<One>(lists: readonly (readonly One[])[]): One[] {
  const all: One[] = [];
  for (const list of lists) for (const one of list) all.push(one);
  return all;
}
