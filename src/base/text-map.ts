import { QueueMap } from './queue-map.ts';

/** V8 hashes longer strings by their length only, so a `Map` needs quadratic time for such keys. */
const maxHashedLength = 16_383;

/** A random seed that prevents clients from choosing colliding keys. It does not affect iteration order. */
const seed = (Math.random() * 2 ** 32) | 0;

/** Caches the last hash, because the same string is often looked up in several maps in a row. */
let lastHashed = { text: '', hash: seed };

function hashOf(text: string): number {
  if (text === lastHashed.text) return lastHashed.hash;
  let hash = seed;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ (hash >>> 15) ^ text.charCodeAt(at), 0x9e3779b1);
  lastHashed = { text, hash };
  return hash;
}

/** Represents a long string as a `Map` key. */
interface LongText {
  readonly text: string;
}

/** A `Map` for keys that clients control. Access time is proportional to the key's length, even for very long keys. */
export class TextMap<Value> {
  readonly #values = new QueueMap<string | LongText, Value>();
  /** Long keys, grouped by hash. Created on first use. */
  #longKeysByHash: Map<number, readonly LongText[]> | undefined;

  constructor(entries: Iterable<readonly [string, Value]> = []) {
    for (const [text, value] of entries) this.set(text, value);
  }

  get size(): number {
    return this.#values.size;
  }

  get(text: string): Value | undefined {
    return this.#values.get(this.#keyOf(text));
  }

  has(text: string): boolean {
    return this.#values.has(this.#keyOf(text));
  }

  set(text: string, value: Value): this {
    let key = this.#keyOf(text);
    // A long string that is not in the map yet gets an object as its key, which V8 hashes by identity.
    if (text.length > maxHashedLength && typeof key === 'string') {
      key = { text };
      this.#longKeysByHash ??= new Map();
      this.#longKeysByHash.set(hashOf(text), [...(this.#longKeysByHash.get(hashOf(text)) ?? []), key]);
    }
    this.#values.set(key, value);
    return this;
  }

  delete(text: string): boolean {
    const key = this.#keyOf(text);
    if (typeof key !== 'string') {
      const others = this.#longKeysByHash!.get(hashOf(text))!.filter((candidate) => candidate !== key);
      if (others.length > 0) this.#longKeysByHash!.set(hashOf(text), others);
      else this.#longKeysByHash!.delete(hashOf(text));
    }
    return this.#values.delete(key);
  }

  clear(): void {
    this.#values.clear();
    this.#longKeysByHash = undefined;
  }

  values(): IterableIterator<Value> {
    return this.#values.values();
  }

  *keys(): IterableIterator<string> {
    for (const key of this.#values.keys()) yield typeof key === 'string' ? key : key.text;
  }

  /** Returns the first key in insertion order. This takes constant time, unlike the first step of `keys`. */
  oldestKey(): string | undefined {
    const key = this.#values.oldestKey();
    return typeof key === 'object' ? key.text : key;
  }

  /** Returns the internal key for a string, which is the string itself if it is short or not in the map. */
  #keyOf(text: string): string | LongText {
    if (text.length <= maxHashedLength) return text;
    return this.#longKeysByHash?.get(hashOf(text))?.find((candidate) => candidate.text === text) ?? text;
  }
}

/** A `Set` of strings with the same performance guarantees as `TextMap`. */
export class TextSet {
  readonly #texts = new TextMap<true>();

  constructor(texts: Iterable<string> = []) {
    for (const text of texts) this.add(text);
  }

  get size(): number {
    return this.#texts.size;
  }

  has(text: string): boolean {
    return this.#texts.has(text);
  }

  oldest(): string | undefined {
    return this.#texts.oldestKey();
  }

  add(text: string): this {
    this.#texts.set(text, true);
    return this;
  }

  delete(text: string): boolean {
    return this.#texts.delete(text);
  }

  clear(): void {
    this.#texts.clear();
  }

  [Symbol.iterator](): IterableIterator<string> {
    return this.#texts.keys();
  }
}
