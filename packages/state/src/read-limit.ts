import { eagerBytes, hostLimits } from '@dcache/base';
import { DcacheError, type Found } from '@dcache/protocol/commands';
import type { Find } from './found.js';

/** Limit for the values that one request reads, in bytes. The largest value is readable on any host. */
export const maxReadBytes: number = hostLimits().request.readBytes;

/** Limits the values that a request for many keys reads. Otherwise a few requests could use all memory of the node. */
export function limited(find: Find, maxBytes: number = maxReadBytes): Find {
  let bytes = 0;
  return (key): Found | undefined => {
    const found = find(key);
    // Commands copy only parts of a collection. A large value counts its copies itself.
    bytes += found?.collection ? 0 : eagerBytes(found);
    if (bytes <= maxBytes) return found;
    throw tooManyBytes(maxBytes);
  };
}

export function tooManyBytes(maxBytes: number = maxReadBytes): DcacheError {
  return new DcacheError(
    'too-large',
    `the values that this request reads take more than ${maxBytes} bytes; ask for fewer keys at once`,
  );
}
