import { BytesError, show } from '#base';
import { extendedFormat, UnreadableValue } from '../core/record/entry.ts';
import {
  addProperty,
  type Built,
  defineProperty,
  type Freeze,
  Freezer,
  newBareObject,
  newError,
  newObject,
} from './build.ts';
import { buildInstance, builtInClasses, type Classes } from './classes.ts';
import { instanceBytes } from './instance-size.ts';
import { type Shapes, temporaryShapes } from './shapes.ts';
import { readLatin1 } from './short-text.ts';
import { boxedBytes, hashTableBytes, heap, latin1Bytes, smallIntegerLimit, valueBytes } from './sizes.ts';
import { formatVersion, isPadded, maxDepth, Tag, viewKinds } from './tag.ts';

/**
 * Decodes and measures the output of `encodeValue`, or throws a `BytesError` if it is invalid. The result shares no memory with
 * `bytes`. Throws an `UnreadableValue` if the value needs a class that is not registered.
 */
export function decodeValue(
  bytes: Uint8Array,
  freeze: Freeze = false,
  classes: Classes = builtInClasses,
  shapes: Shapes = temporaryShapes,
): Built {
  const buffer = Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (buffer[0] !== formatVersion && buffer[0] !== extendedFormat)
    throw new BytesError(`value has format ${buffer[0] ?? 'none'}, but this version supports only 1 and 2`);
  const freezer = new Freezer(freeze);
  const decoder = new Decoder(buffer, freezer, classes, shapes);
  const value = decoder.read(0);
  decoder.end();
  const { hasMutable, hasReferences } = freezer;
  return { value, hasMutable, hasReferences, size: valueBytes(buffer.length, decoder.heapBytes) };
}

/** Reads one encoded value. It does not extend `ByteReader`, because that would make it 10% slower. */
class Decoder {
  readonly #buffer: Buffer;
  readonly #freezer: Freezer;
  readonly #classes: Classes;
  readonly #shapes: Shapes;
  heapBytes = 0;
  /** Starts after the version byte. */
  #offset = 1;
  /**
   * Total number of array elements so far. Each needs at least one input byte, which bounds what nested arrays can
   * allocate.
   */
  #elementCount = 0;
  readonly #objects: object[] = [];
  /** Whether the last length read was padded, which marks a Buffer (see `ValueWriter.bytes`). */
  #wasLastLengthPadded = false;

  constructor(buffer: Buffer, freezer: Freezer, classes: Classes, shapes: Shapes) {
    this.#shapes = shapes;
    this.#classes = classes;
    this.#buffer = buffer;
    this.#freezer = freezer;
  }

  /** Rejects trailing bytes, and freezes the objects whose freezing was deferred because of circular references. */
  end(): void {
    if (this.#offset !== this.#buffer.length)
      throw new BytesError(`value has ${this.#buffer.length - this.#offset} trailing bytes at offset ${this.#offset}`);
    this.#freezer.end(this.#objects);
  }

  read(depth: number): unknown {
    // The encoder limits only the depth of objects, so leave a margin for the primitives inside them.
    if (depth > maxDepth + 2) throw new BytesError(`value is nested more than ${maxDepth} levels deep`);
    const tag = this.#u8();
    switch (tag) {
      case Tag.undefined:
        return undefined;
      case Tag.null:
        return null;
      case Tag.true:
        return true;
      case Tag.false:
        return false;
      case Tag.positive:
      case Tag.negative: {
        const magnitude = this.#varint();
        if (magnitude >= smallIntegerLimit) this.heapBytes += heap.box;
        return tag === Tag.positive ? magnitude : -1 - magnitude;
      }
      case Tag.float:
        this.heapBytes += heap.box;
        return this.#f64();
      case Tag.bigPositive:
      case Tag.bigNegative:
        return this.#bigint(tag === Tag.bigNegative);
      case Tag.latin1:
      case Tag.utf8:
      case Tag.utf16:
        return this.#countedText(tag);
      case Tag.reference:
        return this.#readReference();
      default:
        return this.#readObject(tag, depth);
    }
  }

  #readObject(tag: number, depth: number): object {
    switch (tag) {
      case Tag.object:
        return this.#readPlainObject(depth);
      case Tag.array:
        return this.#readArray(depth);
      case Tag.map: {
        const map = this.#register(new Map<unknown, unknown>());
        for (let i = this.#readCount(2); i > 0; i--) {
          const key = this.read(depth + 1);
          map.set(key, this.read(depth + 1));
        }
        this.heapBytes += hashTableBytes(map.size, heap.mapSlot);
        return this.#freezer.markMutable(map);
      }
      case Tag.set: {
        const set = this.#register(new Set<unknown>());
        for (let i = this.#readCount(1); i > 0; i--) set.add(this.read(depth + 1));
        this.heapBytes += hashTableBytes(set.size, heap.setSlot);
        return this.#freezer.markMutable(set);
      }
      case Tag.date:
        this.heapBytes += heap.date;
        return this.#freezer.markMutable(this.#register(new Date(this.#f64())));
      case Tag.regexp:
        return this.#readRegExp();
      case Tag.arrayBuffer:
        return this.#freezer.markMutable(this.#register(this.#readArrayBuffer()));
      case Tag.view:
        return this.#readView();
      case Tag.error:
        return this.#readError(depth, false);
      case Tag.boxed:
        return this.#readBoxed(depth);
      default:
        return this.#readExtended(tag, depth);
    }
  }

  #readExtended(tag: number, depth: number): object {
    if (this.#buffer[0] === extendedFormat) {
      if (tag === Tag.instance) return this.#readInstance(depth);
      if (tag === Tag.errorWithFields) return this.#readError(depth, true);
    }
    throw this.#unknown(`tag ${tag}`);
  }

