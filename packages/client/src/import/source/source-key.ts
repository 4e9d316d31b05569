import type { KeyHead, ServerError } from '@dcache/protocol';
import type { PagedValue } from './paged-value.js';

/** A key's current state in the source. `payload` is null if the key is missing. `expiresAtMs` is in target time. */
export interface SourceKey extends KeyHead {
  readonly payload: Uint8Array | PagedValue | ServerError | null;
  /** The offset that converts the payload's expiry times to the target's clock. */
  readonly shiftMs: number;
}
