import type { KeyHead, ServerError } from '@dcache/protocol';
import type { PagedValue } from './paged-value.js';

/** A key's current state in the source. `payload` is null if it is missing. `expiresAtMs` uses the cluster's clock. */
export interface SourceKey extends KeyHead {
  readonly payload: Uint8Array | PagedValue | ServerError | null;
  /** What must be added to the expiry times in the payload. */
  readonly shiftMs: number;
}
