import { isUtf8 } from 'node:buffer';
import { QueueMap } from '#base';

/** A cached value. */
export interface NearEntry {
  readonly value: Uint8Array;
  readonly revision: number;
  /** The expiry time on `realClock`, or Infinity if the entry never expires. */
  readonly expiresAtMs: number;
  /** Whether the entry was read since the last eviction check. Reads are sampled, so not every read sets this. */
  isUsed: boolean;
}

/** Approximate memory overhead per entry, excluding its name and value. */
const overheadBytes = 700;
/** Expiry times are grouped into spans of this width. When a span begins, all of its entries are removed together. */
const spanMs = 50;

/**
 * A size-limited store that evicts the oldest entry not read since the last check (CLOCK; Corbató, 1968). A hit never
 * moves an entry, and only every fourth hit marks it as used.
 *
 * CPU cache misses dominate the cost of a hit, so a hit is a single lookup that returns an existing promise. It does
 * not check for expiry, because `expire` removes expired entries separately.
 */
export class NearStore {
  readonly #maxBytes: number;
  readonly #entries = new QueueMap<string, NearEntry>();
  readonly #promises = new Map<string, Promise<Uint8Array>>();
  /** Entry names, grouped by the span in which they expire. */
  readonly #namesBySpan = new Map<number, Set<string>>();
  /** The earliest span that may still contain entries. */
  #earliestSpan = 0;
  #hits = 0;
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get size(): number {
    return this.#entries.size;
  }

  find(name: string): NearEntry | undefined {
    return this.#entries.get(name);
  }

  /** Returns a resolved promise for the cached value, or undefined on a miss. May mark the entry as used. */
  getValue(name: string): Promise<Uint8Array> | undefined {
    const promise = this.#promises.get(name);
    if (promise === undefined) return undefined;
    // Mark only every fourth hit, because marking costs a second lookup.
    if ((++this.#hits & 3) === 0) this.#entries.get(name)!.isUsed = true;
    return promise;
  }

  put(name: string, entry: NearEntry): void {
    this.drop(name);
    const bytes = bytesOf(name, entry);
    if (bytes > this.#maxBytes) return;
    while (this.#bytes + bytes > this.#maxBytes) this.#evict();
    this.#entries.set(name, entry);
    this.#promises.set(name, Promise.resolve(entry.value));
    this.#bytes += bytes;
    if (entry.expiresAtMs === Number.POSITIVE_INFINITY) return;
    const span = spanOf(entry);
    this.#namesBySpan.set(span, (this.#namesBySpan.get(span) ?? new Set()).add(name));
    this.#earliestSpan = Math.min(this.#earliestSpan, span);
  }

  drop(name: string): void {
    const entry = this.#entries.get(name);
    if (!entry) return;
    this.#entries.delete(name);
    this.#promises.delete(name);
    this.#bytes -= bytesOf(name, entry);
    if (entry.expiresAtMs === Number.POSITIVE_INFINITY) return;
    const span = spanOf(entry);
    const names = this.#namesBySpan.get(span)!;
    names.delete(name);
    if (names.size === 0) this.#namesBySpan.delete(span);
  }

  /** Removes the entries that expire by `untilMs`, and some that expire up to 50 ms later. */
  expire(untilMs: number): void {
    const lastSpan = Math.floor(untilMs / spanMs);
    if (lastSpan < this.#earliestSpan) return;
    this.#earliestSpan = lastSpan + 1;
    for (const [span, names] of this.#namesBySpan) {
      if (span > lastSpan) continue;
      for (const name of [...names]) this.drop(name);
    }
  }

  clear(): void {
    this.#entries.clear();
    this.#promises.clear();
    this.#namesBySpan.clear();
    this.#bytes = 0;
  }

  #evict(): void {
    for (;;) {
      const name = this.#entries.oldestKey()!;
      const entry = this.#entries.get(name)!;
      if (!entry.isUsed) return this.drop(name);
      entry.isUsed = false;
      // Give the entry a second chance by moving it to the end of the queue.
      this.#entries.delete(name);
      this.#entries.set(name, entry);
    }
  }
}

/**
 * The name of an entry. A text key is used as is. A binary key maps to an ill-formed string, so it cannot collide with
 * a text key.
 */
export function nameOf(key: Uint8Array | string): string {
  if (typeof key === 'string') return key;
  const bytes = Buffer.from(key.buffer, key.byteOffset, key.length);
  return isUtf8(bytes) ? bytes.toString() : `\ud800${bytes.toString('latin1')}`;
}

function bytesOf(name: string, { value }: NearEntry): number {
  // A string takes up to two bytes per character.
  return 2 * name.length + value.length + overheadBytes;
}

function spanOf({ expiresAtMs }: NearEntry): number {
  return Math.floor(expiresAtMs / spanMs);
}
