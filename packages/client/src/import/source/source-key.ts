import type { KeyHead, ServerError } from '@dcache/protocol';
import type { PagedValue } from './paged-value.js';

/** A key as the source has it now. `payload` is null if it is missing. `expiresAtMs` is by the clock of the cluster. */
export interface SourceKey extends KeyHead {
  readonly payload: Uint8Array | PagedValue | ServerError | null;
  /** What must be added to the expiry times in the payload. */
  readonly shiftMs: number;
}
