import { EntryType } from './message.ts';
import type { Unstable } from './unstable.ts';

/** The approximate memory that a pending write needs in addition to its data. This also limits the number of entries. */
const entryOverheadBytes = 1024;

/**
 * Decides how far a node with asynchronous storage may apply committed entries that are not yet on its own disk. A
 * quorum has stored them, so they are durable (docs/design/log.md#slow-disks).
 */
export class ApplyLimit {
  /** Set while the disk is full. A state that kept growing could outgrow the space for the snapshot that frees the log. */
  isSuspended = false;
  readonly #unstable: Unstable;
  readonly #maxBytes: number;
  /** The entries from `#first` to `#last` may be applied, and `#bytes` is their size. Caching this avoids a scan per call. */
  #first = 0;
  #last = 0;
  #bytes = 0;

  constructor(unstable: Unstable, maxBytes: number) {
    this.#unstable = unstable;
    this.#maxBytes = maxBytes;
  }

  /** Returns the last index that may be applied, which is at most `committed`. */
  lastIndex(committed: number): number {
    const { offset } = this.#unstable;
    if (committed < offset || this.isSuspended) return Math.min(committed, offset - 1);
    if (this.#first !== offset) {
      this.#first = offset;
      this.#last = offset - 1;
      this.#bytes = 0;
    }
    const entries = this.#unstable.peek();
    while (this.#last < committed) {
      const { type, data } = entries[this.#last + 1 - offset]!;
      // With fewer voters, this node's log may have to contain every committed entry, even after a crash.
      if (type !== EntryType.normal) break;
      const bytes = this.#bytes + data.length + entryOverheadBytes;
      if (bytes > this.#maxBytes) break;
      this.#bytes = bytes;
      this.#last++;
    }
    return this.#last;
  }
}
