import { Digest } from '../hashing/digest.ts';
import type { IndexPool } from '../memory/index-pool.ts';
import { Pages, pageOf } from '../memory/pages.ts';
import { bitsOf, NEWER, OLDER, RowLayout, revisionOf, STRIDE, setBits, setRevision } from './entry-row.ts';

/** An entry's state bits. A row has space for four. */
export const Bit = {
  /** A two-bit access count, capped by the eviction policy. */
  touches: 0b0011,
  /** The entry is in the small queue. */
  small: 0b0100,
  /** The entry has an expiry time. */
  expires: 0b1000,
} as const;

/** The bits on which the digest depends. */
const HASHED_BITS = Bit.touches | Bit.small;
/** Stands for the next entry's revision in the digest term of a queue's newest entry. */
const NO_REVISION = -1;

/**
 * The eviction queues. The small queue holds new entries under ARC and S3-FIFO, and entries without a TTL under
 * `volatile`.
 */
export const Queue = { main: 0, small: 1 } as const;
export type Queue = (typeof Queue)[keyof typeof Queue];

/**
 * Stores a row of 20 bytes for each entry (`entry-row.ts`): the position of its record, its revision, and its neighbors
 * in the eviction queue. Rows are addressed by id. Ids start at 1, are local to this store, and are reused. 0 means
 * none.
 *
 * The queues are doubly linked lists from the oldest to the newest entry. Their order and the state bits are
 * replicated, so `digest` must reflect them. The digest is a sum with one term for each entry, which hashes its
 * revision, the revision of the next newer entry, and its `HASHED_BITS`. Each change of a link, a bit or a revision
 * subtracts the terms that depend on it, and adds the new terms.
 */
export class Entries {
  readonly digest: Digest = new Digest();
  /** The ID at each end of a queue, and its length. All three arrays are indexed by `Queue`. */
  readonly oldest: [number, number] = [0, 0];
  readonly newest: [number, number] = [0, 0];
  readonly counts: [number, number] = [0, 0];
  readonly #layout: RowLayout;
  readonly #pages: Pages;
  /** The highest id that was ever used. */
  #highestId = 0;
  /** The first free id. Free ids are linked by NEWER. */
  #firstFreeId = 0;

  /** `segmentBytes` is at most 64 MiB. */
  constructor(segmentBytes: number, pool: IndexPool) {
    this.#layout = new RowLayout(segmentBytes);
    this.#pages = new Pages(STRIDE, pool);
  }

  get count(): number {
    return this.counts[Queue.main] + this.counts[Queue.small];
  }

  get allocatedBytes(): number {
    return this.#pages.allocatedBytes;
  }

