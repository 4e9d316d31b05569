import { unreachable } from '#base';
import { extendedFormat } from '../core/record/entry.ts';
import { isOwn, type Plain } from './build.ts';
import { type BuiltIn, builtInOf, fieldsOf, isEnumerable, viewKindOf } from './class.ts';
import { builtInClasses, type Classes, type NamedClass } from './classes.ts';
import { copyValue } from './copy-value.ts';
import { References } from './references.ts';
import { firstExtendedView, formatVersion, maxDepth, Tag } from './tag.ts';
import { ValueWriter } from './writer.ts';

/** Encodes any value that `copyValue` accepts, and throws its errors. */
export function encodeValue(value: unknown, rejectsClasses = false, classes: Classes = builtInClasses): Uint8Array {
  const copy = copyValue(value, { rejectsClasses, classes, isTemporary: true });
  return encodeBuilt(copy.value, copy.hasReferences, classes);
}

/**
 * Encodes a value that `copyValue` or `decodeValue` has built, and that is therefore valid. Set `hasReferences` if it
 * may contain the same object more than once.
 *
 * The result is a version byte followed by one value in the format of `tag.ts`. V8's format is not used because it
 * varies between Node.js versions, which may be mixed in one cluster.
 */
export function encodeBuilt(value: unknown, hasReferences: boolean, classes: Classes): Uint8Array {
  // The functions of a registered class may re-enter the cache while the value is being encoded.
  const encoder = sharedEncoder.isBusy ? new Encoder() : sharedEncoder;
  encoder.start(hasReferences, classes);
  try {
    encoder.write(value, 0);
    const bytes = encoder.copy();
    if (encoder.isExtended) bytes[0] = extendedFormat;
    return bytes;
  } finally {
    encoder.end();
  }
}

class Encoder extends ValueWriter {
  #references: References | undefined;
  #classes = builtInClasses;
  isBusy = false;
  /** Whether the value needs `extendedFormat`. */
  isExtended = false;

  start(hasReferences: boolean, classes: Classes): void {
    this.isBusy = true;
    this.isExtended = false;
    this.#classes = classes;
    this.#references = hasReferences ? new References() : undefined;
    this.tag(formatVersion);
  }

  end(): void {
    this.isBusy = false;
    this.#references = undefined;
    this.reset();
  }

  write(value: unknown, depth: number): void {
    if (typeof value === 'string') this.text(value);
    else if (typeof value === 'number') this.number(value);
    else if (typeof value === 'boolean') this.tag(value ? Tag.true : Tag.false);
    else if (value === null) this.tag(Tag.null);
    else if (value === undefined) this.tag(Tag.undefined);
    else if (typeof value === 'bigint') this.bigint(value);
    else if (typeof value === 'object' && depth <= maxDepth) this.#writeObject(value, depth + 1);
    else throw new TypeError("a reader has modified a cached value, which copy: 'share' does not allow");
  }

  #writeObject(value: object, childDepth: number): void {
    const index = this.#references?.findOrAdd(value) ?? -1;
    if (index >= 0) {
      this.tag(Tag.reference);
      this.varint(index);
      return;
    }
    const prototype = Object.getPrototypeOf(value) as object | null;
    if (prototype === Object.prototype || prototype === null)
      this.#writePlainObject(value as Plain, prototype === null, childDepth);
    else if (prototype === Array.prototype) this.#writeArray(value as unknown[], childDepth);
    else {
      const valueClass = this.#classes.byPrototype.get(prototype);
      if (valueClass !== undefined) this.#writeInstance(valueClass, value, childDepth);
      else if (ArrayBuffer.isView(value)) this.#writeView(value);
      else this.#writeBuiltIn(builtInOf(value, prototype)!, value, childDepth);
    }
  }

  #writePlainObject(value: Plain, isBare: boolean, childDepth: number): void {
    this.tag(Tag.object);
    this.varint(Object.keys(value).length);
    if (isBare) this.padVarint();
    // Objects at different depths mostly have different names.
    let position = childDepth * 40;
    // In this form of loop, V8 reads the properties without looking up their names.
    for (const key in value) {
      if (!isOwn(value, key)) continue;
      this.name(key, position++);
      this.write(value[key], childDepth);
    }
  }

  #writeArray(value: readonly unknown[], childDepth: number): void {
    this.tag(Tag.array);
    this.varint(value.length);
    for (let i = 0; i < value.length; i++) {
      const item = value[i];
      if (item === undefined && !(i in value)) this.tag(Tag.hole);
      else this.write(item, childDepth);
    }
  }

  #writeBuiltIn(type: BuiltIn, value: object, childDepth: number): void {
    switch (type) {
      case 'map':
        this.tag(Tag.map);
        this.varint((value as Map<unknown, unknown>).size);
        for (const [key, item] of value as Map<unknown, unknown>) {
          this.write(key, childDepth);
          this.write(item, childDepth);
        }
        return;
      case 'set':
        this.tag(Tag.set);
        this.varint((value as Set<unknown>).size);
        for (const item of value as Set<unknown>) this.write(item, childDepth);
        return;
      case 'date':
        this.tag(Tag.date);
        this.f64((value as Date).getTime());
        return;
      case 'regexp':
        this.tag(Tag.regexp);
        this.text((value as RegExp).source);
        this.text((value as RegExp).flags);
        return;
      case 'buffer':
        this.tag(Tag.arrayBuffer);
        this.bytes(new Uint8Array(value as ArrayBuffer));
        return;
      case 'error':
        this.#writeError(value as Error, childDepth);
        return;
      case 'boxed':
        this.tag(Tag.boxed);
        this.write(value.valueOf(), childDepth);
        return;
      default:
        unreachable(type);
    }
  }

  /** The data has its own references, so that the instance shares no memory with the rest of the value. */
  #writeInstance(valueClass: NamedClass, value: object, childDepth: number): void {
    this.isExtended = true;
    this.tag(Tag.instance);
    this.text(valueClass.name);
    const data = copyValue(valueClass.encode(value), { classes: this.#classes, isTemporary: true });
    const references = this.#references;
    this.#references = data.hasReferences ? new References() : undefined;
    this.write(data.value, childDepth);
    this.#references = references;
  }

  #writeView(value: ArrayBufferView): void {
    const kind = viewKindOf(value);
    if (kind >= firstExtendedView) this.isExtended = true;
    this.tag(Tag.view);
    this.tag(kind);
    this.bytes(new Uint8Array(value.buffer, value.byteOffset, value.byteLength), Buffer.isBuffer(value));
  }

  #writeError(value: Error, childDepth: number): void {
    const fields = fieldsOf(value);
    this.tag(fields.length === 0 ? Tag.error : Tag.errorWithFields);
    this.text(value.name);
    this.text(value.message);
    this.write(value.stack, childDepth);
    const hasCause = 'cause' in value;
    this.tag(hasCause ? Tag.true : Tag.false);
    if (hasCause) this.write(value.cause, childDepth);
    if (fields.length === 0) return;
    this.isExtended = true;
    this.varint(fields.length);
    for (const name of fields) {
      this.text(name);
      this.tag(isEnumerable(value, name) ? Tag.true : Tag.false);
      this.write(Reflect.get(value, name), childDepth);
    }
  }
}

const sharedEncoder = new Encoder();
