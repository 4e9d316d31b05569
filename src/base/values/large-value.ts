import { lendBuffer } from '../bytes/buffer-pool.ts';
import { unfilledBytes } from '../bytes/bytes.ts';
import { spend } from '../clients/meter.ts';

/** Longer values are copied lazily, because each copy needs its own buffer. */
export const maxEagerBytes = 8_192;

/**
 * A value whose bytes are copied only when they are read. Each copy counts toward the running request's memory
 * allowance (`spend`). The object is valid until the store entry that it came from changes.
 */
export abstract class LargeValue {
  readonly length: number;
  #whole: Uint8Array | undefined;

  constructor(length: number) {
    this.length = length;
  }

  /** Fills `target` with the bytes starting at offset `from`. The range must lie within the value. */
  abstract copyTo(target: Uint8Array, from: number): void;

  /** A copy of all bytes. Each call returns the same array. */
  whole(): Uint8Array {
    this.#whole ??= this.part(0, this.length);
    return this.#whole;
  }

  /** A copy of the bytes from `from` up to `to`, clamped to the value's length. */
  part(from: number, to: number): Uint8Array {
    const length = Math.max(0, Math.min(to, this.length) - from);
    spend(length);
    const part = unfilledBytes(length);
    if (length > 0) this.copyTo(part, from);
    return part;
  }

  /** Returns a copy of all bytes in a buffer from `lendBuffer`, for use in a single reply. */
  lend(): Uint8Array {
    spend(this.length);
    const copy = lendBuffer(this.length);
    this.copyTo(copy, 0);
    return copy;
  }
}

/** Any entry that holds a value. If `large` is set, the bytes are copied when `value` is first accessed. */
export interface WithValue {
  readonly value: Uint8Array;
  readonly large?: LargeValue | undefined;
}

/** Returns an object with the given fields and a `value` that is copied on demand. */
export function withLarge<Fields extends object>(large: LargeValue, fields: Fields): Fields & WithValue {
  return Object.assign(new LazyValue(large), fields);
}

class LazyValue implements WithValue {
  readonly large: LargeValue;

  constructor(large: LargeValue) {
    this.large = large;
  }

  get value(): Uint8Array {
    return this.large.whole();
  }
}

/** The length of the value, or 0 if there is no entry. */
export function valueLength(entry: WithValue | undefined): number {
  return entry ? (entry.large ?? entry.value).length : 0;
}

/** Returns the value's bytes from `from` up to `to`, clamped to its length. Both positions must be non-negative. */
export function valuePart(entry: WithValue | undefined, from: number, to: number): Uint8Array {
  if (!entry) return new Uint8Array();
  return entry.large ? entry.large.part(from, to) : entry.value.subarray(from, to);
}

/** Returns the value for a single reply. It may be a pooled buffer (see `lendBuffer`), so do not use it elsewhere. */
export function valueToSend(entry: WithValue | undefined): Uint8Array | undefined {
  return entry?.large ? entry.large.lend() : entry?.value;
}

/** Returns the number of bytes that were copied when the entry was looked up. */
export function eagerBytes(entry: WithValue | undefined): number {
  return !entry || entry.large ? 0 : entry.value.length;
}