  /** Returns an unused id. The caller must fill its row with `setPosition` and `initialize`. */
  allocateId(): number {
    if (this.#firstFreeId === 0) return ++this.#highestId;
    const id = this.#firstFreeId;
    this.#firstFreeId = this.newer(id);
    return id;
  }

  /** Frees an id that is in no queue. */
  freeId(id: number): void {
    const page = this.#pages.write(id);
    page[this.#pages.at(id) + NEWER] = this.#firstFreeId;
    // Clear the revision, so that `StoredLargeValue` detects a read after the removal.
    setRevision(page, this.#pages.at(id), 0);
    this.#firstFreeId = id;
  }

  offset(id: number): number {
    return this.#layout.offset(this.#pages.read(id), this.#pages.at(id));
  }

  segment(id: number): number {
    return this.#layout.segment(this.#pages.read(id), this.#pages.at(id));
  }

  bits(id: number): number {
    return bitsOf(this.#pages.read(id), this.#pages.at(id));
  }

  touches(id: number): number {
    return this.bits(id) & Bit.touches;
  }

  queue(id: number): Queue {
    return (this.bits(id) & Bit.small) === 0 ? Queue.main : Queue.small;
  }

  revision(id: number): number {
    return revisionOf(this.#pages.read(id), this.#pages.at(id));
  }

  older(id: number): number {
    return this.#pages.read(id)[this.#pages.at(id) + OLDER]!;
  }

  newer(id: number): number {
    return this.#pages.read(id)[this.#pages.at(id) + NEWER]!;
  }

  /** Sets the position of the record. */
  setPosition(id: number, segment: number, offset: number): void {
    this.#layout.setPosition(this.#pages.write(id), this.#pages.at(id), segment, offset);
  }

  /** Sets whether the entry has an expiry time. The digest does not depend on it. */
  setExpires(id: number, hasExpiry: boolean): void {
    const bits = this.bits(id);
    setBits(this.#pages.write(id), this.#pages.at(id), hasExpiry ? bits | Bit.expires : bits & ~Bit.expires);
  }

  setTouches(id: number, touches: number): void {
    this.#loadTerm(id).subtract();
    setBits(this.#pages.write(id), this.#pages.at(id), (this.bits(id) & ~Bit.touches) | touches);
    this.#loadTerm(id).add();
  }

  /** Sets the revision and updates the digest. This runs for every write, so it avoids reading rows repeatedly. */
  setRevision(id: number, revision: number): void {
    const page = this.#pages.write(id);
    const at = this.#pages.at(id);
    const oldRevision = revisionOf(page, at);
    const older = page[at + OLDER]!;
    const newer = page[at + NEWER]!;
    setRevision(page, at, revision);
    const newerRevision = newer === 0 ? NO_REVISION : this.revision(newer);
    const bits = bitsOf(page, at) & HASHED_BITS;
    this.digest.hashNumbers(oldRevision, newerRevision, bits).subtract();
    this.digest.hashNumbers(revision, newerRevision, bits).add();
    if (older === 0) return;
    // The older neighbor's term also contains this entry's revision.
    const olderRevision = this.revision(older);
    const olderBits = this.bits(older) & HASHED_BITS;
    this.digest.hashNumbers(olderRevision, oldRevision, olderBits).subtract();
    this.digest.hashNumbers(olderRevision, revision, olderBits).add();
  }

  /** Initializes a new entry's row with no accesses or expiry, and appends it to a queue. */
  initialize(id: number, revision: number, queue: Queue): void {
    const page = this.#pages.write(id);
    const at = this.#pages.at(id);
    setBits(page, at, 0);
    setRevision(page, at, revision);
    this.push(id, queue, /* touches */ 0);
  }

  /** Adds an entry to a queue as the newest one. It must not be in a queue. */
  push(id: number, queue: Queue, touches: number = this.touches(id)): void {
    const older = this.newest[queue];
    if (older !== 0) this.#loadTerm(older).subtract();
    const page = this.#pages.write(id);
    const at = this.#pages.at(id);
    page[at + OLDER] = older;
    page[at + NEWER] = 0;
    const bits = (bitsOf(page, at) & ~Bit.touches) | touches;
    setBits(page, at, queue === Queue.small ? bits | Bit.small : bits & ~Bit.small);
    if (older === 0) this.oldest[queue] = id;
    else {
      this.#pages.write(older)[this.#pages.at(older) + NEWER] = id;
      this.#loadTerm(older).add();
    }
    this.newest[queue] = id;
    this.counts[queue]++;
    this.#loadTerm(id).add();
  }

  /** Removes an entry from its queue. */
  unlink(id: number): void {
    const queue = this.queue(id);
    const older = this.older(id);
    const newer = this.newer(id);
    this.#loadTerm(id).subtract();
    if (older !== 0) this.#loadTerm(older).subtract();
    if (newer === 0) this.newest[queue] = older;
    else this.#pages.write(newer)[this.#pages.at(newer) + OLDER] = older;
    if (older === 0) this.oldest[queue] = newer;
    else {
      this.#pages.write(older)[this.#pages.at(older) + NEWER] = newer;
      this.#loadTerm(older).add();
    }
    this.counts[queue]--;
  }

  /** Rotates a queue so that this entry becomes the oldest. Older entries move to the newest end, in the same order. */
  rotateTo(id: number): void {
    const last = this.older(id);
    if (last === 0) return;
    const queue = this.queue(id);
    this.#link(this.newest[queue], this.oldest[queue]);
    this.#link(last, 0);
    this.#pages.write(id)[this.#pages.at(id) + OLDER] = 0;
    this.oldest[queue] = id;
    this.newest[queue] = last;
  }

  /** The current rows, for a snapshot. */
  view(): EntriesView {
    return new EntriesView(this.#pages.view(), this.#pages, this.#layout, this.oldest, this.counts);
  }

  /** Makes `newer` the successor of `id`. If `newer` is 0, the queue ends at `id`. */
  #link(id: number, newer: number): void {
    this.#loadTerm(id).subtract();
    this.#pages.write(id)[this.#pages.at(id) + NEWER] = newer;
    if (newer !== 0) this.#pages.write(newer)[this.#pages.at(newer) + OLDER] = id;
    this.#loadTerm(id).add();
  }

  /** Makes an entry's hash the digest's current term. The caller then adds or subtracts it. */
  #loadTerm(id: number): Digest {
    const newer = this.newer(id);
    const bits = this.bits(id) & HASHED_BITS;
    return this.digest.hashNumbers(this.revision(id), newer === 0 ? NO_REVISION : this.revision(newer), bits);
  }
}

/** A point-in-time view of the rows. */
export class EntriesView {
  readonly oldest: readonly [number, number];
  readonly counts: readonly [number, number];
  readonly #pages: readonly (Uint32Array | undefined)[];
  /** The live pages, used only to compute a row's position within its page. */
  readonly #addressing: Pages;
  readonly #layout: RowLayout;

  constructor(
    pages: readonly (Uint32Array | undefined)[],
    addressing: Pages,
    layout: RowLayout,
    oldest: readonly [number, number],
    counts: readonly [number, number],
  ) {
    this.#pages = pages;
    this.#addressing = addressing;
    this.#layout = layout;
    this.oldest = [...oldest];
    this.counts = [...counts];
  }

  offset(id: number): number {
    return this.#layout.offset(pageOf(this.#pages, id), this.#addressing.at(id));
  }

  segment(id: number): number {
    return this.#layout.segment(pageOf(this.#pages, id), this.#addressing.at(id));
  }

  bits(id: number): number {
    return bitsOf(pageOf(this.#pages, id), this.#addressing.at(id));
  }

  newer(id: number): number {
    return pageOf(this.#pages, id)[this.#addressing.at(id) + NEWER]!;
  }

  revision(id: number): number {
    return revisionOf(pageOf(this.#pages, id), this.#addressing.at(id));
  }
}
