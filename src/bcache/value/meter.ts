import { maxFastProperties } from './decode.ts';
import { isPadded, Tag } from './tag.ts';

/** Object sizes on a 64-bit V8 heap, in bytes. `heap.long.test.ts` compares the result with the measured heap. */
const heap = {
  pointer: 8,
  /** A number that is not a small integer, or the header of a string or BigInt. */
  box: 16,
  object: 24,
  array: 48,
  date: 112,
  /** The headers of a hash table and of its owner. */
  table: 80,
  dictionarySlot: 24,
  mapSlot: 28,
  setSlot: 20,
  /** A hidden class with its descriptor and transition. */
  shape: 150,
  /** A typed array, its ArrayBuffer and their bookkeeping. */
  view: 200,
  regexp: 200,
  error: 300,
  /** An instance of a registered class, such as a Temporal value with its native part. */
  instance: 200,
} as const;

/** The part of a value's memory that is already covered by the per-key overhead documented in the manual. */
const allowanceBytes = 64;
/** A property name stops counting towards the size once it has been seen this often after the same preceding names. */
const commonNameThreshold = 4;
const dictionarySlotsPerKey = 1.5;
const shapeSlots = 4096;
/** The multiplier of the 32-bit FNV-1a hash. */
const fnvPrime = 0x01000193;
const digitZero = 0x30;
const digitNine = 0x39;
/** V8 stores smaller integers in the pointer itself. */
const smallIntegerLimit = 2 ** 31;
/** Entry sizes are stored in 32 bits. */
const maxBytes = 2 ** 31;

/**
 * Estimates the memory of a decoded value from its encoding, in one pass without allocations. Objects with the same
 * property names share these names and their hidden classes. So only rare names are counted, such as ids used as keys.
 */
export class ValueMeter {
  /** Pairs of (hash, count) that record how often each sequence of property names has been seen. */
  #shapes: Int32Array | undefined;
  #bytes = noBytes;
  #offset = 0;

  /**
   * Returns the estimated size in bytes. `bytes` must be a valid encoded value. Also counts the value's property names,
   * so a later call can return a smaller size for the same value.
   */
  measure(bytes: Uint8Array): number {
    // The tag follows the version byte. Tags up to `latin1` are primitives, whose encoded length is a sufficient
    // estimate.
    if (bytes[1]! <= Tag.latin1) return bytes.length;
    this.#bytes = bytes;
    this.#offset = 1;
    const heapBytes = this.#measureValue();
    this.#bytes = noBytes;
    return Math.min(maxBytes, Math.max(bytes.length, heapBytes - allowanceBytes));
  }

  /** Consumes the next value, and returns its memory without the pointer to it. */
  #measureValue(): number {
    switch (this.#bytes[this.#offset++]) {
      case Tag.positive:
      case Tag.negative:
        return this.#varint() < smallIntegerLimit ? 0 : heap.box;
      case Tag.float:
        this.#offset += 8;
        return heap.box;
      case Tag.latin1: {
        const length = this.#skip();
        // V8 shares the empty string and single characters.
        return length < 2 ? 0 : boxedBytes(length);
      }
      case Tag.utf8:
        return boxedBytes(2 * this.#skipUtf8());
      case Tag.utf16:
      case Tag.bigPositive:
      case Tag.bigNegative:
        return boxedBytes(this.#skip());
      case Tag.object:
        return this.#measureObject();
      case Tag.array: {
        const length = this.#varint();
        return heap.array + length * heap.pointer + this.#measureValues(length);
      }
      case Tag.map: {
        const size = this.#varint();
        return hashTableBytes(size, heap.mapSlot) + this.#measureValues(2 * size);
      }
      case Tag.set: {
        const size = this.#varint();
        return hashTableBytes(size, heap.setSlot) + this.#measureValues(size);
      }
      case Tag.date:
        this.#offset += 8;
        return heap.date;
      case Tag.regexp:
        // The source and the flags.
        return heap.regexp + this.#measureValues(2);
      case Tag.view:
        this.#offset++;
        return heap.view + this.#skip();
      case Tag.arrayBuffer:
        return heap.view + this.#skip();
      case Tag.error:
        return this.#measureError();
      case Tag.errorWithFields: {
        const basicBytes = this.#measureError();
        // Each field has a name, a flag and a value.
        return basicBytes + this.#measureValues(3 * this.#varint());
      }
      case Tag.instance:
        // The name is not stored with the instance. Its data is the best available estimate of its fields.
        this.#measureValue();
        return heap.instance + this.#measureValue();
      case Tag.boxed:
        return heap.object + heap.pointer + this.#measureValue();
      case Tag.reference:
        this.#varint();
        return 0;
      default:
        return 0;
    }
  }

  /** Measures the name, message and stack, which a flag and the optional cause follow. */
  #measureError(): number {
    return heap.error + this.#measureValues(3) + (this.#bytes[this.#offset++] === Tag.true ? this.#measureValue() : 0);
  }

