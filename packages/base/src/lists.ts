/*
 * `Array.from` with a function and `Array.prototype.flat` take a third of a microsecond even for a few elements. These functions do
 * the same for the path of a request.
 */

/** A list of the results of `make`, which is called in the order of the positions. */
export function times<One>(count: number, make: (at: number) => One): One[] {
  // An array that grows begins with room for 17 elements.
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
