import { BytesError, collectionTypeOf } from '@dcache/base';

/** Checks the flags of a value and returns them. Throws a `BytesError` for flags that the store of a node refuses. */
export function checkFlags(flags: number): number {
  if (collectionTypeOf(flags) !== undefined) throw new BytesError(`flags ${flags} are reserved for collections`);
  if (flags >>> 0 !== flags) throw new BytesError(`flags must be from 0 to 2^32-1, got ${flags}`);
  return flags;
}
