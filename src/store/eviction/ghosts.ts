import { Digest } from '../hashing/digest.ts';
import { scramble } from '../hashing/hash.ts';
import type { IndexPool } from '../memory/index-pool.ts';
import { Table } from '../records/table.ts';

const CHUNK_SHIFT = 12;
const CHUNK_SLOTS = 1 << CHUNK_SHIFT;
const SLOT_BYTES = 8;
/**
 * Table IDs range from 1 to this number, and are derived from a slot's number modulo this value. The slots in use
 * span a much smaller range, so IDs are unique.
 */
const ID_SPAN = 0xffff_ffff;

const hasher = new Digest();
/** Short keys are copied here, because a `DataView` for each would cost more than its hash. */
const scratch = new Uint8Array(128);
const scratchView = new DataView(scratch.buffer);

/** Two words that identify the key of `length` bytes at `at`. They are never both 0. */
export function fingerprintOf(view: DataView, at: number, length: number): readonly [number, number] {
  const term = hasher.hashBytes(view, at, length, 0, 0).term;
  return term[0] === 0 && term[1] === 0 ? [1, 0] : term;
}

export function fingerprintOfKey(key: Uint8Array): readonly [number, number] {
  const { length } = key;
  if (length > scratch.length) return fingerprintOf(new DataView(key.buffer, key.byteOffset, length), 0, length);
  for (let at = 0; at < length; at++) scratch[at] = key[at]!;
  return fingerprintOf(scratchView, 0, length);
}

/**
 * Remembers the keys that were evicted from the small queue, as 64-bit fingerprints in numbered slots, oldest
 * first. If a key returns, its slot becomes empty, but still counts until it is the oldest one. The fingerprints have
 * no seed, because the remembered keys are replicated state. The lookup table is seeded.
 *
 * Chunks of slots are shared with views, and copied before a change.
 */
export class Ghosts {
  readonly digest: Digest = new Digest();
  readonly #seed: number;
  readonly #pool: IndexPool;
  readonly #table: Table;
  /** The slots from `#baseSlot` on, with two words each. 0, 0 is an empty slot. */
  #chunks: Uint32Array[] = [];
  /** The epoch in which each chunk was allocated, which determines whether an open snapshot view can see it. */
  #chunkEpochs: number[] = [];
  #baseSlot = 0;
  #oldestSlot = 0;
  #nextSlot = 0;

  /** `from` is the number of the first slot, which is nonzero only when restoring a snapshot. */
  constructor(pool: IndexPool, seed: number, from: number = 0) {
    this.#pool = pool;
    this.#table = new Table(pool);
    this.#seed = seed;
    this.#oldestSlot = from;
    this.#nextSlot = from;
    this.#baseSlot = Math.floor(from / CHUNK_SLOTS) * CHUNK_SLOTS;
  }

