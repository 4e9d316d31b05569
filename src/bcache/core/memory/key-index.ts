// Maps keys to slots, using less memory than a `Map`. Each node hashes keys with its own seed. Clients can still
// construct keys that collide, so a lookup probes a limited number of buckets and then falls back to a `Map`.

import type { Slots } from './slots.ts';

/**
 * Finds the slot of a key: open addressing with linear probing, at most half full (Knuth, TAOCP vol. 3, §6.4,
 * algorithms L and R). A bucket is one integer. Bits 0-23 are the slot + 1, or 0 for a free bucket. Bits 24-31 are bits
 * of the hash, so that nearly all other keys are ruled out without reading them.
 *
 * Compared with a `Map`, this uses 8 to 16 bytes per entry instead of 30, and needs one memory access instead of
 * walking a bucket chain. JavaScript cannot read the hash that V8 keeps with a string, so each call computes one. This
 * takes about a nanosecond for two characters, less than one cache miss.
 *
 * Users choose the keys. Therefore the seed is secret, and a key that would be further than `maxProbes` from its home
 * bucket is stored in a `Map`.
 */
export class KeyIndex {
  readonly #slots: Slots;
  readonly #seed: number;
  #table: Int32Array = new Int32Array(initialBuckets);
  #mask = initialBuckets - 1;
  #size = 0;
  #overflow: Map<string, number> | undefined;

  constructor(slots: Slots, seed: number) {
    this.#slots = slots;
    this.#seed = seed | 0;
  }

  /** The key's slot, or -1. */
  find(key: string): number {
    const hash = hashOf(key, this.#seed);
    const table = this.#table;
    const mask = this.#mask;
    const { pairs } = this.#slots;
    let at = hash & mask;
    for (let steps = maxProbes; steps > 0; steps--) {
      const entry = table[at]!;
      if (entry === 0) break;
      if (((entry ^ hash) & hashBits) === 0) {
        const slot = (entry & slotBits) - 1;
        if (pairs[slot * 2] === key) return slot;
      }
      at = (at + 1) & mask;
    }
    return this.#overflow === undefined ? -1 : (this.#overflow.get(key) ?? -1);
  }

  get size(): number {
    return this.#size;
  }

  /** Returns a snapshot of all keys' slots. */
  slots(): number[] {
    const slots = this.#overflow === undefined ? [] : [...this.#overflow.values()];
    for (const entry of this.#table) if (entry !== 0) slots.push((entry & slotBits) - 1);
    return slots;
  }

  /** Adds a new key, and writes its hash to the slot. */
  add(key: string, slot: number): void {
    this.#size++;
    if (this.#size * 2 > this.#mask) this.#grow();
    const hash = hashOf(key, this.#seed);
    this.#slots.hashes[slot] = hash;
    if (!this.#tryInsert(slot, hash)) this.#insertOverflow(key, slot);
  }

  /** Removes a key, which must be in the index with this slot. */
  remove(key: string, slot: number): void {
    this.#size--;
    const { hashes } = this.#slots;
    const table = this.#table;
    const mask = this.#mask;
    let hole = hashes[slot]! & mask;
    for (let steps = 0; (table[hole]! & slotBits) !== slot + 1; steps++) {
      if (steps === maxProbes || table[hole] === 0) {
        this.#overflow?.delete(key);
        return;
      }
      hole = (hole + 1) & mask;
    }
    // Shift later entries back into the hole, so that lookups do not stop early.
    for (let at = (hole + 1) & mask; table[at] !== 0; at = (at + 1) & mask) {
      const home = hashes[(table[at]! & slotBits) - 1]! & mask;
      // An entry must not move to a bucket before its home bucket.
      if (((at - home) & mask) < ((at - hole) & mask)) continue;
      table[hole] = table[at]!;
      hole = at;
    }
    table[hole] = 0;
  }

  /** Removes all keys, and frees their memory. */
  release(): void {
    this.#table = new Int32Array(initialBuckets);
    this.#mask = initialBuckets - 1;
    this.#size = 0;
    this.#overflow = undefined;
  }

  /** Returns false if there is no free bucket within `maxProbes` of the home bucket. */
  #tryInsert(slot: number, hash: number): boolean {
    const table = this.#table;
    const mask = this.#mask;
    let at = hash & mask;
    for (let steps = maxProbes; steps > 0; steps--) {
      if (table[at] === 0) {
        table[at] = (hash & hashBits) | (slot + 1);
        return true;
      }
      at = (at + 1) & mask;
    }
    return false;
  }

  #insertOverflow(key: string, slot: number): void {
    this.#overflow ??= new Map();
    this.#overflow.set(key, slot);
  }

  #grow(): void {
    const oldTable = this.#table;
    const overflow = this.#overflow;
    const { hashes, pairs } = this.#slots;
    this.#table = new Int32Array(oldTable.length * 2);
    this.#mask = this.#table.length - 1;
    this.#overflow = undefined;
    const reinsert = (slot: number): void => {
      if (!this.#tryInsert(slot, hashes[slot]!)) this.#insertOverflow(pairs[slot * 2] as string, slot);
    };
    for (let at = 0; at < oldTable.length; at++) if (oldTable[at] !== 0) reinsert((oldTable[at]! & slotBits) - 1);
    if (overflow !== undefined) for (const slot of overflow.values()) reinsert(slot);
  }
}

const initialBuckets = 16;
const slotBits = 0xff_ffff;
const hashBits = 0xff00_0000;
/** Maximum probe distance. In a half-full table, one in 250,000 keys exceeds it. */
const maxProbes = 64;

/** A seeded 32-bit hash, two characters at a time: multiply, then fold the high half down. */
function hashOf(key: string, seed: number): number {
  const end = key.length - 1;
  let hash = seed;
  let i = 0;
  for (; i < end; i += 2) {
    hash = Math.imul(hash ^ (key.charCodeAt(i) | (key.charCodeAt(i + 1) << 16)), 0x9e3779b1);
    hash ^= hash >>> 15;
  }
  if (i === end) {
    hash = Math.imul(hash ^ key.charCodeAt(i), 0x9e3779b1);
    hash ^= hash >>> 15;
  }
  // Another round for short keys that differ in few bits, because the eviction policies use the hash too.
  hash = Math.imul(hash, 0x85ebca6b);
  return hash ^ (hash >>> 13);
}