  #measureValues(count: number): number {
    let sum = 0;
    for (let i = 0; i < count; i++) sum += this.#measureValue();
    return sum;
  }

  #measureObject(): number {
    const bytes = this.#bytes;
    const count = this.#varint();
    // An object without a prototype keeps its properties beyond the first four in a separate array.
    let sum: number = heap.object + (isPadded(bytes, this.#offset) ? heap.pointer * 3 : 0);
    let indexCount = 0;
    let shapeHash = count;
    for (let i = 0; i < count; i++) {
      const bytesPerCharacter = bytes[this.#offset++] === Tag.utf8 ? 2 : 1;
      const length = this.#skip();
      // V8 stores integer keys separately. They are recognized as up to nine ASCII digits without a leading zero.
      let isIndex = length < 10;
      for (let at = this.#offset - length; at < this.#offset; at++) {
        const byte = bytes[at]!;
        shapeHash = Math.imul(shapeHash ^ byte, fnvPrime);
        isIndex &&= byte >= digitZero && byte <= digitNine;
      }
      if (isIndex && (length === 1 || bytes[this.#offset - length] !== digitZero)) indexCount++;
      else {
        const isRare = this.#recordShape(shapeHash);
        if (isRare) sum += boxedBytes(bytesPerCharacter * length) + (count > maxFastProperties ? 0 : heap.shape);
      }
      sum += this.#measureValue();
    }
    if (indexCount > 0) sum += hashTableBytes(dictionarySlotsPerKey * indexCount, heap.dictionarySlot);
    const nameCount = count - indexCount;
    return (
      sum +
      (nameCount > maxFastProperties
        ? hashTableBytes(dictionarySlotsPerKey * nameCount, heap.dictionarySlot)
        : nameCount * heap.pointer)
    );
  }

  /** Counts an occurrence of a sequence of property names, given its hash. Returns whether it is still rare. */
  #recordShape(shapeHash: number): boolean {
    this.#shapes ??= new Int32Array(2 * shapeSlots);
    const shapes = this.#shapes;
    // Each hash has two slots, so that two common names with the same hash do not displace each other.
    let slot = 2 * ((shapeHash ^ (shapeHash >>> 16)) & (shapeSlots - 2));
    if (shapes[slot + 2] === shapeHash) slot += 2;
    else if (shapes[slot] !== shapeHash) {
      shapes.copyWithin(slot + 2, slot, slot + 2);
      shapes[slot] = shapeHash;
      shapes[slot + 1] = 0;
    }
    if (shapes[slot + 1] === commonNameThreshold) return false;
    shapes[slot + 1]!++;
    return true;
  }

  /** Skips UTF-8 text, and returns its length in UTF-16. One character above Latin-1 doubles the size of all others. */
  #skipUtf8(): number {
    const length = this.#skip();
    let units = 0;
    for (let at = this.#offset - length; at < this.#offset; at++) {
      const byte = this.#bytes[at]!;
      // Skip continuation bytes. A four-byte sequence becomes a surrogate pair.
      if ((byte & 0xc0) !== 0x80) units += byte >= 0xf0 ? 2 : 1;
    }
    return units;
  }

  /** Skips a length and that many bytes, and returns the length. */
  #skip(): number {
    const length = this.#varint();
    this.#offset += length;
    return length;
  }

  #varint(): number {
    let byte = this.#bytes[this.#offset++]!;
    let value = byte & 0x7f;
    for (let scale = 0x80; byte >= 0x80; scale *= 0x80) {
      byte = this.#bytes[this.#offset++]!;
      value += (byte & 0x7f) * scale;
    }
    return value;
  }
}

const noBytes: Uint8Array = new Uint8Array(0);

/** The size of a string or BigInt, whose content is padded to a multiple of 8 bytes. */
function boxedBytes(contentBytes: number): number {
  return heap.box + ((contentBytes + 7) & ~7);
}

/** Estimates the size of a hash table, whose capacity is rounded up to a power of two. */
function hashTableBytes(minSlots: number, slotBytes: number): number {
  return heap.table + slotBytes * (1 << (32 - Math.clz32(Math.max(4, minSlots) - 1)));
}
