import { hashCode, isIndex, Shapes } from './shapes.ts';
import { boxedBytes, hashTableBytes, heap, latin1Bytes, objectBytes, smallIntegerLimit, valueBytes } from './sizes.ts';
import { isPadded, Tag } from './tag.ts';

/**
 * Estimates the memory of a received value from its encoding, in one pass without allocations. `copyValue` arrives at
 * the same size for a value that this node writes.
 */
export class ValueMeter {
  readonly shapes: Shapes = new Shapes();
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
    return valueBytes(bytes.length, heapBytes);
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
      case Tag.latin1:
        return latin1Bytes(this.#skip());
      case Tag.utf8:
        return boxedBytes(2 * this.#utf16Length(this.#skip()));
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
    const isBare = isPadded(bytes, this.#offset);
    let sum = 0;
    let indexCount = 0;
    let shapeHash = count;
    for (let i = 0; i < count; i++) {
      const isUtf8 = bytes[this.#offset++] === Tag.utf8;
      const length = this.#skip();
      const start = this.#offset - length;
      for (let at = start; at < this.#offset; at++) shapeHash = hashCode(shapeHash, bytes[at]!);
      if (isIndex(bytes, start, this.#offset)) indexCount++;
      else sum += this.shapes.countName(shapeHash, isUtf8 ? 2 * this.#utf16Length(length) : length, count);
      sum += this.#measureValue();
    }
    return sum + objectBytes(count - indexCount, indexCount, isBare);
  }

  /** Measures the last `length` bytes, which are UTF-8. One character above Latin-1 doubles the size of all others. */
  #utf16Length(length: number): number {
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
