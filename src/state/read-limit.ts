import { eagerBytes, hostLimits } from '#base';
import { DcacheError, type Found } from '#protocol/commands';
import type { Find } from './found.ts';

/** Maximum total size of the values that one request reads. On every host, it allows the largest possible value. */
export const maxReadBytes: number = hostLimits().request.readBytes;

/** Wraps `find` to throw after reading `maxBytes`, so that multi-key requests cannot exhaust the node's memory. */
export function withReadLimit(find: Find, maxBytes: number = maxReadBytes): Find {
  let bytes = 0;
  return (key): Found | undefined => {
    const found = find(key);
    // Commands copy only parts of a collection, and a large value accounts for its own copies.
    bytes += found?.collection ? 0 : eagerBytes(found);
    if (bytes <= maxBytes) return found;
    throw readLimitError(maxBytes);
  };
}

export function readLimitError(maxBytes: number = maxReadBytes): DcacheError {
  return new DcacheError('too-large', `this request reads more than ${maxBytes} bytes; request fewer keys`);
}
