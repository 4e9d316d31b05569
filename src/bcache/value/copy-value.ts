import { types } from 'node:util';
import { unreachable } from '#base';
import {
  addProperty,
  type Built,
  defineProperty,
  type Freeze,
  Freezer,
  newBareObject,
  newError,
  newObject,
  type Plain,
} from './build.ts';
import { type BuiltIn, builtInOf, fieldsOf, hasSymbolData, isEnumerable, lostClassName, viewKindOf } from './class.ts';
import { buildInstance, type Classes, type NamedClass } from './classes.ts';
import { describeHiddenData } from './hidden.ts';
import { instanceBytes } from './instance-size.ts';
import { detachedAs } from './own-text.ts';
import { References } from './references.ts';
import { Rejection } from './rejection.ts';
import { type Shapes, temporaryShapes } from './shapes.ts';
import { boxedBytes, hashTableBytes, heap, latin1Bytes, smallIntegerLimit, valueBytes } from './sizes.ts';
import { maxDepth, viewKinds } from './tag.ts';
import { isLatin1, isVarint, magnitudeOf, taggedBytes, textBytes, varintBytes, wideTextBytes } from './writer.ts';

export interface CopyOptions {
  readonly classes: Classes;
  readonly freeze?: Freeze;
  /** Whether objects that would lose their methods are rejected. */
  readonly rejectsClasses?: boolean;
  /** Whether the copy may share strings and binary data with the original, because the caller will not keep it. */
  readonly isTemporary?: boolean;
  /** The property names of the cache that will hold the copy. Without them, the size is incomplete. */
  readonly shapes?: Shapes;
}

export interface Copy extends Built {
  /** The length that the encoding would have. */
  readonly encodedBytes: number;
  /** Whether the value contains an instance of a registered class. */
  readonly hasInstances: boolean;
}

/**
 * Validates, copies, freezes and measures a value in one pass. The copy is the value that a peer decodes. It has
 * structured clone semantics: own enumerable properties are read once, and shared and circular references are preserved.
 * Throws a `CacheError` with code `not-cloneable` that gives the path to the invalid part.
 *
 * Throws `TooLarge` soon after the encoding would exceed `maxBytes`, because a complete copy could exhaust the heap.
 */
export function copyValue(original: unknown, options: CopyOptions, maxBytes: number = Infinity): Copy {
  const freezer = new Freezer(options.freeze ?? false);
  const pass = new CopyPass(options, freezer, maxBytes);
  try {
    const value = pass.copy(original, 0);
    pass.end();
    // The encoding starts with a version byte.
    const encodedBytes = 1 + pass.encodedBytes;
    const size = valueBytes(encodedBytes, pass.heapBytes);
    const { hasMutable, hasReferences } = freezer;
    return { value, hasMutable, hasReferences, encodedBytes, size, hasInstances: pass.hasInstances };
  } catch (error) {
    throw error instanceof Rejection ? error.toError() : error;
  }
}

export class TooLarge extends Error {}

const floatBytes = 9;
const { isRawJSON: isRawJson } = JSON as unknown as { isRawJSON(value: unknown): boolean };

class CopyPass {
  readonly #options: CopyOptions;
  readonly #shapes: Shapes;
  readonly #freezer: Freezer;
  readonly #maxBytes: number;
  readonly #originals = new References();
  /** The copies, in the order of `#originals`. Each is registered before its parts are copied. */
  readonly #copies: object[] = [];
  /** The prototype of the last instance that became a plain object. Rows repeat it, and checking it is slow. */
  #plainPrototype: object | undefined;
  encodedBytes = 0;
  heapBytes = 0;
  hasInstances = false;

  constructor(options: CopyOptions, freezer: Freezer, maxBytes: number) {
    this.#maxBytes = maxBytes;
    this.#options = options;
    this.#shapes = options.shapes ?? temporaryShapes;
    this.#freezer = freezer;
  }

  end(): void {
    this.#freezer.end(this.#copies);
  }

