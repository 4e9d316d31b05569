import { BytesError, collectionTypeOf } from '#base';

/** Validates and returns a value's flags. Throws a `BytesError` for flags that the store would reject. */
export function checkFlags(flags: number): number {
  if (collectionTypeOf(flags) !== undefined) throw new BytesError(`flags ${flags} are reserved for collections`);
  if (flags >>> 0 !== flags) throw new BytesError(`flags must be from 0 to 2^32-1, got ${flags}`);
  return flags;
}
