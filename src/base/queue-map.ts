// V8 leaves a hole for each deleted entry of a `Map` or `Set` until it rebuilds the table, and a new iterator must skip
// all leading holes. If entries are deleted oldest first, `map.keys().next()` therefore takes linear time. These
// classes avoid that by reusing one iterator.

/** Finds the oldest key of a collection. It must be told of each deletion. */
class OldestKeyCursor<Key> {
  #keys: Iterator<Key> | undefined;
  #oldest: Key | undefined;
  #deletions = 0;

  oldest(collection: { readonly size: number; keys(): Iterator<Key> }): Key | undefined {
    // Never exhaust the iterator, because it would then miss keys that are added later.
    if (collection.size === 0) return undefined;
    if (this.#oldest === undefined) {
      this.#keys ??= collection.keys();
      this.#oldest = this.#keys.next().value;
      this.#deletions = 0;
    }
    return this.#oldest;
  }

  onDelete(key: Key, size: number): void {
    if (this.#keys === undefined) return;
    if (key === this.#oldest) this.#oldest = undefined;
    // An idle iterator retains all earlier hash tables and their values. Discard it once enough deletions have
    // amortized the cost of a new iterator.
    if (++this.#deletions > 8 + size / 8) this.reset();
  }

  reset(): void {
    this.#keys = undefined;
    this.#oldest = undefined;
  }
}

/** A `Map` that finds its oldest entry in amortized constant time. */
export class QueueMap<Key extends string | number | object, Value> extends Map<Key, Value> {
  readonly #cursor = new OldestKeyCursor<Key>();

  oldestKey(): Key | undefined {
    return this.#cursor.oldest(this);
  }

  /** Like `entries`, but optimized for loops that usually delete the current entry or stop. */
  *fromOldest(): Generator<[Key, Value], void> {
    for (let key = this.oldestKey(); key !== undefined; key = this.oldestKey()) {
      yield [key, this.get(key)!];
      if (this.oldestKey() !== key) continue;
      // The caller kept this entry, so continue with an ordinary iterator.
      for (const entry of this) if (entry[0] !== key) yield entry;
      return;
    }
  }

  override delete(key: Key): boolean {
    if (!super.delete(key)) return false;
    this.#cursor.onDelete(key, this.size);
    return true;
  }

  override clear(): void {
    super.clear();
    this.#cursor.reset();
  }
}

/** A `Set` that finds its oldest item in amortized constant time. */
export class QueueSet<Item extends string | number | object> extends Set<Item> {
  readonly #cursor = new OldestKeyCursor<Item>();

  oldest(): Item | undefined {
    return this.#cursor.oldest(this);
  }

  /** Deletes the oldest items until at most `maxSize` remain. */
  trim(maxSize: number): void {
    while (this.size > maxSize) this.delete(this.oldest()!);
  }

  override delete(item: Item): boolean {
    if (!super.delete(item)) return false;
    this.#cursor.onDelete(item, this.size);
    return true;
  }

  override clear(): void {
    super.clear();
    this.#cursor.reset();
  }
}