  /** The numbers of the oldest slot and of the next new one. */
  get range(): readonly [number, number] {
    return [this.#oldestSlot, this.#nextSlot];
  }

  get size(): number {
    return this.#nextSlot - this.#oldestSlot;
  }

  get allocatedBytes(): number {
    return this.#chunks.length * CHUNK_SLOTS * SLOT_BYTES + this.#table.allocatedBytes;
  }

  /** Remembers a key, and then forgets the oldest keys until at most `max` slots are left. */
  push([a, b]: readonly [number, number], max: number): void {
    this.append(a, b);
    while (this.size > max) this.#dropOldest();
  }

  /** Appends a slot with the two words of a fingerprint, without dropping old slots. 0, 0 is an empty slot. */
  append(a: number, b: number): void {
    const at = this.#nextSlot - this.#baseSlot;
    if (at >>> CHUNK_SHIFT === this.#chunks.length) {
      this.#chunks.push(this.#pool.allocate(CHUNK_SLOTS * 2));
      this.#chunkEpochs.push(this.#pool.epochs.current);
    }
    // Appending needs no copy, because a snapshot reads only the slots that existed when it was opened.
    const chunk = this.#chunks[at >>> CHUNK_SHIFT]!;
    chunk[(at & (CHUNK_SLOTS - 1)) * 2] = a;
    chunk[(at & (CHUNK_SLOTS - 1)) * 2 + 1] = b;
    if (a !== 0 || b !== 0) {
      this.digest.hashNumbers(this.#nextSlot, a, b).add();
      this.#table.add(this.#hash(a, b), idOf(this.#nextSlot));
    }
    this.#nextSlot++;
  }

  /**
   * Returns a key's oldest slot, or -1 if it has none. A key that was reinserted under another policy can have several
   * slots. Choosing the oldest is deterministic, whereas the table's order differs between replicas.
   */
  #slotOf([a, b]: readonly [number, number]): number {
    let oldest = this.#nextSlot;
    for (let id = this.#table.first(this.#hash(a, b)); id !== 0; id = this.#table.next()) {
      // Invert `idOf`: the distance between two IDs equals the distance between their slots.
      const slot = this.#oldestSlot + ((id - idOf(this.#oldestSlot) + ID_SPAN) % ID_SPAN);
      if (this.#word(slot, 0) === a && this.#word(slot, 1) === b) oldest = Math.min(oldest, slot);
    }
    return oldest === this.#nextSlot ? -1 : oldest;
  }

  /** Forgets a key that is being inserted again, by emptying its oldest slot. Returns whether it was remembered. */
  forget(key: Uint8Array): boolean {
    const slot = this.size === 0 ? -1 : this.#slotOf(fingerprintOfKey(key));
    if (slot < 0) return false;
    this.#clearSlot(slot);
    return true;
  }

  /** Captures the current slots for a snapshot. Returns a function that maps a slot number to its two words. */
  view(): (slot: number) => readonly [number, number] {
    const chunks = this.#chunks.slice();
    const baseSlot = this.#baseSlot;
    return (slot) => {
      const at = slot - baseSlot;
      const chunk = chunks[at >>> CHUNK_SHIFT]!;
      return [chunk[(at & (CHUNK_SLOTS - 1)) * 2]!, chunk[(at & (CHUNK_SLOTS - 1)) * 2 + 1]!];
    };
  }

  #word(slot: number, word: 0 | 1): number {
    const at = slot - this.#baseSlot;
    return this.#chunks[at >>> CHUNK_SHIFT]![(at & (CHUNK_SLOTS - 1)) * 2 + word]!;
  }

  #clearSlot(slot: number): void {
    const a = this.#word(slot, 0);
    const b = this.#word(slot, 1);
    if (a === 0 && b === 0) return;
    this.digest.hashNumbers(slot, a, b).subtract();
    this.#table.remove(this.#hash(a, b), idOf(slot));
    const chunkIndex = (slot - this.#baseSlot) >>> CHUNK_SHIFT;
    const { epochs } = this.#pool;
    if (epochs.isVisibleToView(this.#chunkEpochs[chunkIndex]!)) {
      this.#chunks[chunkIndex] = this.#pool.copyAndRetire(this.#chunks[chunkIndex]!, this.#chunkEpochs[chunkIndex]!);
      this.#chunkEpochs[chunkIndex] = epochs.current;
    }
    const at = ((slot - this.#baseSlot) & (CHUNK_SLOTS - 1)) * 2;
    this.#chunks[chunkIndex]![at] = 0;
    this.#chunks[chunkIndex]![at + 1] = 0;
  }

  #dropOldest(): void {
    this.#clearSlot(this.#oldestSlot++);
    if (this.#oldestSlot - this.#baseSlot < CHUNK_SLOTS) return;
    this.#pool.retire(this.#chunks.shift()!, this.#chunkEpochs.shift()!);
    this.#baseSlot += CHUNK_SLOTS;
  }

  #hash(a: number, b: number): number {
    return scramble(a ^ scramble(b ^ this.#seed)) >>> 0;
  }
}

function idOf(slot: number): number {
  return (slot % ID_SPAN) + 1;
}