  copy(value: unknown, depth: number): unknown {
    if (typeof value === 'string') return this.#copyText(value);
    if (typeof value === 'number') return this.#copyNumber(value);
    if (typeof value === 'boolean' || value === null || value === undefined) this.encodedBytes++;
    else if (typeof value === 'object') return this.#copyObject(value, depth);
    else if (typeof value === 'bigint') {
      const { length } = magnitudeOf(value);
      this.#count(taggedBytes(length), boxedBytes(length));
    } else throw new Rejection(`a ${typeof value}`);
    return value;
  }

  #count(encodedBytes: number, heapBytes: number): void {
    this.encodedBytes += encodedBytes;
    this.heapBytes += heapBytes;
    if (this.encodedBytes > this.#maxBytes) throw new TooLarge();
  }

  #copyNumber(value: number): number {
    const magnitude = value >= 0 ? value : -1 - value;
    const isInteger = isVarint(value);
    const isSmall = isInteger && magnitude < smallIntegerLimit;
    this.#count(isInteger ? 1 + varintBytes(magnitude) : floatBytes, isSmall ? 0 : heap.box);
    // V8 may hold even a small integer in a box, for example one from a Float64Array. The conversion removes the box.
    return isSmall ? value | 0 : value;
  }

  #copyText(text: string): string {
    const { length } = text;
    const isNarrow = isLatin1(text);
    if (isNarrow) this.#count(taggedBytes(length), latin1Bytes(length));
    else this.#count(taggedBytes(wideTextBytes(text)), boxedBytes(2 * length));
    if (this.#options.isTemporary) return text;
    return detachedAs(text, isNarrow ? 'latin1' : 'utf16le');
  }

  #copyObject(value: object, depth: number): object {
    if (depth > maxDepth) throw new Rejection(`an object nested more than ${maxDepth} levels deep`);
    const index = this.#originals.findOrAdd(value);
    if (index >= 0) {
      this.encodedBytes += 1 + varintBytes(index);
      return this.#freezer.markReference(this.#copies[index]!);
    }
    const prototype = Object.getPrototypeOf(value) as object | null;
    const isArray = Array.isArray(value);
    if (isArray && prototype === Array.prototype) return this.#copyArray(value, depth);
    if (!isArray && prototype === Object.prototype) return this.#copyPlainObject(value, false, depth);
    return this.#copyOtherObject(value, prototype, depth);
  }

  #copyOtherObject(value: object, prototype: object | null, depth: number): object {
    const valueClass = this.#options.classes.byPrototype.get(prototype);
    if (valueClass !== undefined) return this.#copyInstance(valueClass, value, depth);
    if (prototype === Date.prototype) return this.#copyBuiltIn('date', value, depth);
    if (Array.isArray(value)) {
      this.#checkClass(value, 'array');
      return this.#copyArray(value, depth);
    }
    if (prototype === null) {
      if (isRawJson(value)) throw new Rejection('a result of JSON.rawJSON', 'store its text');
      return this.#copyPlainObject(value, /* isBare */ true, depth);
    }
    if (ArrayBuffer.isView(value)) return this.#copyView(value, prototype);
    if (prototype === this.#plainPrototype && Object.keys(value).length > 0)
      return this.#copyPlainObject(value, false, depth);
    const type = builtInOf(value, prototype);
    if (type !== undefined) {
      if (type !== 'error') this.#checkClass(value, type === 'date' ? type : 'other');
      return this.#copyBuiltIn(type, value, depth);
    }
    const description = describeHiddenData(value);
    if (description !== undefined) throw new Rejection(description);
    this.#checkClass(value, 'object');
    this.#plainPrototype = prototype;
    return this.#copyPlainObject(value, false, depth);
  }

  /** Throws if classes are rejected and the copy would not have the class of `value`. */
  #checkClass(value: object, type: Parameters<typeof lostClassName>[1]): void {
    const name = this.#options.rejectsClasses ? lostClassName(value, type) : undefined;
    if (name === undefined) return;
    // Spreading the instance, or `copy: 'none'`, fails for classes with own functions or hidden fields.
    const remedy =
      'replace it with plain data, or add this class to the classes option; see "Database rows" in docs/bcache/reference.md';
    throw new Rejection(`an instance of ${name} and would lose its methods`, remedy);
  }

  #copyPlainObject(value: object, isBare: boolean, depth: number): object {
    const keys = Object.keys(value);
    const count = keys.length;
    // Elsewhere, symbols are mostly a library's annotations, and looking for them would slow down every write.
    if (count === 0 && hasSymbolData(value))
      throw new Rejection('an object that has only symbols as keys', 'use strings as keys');
    const { encodedBytes, heapBytes, sample } = this.#shapes.of(keys, isBare);
    this.#count(encodedBytes, heapBytes);
    const mutablePartsBefore = this.#freezer.mutableParts;
    const copy = this.#register(isBare ? newBareObject() : newObject(count));
    let i = 0;
    try {
      for (; i < count; i++) {
        const key = keys[i]!;
        const item = this.copy((value as Plain)[key], depth + 1);
        if (sample === undefined) addProperty(copy, key, item, i, count);
        else copy[key] = item;
      }
    } catch (error) {
      throw Rejection.within(`.${keys[i]}`, error);
    }
    return this.#freezer.complete(copy, mutablePartsBefore);
  }

  #copyArray(value: readonly unknown[], depth: number): object {
    const { length } = value;
    this.#count(1 + varintBytes(length), heap.array + length * heap.pointer);
    const mutablePartsBefore = this.#freezer.mutableParts;
    const copy = this.#register(new Array<unknown>(length));
    let i = 0;
    try {
      for (; i < length; i++) {
        const item = value[i];
        if (item === undefined && !(i in value)) this.encodedBytes++;
        else copy[i] = this.copy(item, depth + 1);
      }
    } catch (error) {
      throw Rejection.within(`[${i}]`, error);
    }
    return this.#freezer.complete(copy, mutablePartsBefore);
  }

  #copyPart(value: unknown, step: string, depth: number): unknown {
    try {
      return this.copy(value, depth + 1);
    } catch (error) {
      throw Rejection.within(step, error);
    }
  }

  #copyBuiltIn(type: BuiltIn, value: object, depth: number): object {
    switch (type) {
      case 'map': {
        const map = this.#registerMutable(new Map<unknown, unknown>());
        for (const [key, item] of value as Map<unknown, unknown>)
          map.set(this.#copyPart(key, '<key>', depth), this.#copyPart(item, '<value>', depth));
        this.#count(1 + varintBytes(map.size), hashTableBytes(map.size, heap.mapSlot));
        return map;
      }
      case 'set': {
        const set = this.#registerMutable(new Set<unknown>());
        for (const item of value as Set<unknown>) set.add(this.#copyPart(item, '<item>', depth));
        this.#count(1 + varintBytes(set.size), hashTableBytes(set.size, heap.setSlot));
        return set;
      }
      case 'date':
        this.#count(floatBytes, heap.date);
        return this.#registerMutable(new Date((value as Date).getTime()));
      case 'regexp': {
        const { source, flags } = value as RegExp;
        this.#count(1, heap.regexp);
        return this.#registerMutable(new RegExp(this.#copyText(source), this.#copyText(flags)));
      }
      case 'buffer': {
        const bytes = new Uint8Array(value as ArrayBuffer);
        this.#count(taggedBytes(bytes.length), heap.view + bytes.length);
        return this.#registerMutable(bytes.slice().buffer);
      }
      case 'error':
        return this.#copyError(value as Error, depth);
      case 'boxed': {
        this.#count(1, heap.object + heap.pointer);
        const primitive: unknown = value.valueOf();
        if (Object(primitive) === primitive || primitive === null || primitive === undefined)
          throw new Rejection('a boxed primitive whose valueOf returns another type');
        const boxed = this.#register(Object(this.copy(primitive, depth + 1)) as object);
        return this.#freezer.complete(boxed, this.#freezer.mutableParts);
      }
      default:
        unreachable(type);
    }
  }

  /** The data belongs to the instance, so it has its own references and memory, and is not frozen. */
  #copyInstance(valueClass: NamedClass, value: object, depth: number): object {
    this.hasInstances = true;
    const options = this.#options.isTemporary ? { ...this.#options, isTemporary: false } : this.#options;
    const inner = new CopyPass(options, new Freezer(false), this.#maxBytes - this.encodedBytes);
    const instance = this.#register(buildInstance(valueClass, inner.copy(valueClass.encode(value), depth + 1)));
    const heapBytes = options.shapes === undefined ? 0 : instanceBytes(valueClass, instance, inner.heapBytes);
    this.#count(1 + textBytes(valueClass.name) + inner.encodedBytes, heapBytes);
    return valueClass.immutable ? instance : this.#freezer.markMutable(instance);
  }

  #copyView(value: ArrayBufferView, prototype: object): object {
    if (types.isSharedArrayBuffer(value.buffer)) throw new Rejection('shared memory');
    const View = viewKinds[viewKindOf(value)];
    if (View === undefined) throw new Rejection(`a ${value.constructor.name}`);
    const isBuffer = Buffer.isBuffer(value);
    if (!isBuffer && prototype !== View.prototype) this.#checkClass(value, View === DataView ? 'other' : 'view');
    const bytes = new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
    // The encoding has a byte for the kind, and another that marks a Buffer.
    this.#count((isBuffer ? 2 : 1) + taggedBytes(bytes.length), heap.view + bytes.length);
    if (this.#options.isTemporary) return this.#registerMutable(value);
    const { buffer } = bytes.slice();
    return this.#registerMutable(isBuffer ? Buffer.from(buffer) : new View(buffer));
  }

  #copyError(value: Error, depth: number): object {
    const mutablePartsBefore = this.#freezer.mutableParts;
    const fields = fieldsOf(value);
    const [name, message] = [this.#copyText(String(value.name)), this.#copyText(String(value.message))];
    const error = this.#register(newError(name, message, fields.length > 0));
    // The tag, the flag for the cause, and the number of fields.
    this.#count(2 + (fields.length > 0 ? varintBytes(fields.length) : 0), heap.error);
    defineProperty(error, 'stack', this.copy(value.stack, depth + 1), false);
    if ('cause' in value) defineProperty(error, 'cause', this.#copyPart(value.cause, '.cause', depth), false);
    for (const field of fields) {
      // The flag that tells whether the field is enumerable.
      this.encodedBytes++;
      const item = this.#copyErrorField(Reflect.get(value, field), depth);
      defineProperty(error, this.#copyText(field), item, isEnumerable(value, field));
    }
    return this.#freezer.complete(error, mutablePartsBefore);
  }

  /** Returns `undefined` for a field that cannot be cached, because libraries attach requests and sockets to errors. */
  #copyErrorField(value: unknown, depth: number): unknown {
    const { encodedBytes, heapBytes } = this;
    const { mutableParts, hasMutable, hasReferences } = this.#freezer;
    const objectCount = this.#copies.length;
    try {
      return this.copy(value, depth + 1);
    } catch (error) {
      if (!(error instanceof Rejection)) throw error;
      Object.assign(this, { encodedBytes, heapBytes });
      Object.assign(this.#freezer, { mutableParts, hasMutable, hasReferences });
      this.#originals.truncate(objectCount);
      this.#copies.length = objectCount;
      return this.copy(undefined, depth + 1);
    }
  }

  #register<T extends object>(copy: T): T {
    this.#copies.push(copy);
    return copy;
  }

  #registerMutable<T extends object>(copy: T): T {
    return this.#freezer.markMutable(this.#register(copy));
  }
}