  /** In `extendedFormat`, an unknown type comes from a later version, and not from damage. */
  #unknown(what: string): Error {
    const message = `value has unknown ${what} at offset ${this.#offset - 1}`;
    return this.#buffer[0] === extendedFormat ? new UnreadableValue(message) : new BytesError(message);
  }

  #readInstance(depth: number): object {
    const name = this.#text(this.#u8());
    const valueClass = this.#classes.byName.get(name);
    if (valueClass === undefined) throw new UnreadableValue(`its classes option does not have ${show(name)}`);
    // The data belongs to the instance, so it has its own references, and is not frozen.
    const inner = new Decoder(this.#buffer, new Freezer(false), this.#classes, this.#shapes);
    inner.#offset = this.#offset;
    inner.#elementCount = this.#elementCount;
    const data = inner.read(depth + 1);
    this.#offset = inner.#offset;
    this.#elementCount = inner.#elementCount;
    const instance = this.#register(buildInstance(valueClass, data));
    this.heapBytes += instanceBytes(valueClass, instance, inner.heapBytes);
    return valueClass.immutable ? instance : this.#freezer.markMutable(instance);
  }

  #readPlainObject(depth: number): object {
    const count = this.#readCount(2);
    const isBare = isPadded(this.#buffer, this.#offset);
    const mutablePartsBefore = this.#freezer.mutableParts;
    const object = this.#register(isBare ? newBareObject() : newObject(count));
    for (let i = 0; i < count; i++) addProperty(object, this.#text(this.#u8()), this.read(depth + 1), i, count);
    this.heapBytes += this.#shapes.of(Object.keys(object), isBare).heapBytes;
    return this.#freezer.complete(object, mutablePartsBefore);
  }

  #readArray(depth: number): unknown[] {
    const length = this.#readCount(1);
    this.#elementCount += length;
    if (this.#elementCount > this.#buffer.length)
      throw new BytesError('array length exceeds the size of the encoded value');
    const mutablePartsBefore = this.#freezer.mutableParts;
    this.heapBytes += heap.array + length * heap.pointer;
    // A growing array would reserve at least 17 elements.
    const array = this.#register(new Array<unknown>(length));
    for (let i = 0; i < length; i++) {
      if (this.#buffer[this.#offset] === Tag.hole) this.#offset++;
      else array[i] = this.read(depth + 1);
    }
    return this.#freezer.complete(array, mutablePartsBefore);
  }

  #readView(): object {
    const kind = viewKinds[this.#u8()];
    if (kind === undefined) throw this.#unknown('typed array kind');
    const bytes = this.#readArrayBuffer();
    if (kind === Uint8Array && this.#wasLastLengthPadded)
      return this.#freezer.markMutable(this.#register(Buffer.from(bytes)));
    try {
      return this.#freezer.markMutable(this.#register(new kind(bytes)));
    } catch (error) {
      throw new BytesError(`invalid length for ${kind.name}: ${bytes.byteLength} bytes`, { cause: error });
    }
  }

  #readRegExp(): object {
    this.heapBytes += heap.regexp;
    const source = this.#countedText(this.#u8());
    const flags = this.#countedText(this.#u8());
    try {
      // Using a RegExp changes its `lastIndex`.
      return this.#freezer.markMutable(this.#register(new RegExp(source, flags)));
    } catch (error) {
      throw new BytesError('value contains an invalid regular expression', { cause: error });
    }
  }

  #readError(depth: number, hasFields: boolean): object {
    const mutablePartsBefore = this.#freezer.mutableParts;
    this.heapBytes += heap.error;
    const name = this.#countedText(this.#u8());
    const message = this.#countedText(this.#u8());
    const error = this.#register(newError(name, message, hasFields));
    defineProperty(error, 'stack', this.read(depth + 1), false);
    if (this.#u8() === Tag.true) defineProperty(error, 'cause', this.read(depth + 1), false);
    for (let i = hasFields ? this.#readCount(3) : 0; i > 0; i--) {
      const field = this.#countedText(this.#u8());
      const isEnumerable = this.#u8() === Tag.true;
      defineProperty(error, field, this.read(depth + 1), isEnumerable);
    }
    return this.#freezer.complete(error, mutablePartsBefore);
  }

  #readBoxed(depth: number): object {
    // Reserve the object's reference index before reading the primitive that it wraps.
    const index = this.#objects.length;
    this.#objects.push({});
    this.heapBytes += heap.object + heap.pointer;
    const boxed = Object(this.read(depth + 1)) as object;
    this.#objects[index] = boxed;
    return this.#freezer.complete(boxed, this.#freezer.mutableParts);
  }

  #readReference(): unknown {
    const index = this.#varint();
    const object = this.#objects[index];
    if (object === undefined) throw new BytesError(`value refers to object ${index}, which does not exist`);
    return this.#freezer.markReference(object);
  }

  /** Assigns the next reference index to an object. The order must match the encoder's. */
  #register<T extends object>(object: T): T {
    this.#objects.push(object);
    return object;
  }

  #bigint(isNegative: boolean): bigint {
    const hex = this.#raw().toString('hex');
    this.heapBytes += boxedBytes(hex.length / 2);
    const magnitude = hex === '' ? 0n : BigInt(`0x${hex}`);
    return isNegative ? -magnitude : magnitude;
  }

  #countedText(tag: number): string {
    const text = this.#text(tag);
    this.heapBytes += tag === Tag.latin1 ? latin1Bytes(text.length) : boxedBytes(2 * text.length);
    return text;
  }

  #text(tag: number): string {
    const length = this.#readCount(1);
    const start = this.#offset;
    this.#offset += length;
    if (tag === Tag.latin1) return readLatin1(this.#buffer, start, this.#offset);
    if (tag === Tag.utf8) return this.#buffer.toString('utf8', start, this.#offset);
    if (tag === Tag.utf16) return this.#buffer.toString('utf16le', start, this.#offset);
    throw new BytesError(`expected a string at offset ${this.#offset} of the value, got tag ${tag}`);
  }

  /** Copies the next length-prefixed bytes into a new buffer. */
  #readArrayBuffer(): ArrayBuffer {
    const bytes = this.#raw();
    this.heapBytes += heap.view + bytes.length;
    return bytes.buffer.slice(bytes.byteOffset, bytes.byteOffset + bytes.length) as ArrayBuffer;
  }

  /** Reads length-prefixed bytes without copying them, and sets `#wasLastLengthPadded`. */
  #raw(): Buffer {
    const start = this.#offset;
    const length = this.#varint();
    this.#wasLastLengthPadded = this.#offset > start + 1 && this.#buffer[this.#offset - 1] === 0;
    this.#require(length);
    this.#offset += length;
    return this.#buffer.subarray(this.#offset - length, this.#offset);
  }

  /**
   * Reads a count of items that need at least `minItemBytes` bytes each. Checks it against the remaining input, so that
   * a corrupt count cannot cause a large allocation.
   */
  #readCount(minItemBytes: number): number {
    const count = this.#varint();
    this.#require(count * minItemBytes);
    return count;
  }

  #u8(): number {
    this.#require(1);
    return this.#buffer[this.#offset++]!;
  }

  #f64(): number {
    this.#require(8);
    this.#offset += 8;
    return this.#buffer.readDoubleBE(this.#offset - 8);
  }

  #varint(): number {
    let value = 0;
    let scale = 1;
    for (let i = 0; i < 8; i++) {
      const byte = this.#u8();
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (value > Number.MAX_SAFE_INTEGER) break;
        // Convert to a small integer where possible, because V8 would otherwise allocate a 16-byte heap number.
        return value < 2 ** 31 ? value | 0 : value;
      }
      scale *= 0x80;
    }
    throw new BytesError(`the varint before offset ${this.#offset} of the value exceeds the safe integer range`);
  }

  #require(bytes: number): void {
    if (this.#buffer.length - this.#offset < bytes)
      throw new BytesError(
        `value is truncated at offset ${this.#buffer.length}: expected ${bytes} bytes at offset ${this.#offset}`,
      );
  }
}
