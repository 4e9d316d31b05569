// A deletion by prefix also applies to values that arrive after it, so a node must find the deleted prefixes of a key.
//
// Example: a deletes `user:`. An older value of `user:7` reaches b later. b looks up the key's prefix for each length
// that a deleted prefix has, finds `user:`, and ignores the value.

import type { Tombstone } from '../record/version.ts';

/** Maximum number of old prefix deletions to keep. */
const maxRetired = 1_024;

/** A set of deleted prefixes. Matching a key takes one lookup per distinct prefix length. */
export class Prefixes {
  readonly #prefixes = new Set<string>();
  /** Prefixes whose deletion is old. New nodes need them, because a hashed tombstone does not contain the prefix. */
  readonly retired: Map<string, Tombstone> = new Map();
  /** Number of prefixes of each length. */
  readonly #lengths = new Map<number, number>();

  get isEmpty(): boolean {
    return this.#prefixes.size === 0;
  }

  add(prefix: string): void {
    if (!this.#prefixes.has(prefix)) this.#lengths.set(prefix.length, (this.#lengths.get(prefix.length) ?? 0) + 1);
    this.#prefixes.add(prefix);
    this.retired.delete(prefix);
  }

  /** Marks a prefix deletion as old. Beyond `maxRetired`, the oldest is dropped. */
  retire(prefix: string, tombstone: Tombstone): void {
    this.retired.set(prefix, tombstone);
    if (this.retired.size > maxRetired) this.delete(this.retired.keys().next().value!);
  }

  delete(prefix: string): void {
    this.retired.delete(prefix);
    if (!this.#prefixes.delete(prefix)) return;
    const count = this.#lengths.get(prefix.length)! - 1;
    if (count === 0) this.#lengths.delete(prefix.length);
    else this.#lengths.set(prefix.length, count);
  }

  /** Whether the set contains a prefix of `key` that satisfies `matches`. */
  some(key: string, matches: (prefix: string) => boolean): boolean {
    for (const length of this.#lengths.keys()) {
      if (length > key.length) continue;
      const prefix = key.slice(0, length);
      if (this.#prefixes.has(prefix) && matches(prefix)) return true;
    }
    return false;
  }
}
