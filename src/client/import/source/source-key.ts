import type { KeyHead, ServerError } from '#protocol';
import type { PagedValue } from './paged-value.ts';

/** A key's current state in the source. `expiresAtMs` is on the target's clock. */
export interface SourceKey extends KeyHead {
  /** The `DUMP` payload, a reader for a large collection, the server's error, or null if the key is missing. */
  readonly payload: Uint8Array | PagedValue | ServerError | null;
  /** The offset that converts the payload's expiry times to the target's clock. */
  readonly shiftMs: number;
}
