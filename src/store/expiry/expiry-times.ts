import type { Epochs } from '../memory/epochs.ts';
import type { IndexPool } from '../memory/index-pool.ts';

const PAGE_SHIFT = 10;
const PAGE_IDS = 1 << PAGE_SHIFT;
/** Marks an id without an expiry time in a compact page. */
const NO_OFFSET = 0xffff_ffff;
/** Maximum difference between the times in a compact page, in milliseconds: 24.8 days. */
const MAX_SPAN_MS = 2 ** 31;
const NEVER = Number.POSITIVE_INFINITY;
/** The size of a compact page, which holds offsets. A page of absolute times is twice as large. */
const COMPACT_PAGE_BYTES = 4 * PAGE_IDS;

/** The expiry times for 1,024 IDs: `offsets` from `baseMs`, or `absolute` times if they are too far apart. */
interface Page {
  baseMs: number;
  offsets: Uint32Array | undefined;
  /** Infinity for an id without an expiry time. */
  absolute: Float64Array | undefined;
  /** The number of ids with an expiry time. */
  count: number;
  /** The epoch in which the page was allocated, which determines whether an open view sees it. */
  birthEpoch: number;
}

/**
 * The expiry times of the entries, by their ids. A page needs 4 bytes per id if its times lie within about 25 days, and
 * 8 bytes otherwise. Pages are allocated when they are needed, and copied before a change if an open view sees them.
 *
 * Changing the base or the format of a page takes one pass over its 1,024 ids. After that, times must advance by 12
 * days before another pass is needed.
 */
export class ExpiryTimes {
  readonly #epochs: Epochs;
  readonly #pool: IndexPool;
  readonly #pages: (Page | undefined)[] = [];
  #allocatedBytes = 0;

  constructor(pool: IndexPool) {
    this.#pool = pool;
    this.#epochs = pool.epochs;
  }

  get allocatedBytes(): number {
    return this.#allocatedBytes;
  }

  /** Returns an entry's expiry time in milliseconds, or Infinity if it has none. */
  read(id: number): number {
    return timeOf(this.#pages[id >>> PAGE_SHIFT], id & (PAGE_IDS - 1));
  }

  /** Sets an expiry time and returns the previous one. Infinity means none. */
  write(id: number, timeMs: number): number {
    const pageIndex = id >>> PAGE_SHIFT;
    const at = id & (PAGE_IDS - 1);
    const page = this.#ensureWritablePage(pageIndex, timeMs);
    const oldTimeMs = timeOf(page, at);
    if (page.offsets !== undefined && timeMs !== NEVER) {
      const offset = timeMs - page.baseMs;
      if (offset < 0 || offset >= NO_OFFSET) {
        // Clear the old time first, so that it does not count towards the page's new range.
        page.offsets[at] = NO_OFFSET;
        this.#widen(page, timeMs);
      }
    }
    if (page.offsets !== undefined) page.offsets[at] = timeMs === NEVER ? NO_OFFSET : timeMs - page.baseMs;
    else page.absolute![at] = timeMs;
    page.count += Number(oldTimeMs === NEVER) - Number(timeMs === NEVER);
    // Free an empty page, so that it is recreated in the compact format.
    if (page.count === 0 && page.absolute !== undefined) {
      this.#pages[pageIndex] = undefined;
      this.#pool.free(asBlock(page.absolute));
      this.#allocatedBytes -= page.absolute.byteLength;
    }
    return oldTimeMs;
  }

  /** Captures the current expiry times. Returns a function that looks them up by ID. */
  view(): (id: number) => number {
    const pages = this.#pages.slice();
    return (id) => timeOf(pages[id >>> PAGE_SHIFT], id & (PAGE_IDS - 1));
  }

  /** Returns a page that no view can see, copying or creating it if needed. A new page is centered on `timeMs`. */
  #ensureWritablePage(pageIndex: number, timeMs: number): Page {
    const page = this.#pages[pageIndex];
    if (page !== undefined && page.birthEpoch > this.#epochs.newestView) return page;
    while (this.#pages.length < pageIndex) this.#pages.push(undefined);
    const birthEpoch = this.#epochs.current;
    const writablePage: Page = page
      ? { ...page, birthEpoch }
      : { baseMs: baseFor(timeMs, timeMs), offsets: undefined, absolute: undefined, count: 0, birthEpoch };
    if (page?.absolute)
      writablePage.absolute = asTimes(this.#pool.copyAndRetire(asBlock(page.absolute), page.birthEpoch));
    else if (page) writablePage.offsets = this.#pool.copyAndRetire(page.offsets!, page.birthEpoch);
    else writablePage.offsets = this.#pool.allocate(PAGE_IDS).fill(NO_OFFSET);
    if (page === undefined) this.#allocatedBytes += COMPACT_PAGE_BYTES;
    this.#pages[pageIndex] = writablePage;
    return writablePage;
  }

  /** Rebases the page, or converts it to absolute times, so that it can store a time outside its current range. */
  #widen(page: Page, timeMs: number): void {
    const absolute = new Float64Array(PAGE_IDS).fill(NEVER);
    let min = timeMs;
    let max = timeMs;
    for (let at = 0; at < PAGE_IDS; at++) {
      const time = timeOf(page, at);
      absolute[at] = time;
      if (time === NEVER) continue;
      min = Math.min(min, time);
      max = Math.max(max, time);
    }
    if (max - min > MAX_SPAN_MS) {
      page.absolute = asTimes(this.#pool.allocate(2 * PAGE_IDS));
      page.absolute.set(absolute);
      this.#pool.free(page.offsets!);
      page.offsets = undefined;
      this.#allocatedBytes += COMPACT_PAGE_BYTES;
      return;
    }
    page.baseMs = baseFor(min, max);
    const offsets = page.offsets!;
    for (let at = 0; at < PAGE_IDS; at++)
      offsets[at] = absolute[at] === NEVER ? NO_OFFSET : absolute[at]! - page.baseMs;
  }
}

/** The base that leaves equal space below and above the times. */
function baseFor(minMs: number, maxMs: number): number {
  if (minMs === NEVER) return 0;
  return Math.max(0, minMs - Math.floor((NO_OFFSET - (maxMs - minMs)) / 2));
}

/** Reinterprets a block from the pool as absolute times, without copying it. `asBlock` does the reverse. */
function asTimes({ buffer, byteOffset }: Uint32Array): Float64Array {
  return new Float64Array(buffer, byteOffset, PAGE_IDS);
}

function asBlock({ buffer, byteOffset }: Float64Array): Uint32Array {
  return new Uint32Array(buffer, byteOffset, 2 * PAGE_IDS);
}

function timeOf(page: Page | undefined, at: number): number {
  if (page === undefined) return NEVER;
  if (page.offsets === undefined) return page.absolute![at]!;
  const offset = page.offsets[at]!;
  return offset === NO_OFFSET ? NEVER : page.baseMs + offset;
}
