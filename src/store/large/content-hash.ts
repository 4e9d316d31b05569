import { Digest } from '../hashing/digest.ts';
import { IndexPool } from '../memory/index-pool.ts';
import { Pages } from '../memory/pages.ts';
import type { Arena } from '../records/arena.ts';
import type { Entries } from '../records/entries.ts';
import { RecordView } from '../records/record.ts';

/** For records of at least this size, caching the hash is cheaper than recomputing it. */
const MIN_CACHED_BYTES = 2_048;
/**
 * Maximum total size of the records waiting to be hashed, unless there is only one record. Hashing this much takes
 * about 15 ms.
 */
const MAX_UNHASHED_BYTES = 32 * 2 ** 20;

/** The parts of `Keyspace` needed to read entries. */
interface Source {
  readonly arena: Arena;
  readonly entries: Entries;
  expiresAtMs(id: number): number;
}

/**
 * The part of the state hash that covers the entries. It is the sum of a term for each: the hash of its record (key,
 * value, flags), revision and expiry time.
 *
 * Large records are hashed lazily, when the sum is needed or too many are waiting, and their hashes are cached. A
 * record that changes again before then is never hashed. The sum is the same either way
 * (docs/design/store.md#large-values).
 */
export class ContentHash {
  readonly #source: Source;
  readonly #sum = new Digest();
  /** Cached hashes of large records, two words per entry. Snapshots never read them, so they use a separate pool. */
  readonly #cachedHashes = new Pages(2, new IndexPool());
  /** The large entries that are not included in `#sum` yet, ordered by their last write. */
  readonly #unhashedIds = new Set<number>();
  #unhashedBytes = 0;
  /**
   * A persistent iterator over `#unhashedIds`. Every ID that it has returned has left the set, and a new iterator would
   * have to skip their holes again.
   */
  readonly #unhashedIterator = this.#unhashedIds.values();
  readonly #record = new RecordView();

  constructor(source: Source) {
    this.#source = source;
  }

  get allocatedBytes(): number {
    return this.#cachedHashes.allocatedBytes;
  }

  /** Adds an entry to the hash. Call after writing its record. `length` is the record's length. */
  add(id: number, length: number): void {
    if (length < MIN_CACHED_BYTES) return this.#loadTerm(id, length).add();
    this.#unhashedIds.add(id);
    this.#unhashedBytes += length;
    while (this.#unhashedBytes > MAX_UNHASHED_BYTES && this.#unhashedIds.size > 1) this.#hashOldest();
  }

  /** Removes an entry from the hash. Call before changing or freeing its record. */
  remove(id: number, length: number): void {
    if (length >= MIN_CACHED_BYTES && this.#unhashedIds.delete(id)) this.#unhashedBytes -= length;
    else this.#loadTerm(id, length).subtract();
  }

  /**
   * Updates the sum when only an entry's revision and expiry time change. Call it with -1 before the change, and with 1
   * after it.
   */
  adjustForMetadata(id: number, length: number, sign: 1 | -1): void {
    if (length >= MIN_CACHED_BYTES && this.#unhashedIds.has(id)) return;
    if (sign === 1) this.#loadTerm(id, length).add();
    else this.#loadTerm(id, length).subtract();
  }

  /** Hashes the records that are still waiting, and returns the sum for all entries as 16 hexadecimal digits. */
  computeTotal(): string {
    while (this.#unhashedIds.size > 0) this.#hashOldest();
    return this.#sum.toString();
  }

  /** Hashes the record that has waited longest, caches its hash, and adds the entry to the sum. */
  #hashOldest(): void {
    const id = this.#unhashedIterator.next().value!;
    const { arena, entries } = this.#source;
    const bytes = arena.bytes[entries.segment(id)]!;
    const at = entries.offset(id);
    this.#record.read(bytes, at);
    const length = this.#record.end - at;
    this.#unhashedIds.delete(id);
    this.#unhashedBytes -= length;
    this.#cachedHashes.write(id).set(Digest.prehash(bytes, at, length), this.#cachedHashes.at(id));
    this.#loadTerm(id, length).add();
  }

  /** Makes an entry's hash the current term of `#sum`. The caller then adds or subtracts it. */
  #loadTerm(id: number, length: number): Digest {
    const { arena, entries } = this.#source;
    const revision = entries.revision(id);
    const expiresAtMs = this.#source.expiresAtMs(id);
    if (length < MIN_CACHED_BYTES)
      return this.#sum.hashBytes(arena.views[entries.segment(id)]!, entries.offset(id), length, revision, expiresAtMs);
    const page = this.#cachedHashes.read(id);
    const at = this.#cachedHashes.at(id);
    return this.#sum.hashPrehashed(page[at]!, page[at + 1]!, revision, expiresAtMs);
  }
}
