import type { Epochs } from './epochs.ts';
import type { IndexPool } from './index-pool.ts';

/** The size of a page: 1,024 rows. */
const PAGE_SHIFT = 10;
const PAGE_ROWS = 1 << PAGE_SHIFT;

/**
 * Stores rows of unsigned 32-bit numbers, addressed by entry id. Pages are allocated when they are needed, and copied
 * before a write if an open view sees them (copy on write).
 *
 * A view is a snapshot's read-only reference to the pages. Opening a view copies an array of references. After that,
 * each page is copied once when it is written.
 */
export class Pages {
  readonly #epochs: Epochs;
  readonly #pool: IndexPool;
  /** The number of words per row. */
  readonly #stride: number;
  #pages: (Uint32Array | undefined)[] = [];
  /** The epoch in which each page was allocated, which determines whether an open view sees it. */
  #birthEpochs: number[] = [];
  #pageCount = 0;

  constructor(stride: number, pool: IndexPool) {
    this.#stride = stride;
    this.#pool = pool;
    this.#epochs = pool.epochs;
  }

  get allocatedBytes(): number {
    return this.#pageCount * PAGE_ROWS * this.#stride * 4;
  }

  /** The position of the row in its page. */
  at(id: number): number {
    return (id & (PAGE_ROWS - 1)) * this.#stride;
  }

  /** The page of `id`, for reading. It must exist. Valid until the next `write`. */
  read(id: number): Uint32Array {
    return this.#pages[id >>> PAGE_SHIFT]!;
  }

  /** The page of `id`, for writing. It is allocated or copied if necessary. Valid until the next `write` or view. */
  write(id: number): Uint32Array {
    const pageIndex = id >>> PAGE_SHIFT;
    const page = this.#pages[pageIndex];
    if (page !== undefined && this.#birthEpochs[pageIndex]! > this.#epochs.newestView) return page;
    return this.#makeWritable(pageIndex, page);
  }

  /** References to all current pages. Later writes do not change them. */
  view(): readonly (Uint32Array | undefined)[] {
    return this.#pages.slice();
  }

  #makeWritable(pageIndex: number, existing: Uint32Array | undefined): Uint32Array {
    while (this.#pages.length < pageIndex) {
      this.#pages.push(undefined);
      this.#birthEpochs.push(0);
    }
    const page = existing
      ? this.#pool.copyAndRetire(existing, this.#birthEpochs[pageIndex]!)
      : this.#pool.allocate(PAGE_ROWS * this.#stride);
    if (existing === undefined) this.#pageCount++;
    this.#pages[pageIndex] = page;
    this.#birthEpochs[pageIndex] = this.#epochs.current;
    return page;
  }
}

/** The page of `id` in a view. */
export function pageOf(pages: readonly (Uint32Array | undefined)[], id: number): Uint32Array {
  return pages[id >>> PAGE_SHIFT]!;
}
