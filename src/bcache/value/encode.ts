import { types } from 'node:util';
import { unreachable } from '#base';
import { extendedFormat } from '../core/record/entry.ts';
import { CacheError } from '../errors.ts';
import { type BuiltIn, builtInOf, lostClassName } from './class.ts';
import { builtInClasses, type Classes, type NamedClass } from './classes.ts';
import { describeHiddenData } from './hidden.ts';
import { firstExtendedView, formatVersion, maxDepth, Tag, viewKinds } from './tag.ts';
import { ValueWriter } from './writer.ts';

/**
 * Encodes a value using structured clone semantics: own enumerable properties are copied, and shared and circular
 * references are preserved. If `rejectsClasses` is set, objects that would lose their methods are rejected too. Throws
 * a `CacheError` with code `not-cloneable` that gives the path to the invalid part.
 *
 * The result is a version byte followed by one value in the format of `tag.ts`. V8's format is not used because it
 * varies between Node.js versions, which may be mixed in one cluster.
 */
export function encodeValue(value: unknown, rejectsClasses = false, classes: Classes = builtInClasses): Uint8Array {
  // A getter on the value may re-enter the cache while the value is being encoded.
  const encoder = sharedEncoder.isBusy ? new Encoder() : sharedEncoder;
  encoder.start(rejectsClasses, classes);
  try {
    encoder.write(value, 0);
    const bytes = encoder.copy();
    if (encoder.isExtended) bytes[0] = extendedFormat;
    return bytes;
  } finally {
    encoder.end();
  }
}

/** One segment of a path into a value: a property name, an index, or a label. */
type Step = string | number | { readonly label: string };
const mapKey: Step = { label: '<key>' };
const mapValue: Step = { label: '<value>' };
const setItem: Step = { label: '<item>' };
const unlabeledStep: Step = { label: '' };

/** Above this number of objects, back-references are looked up in a map. */
const maxListedObjects = 16;

class Encoder extends ValueWriter {
  /** The objects written so far, for back-references. For a few objects, a list is faster than a map. */
  #objects: object[] = [];
  #indexByObject: Map<object, number> | undefined;
  /** The path to the current part, indexed by depth. It is formatted only for errors. */
  readonly #steps: Step[] = [];
  #rejectsClasses = false;
  #classes = builtInClasses;
  isBusy = false;
  /** Whether the value needs `extendedFormat`. */
  isExtended = false;

  start(rejectsClasses: boolean, classes: Classes): void {
    this.isBusy = true;
    this.isExtended = false;
    this.#classes = classes;
    this.#rejectsClasses = rejectsClasses;
    this.tag(formatVersion);
  }

  end(): void {
    this.isBusy = false;
    if (this.#objects.length > 0) this.#objects = [];
    this.#indexByObject = undefined;
    this.reset();
  }

  write(value: unknown, depth: number): void {
    switch (typeof value) {
      case 'string':
        this.text(value);
        return;
      case 'number':
        this.number(value);
        return;
      case 'boolean':
        this.tag(value ? Tag.true : Tag.false);
        return;
      case 'undefined':
        this.tag(Tag.undefined);
        return;
      case 'bigint':
        this.bigint(value);
        return;
      case 'object':
        if (value === null) this.tag(Tag.null);
        else this.#writeObject(value, depth);
        return;
      default:
        throw notCloneableError(this.#path(depth), `a ${typeof value}`);
    }
  }

  #writeChild(value: unknown, step: Step, depth: number): void {
    this.#steps[depth] = step;
    this.write(value, depth + 1);
  }

  #path(depth: number): string {
    return this.#steps.slice(0, depth).map(formatStep).join('');
  }

  #writeObject(value: object, depth: number): void {
    if (depth > maxDepth)
      throw notCloneableError(this.#path(depth), `an object nested more than ${maxDepth} levels deep`);
    if (this.#tryWriteReference(value)) return;
    const prototype = Object.getPrototypeOf(value) as object | null;
    const isArray = Array.isArray(value);
    if (isArray && prototype === Array.prototype) this.#writeArray(value, depth);
    else if (!isArray && prototype === Object.prototype) this.#writePlainObject(value, depth);
    else this.#writeOtherObject(value, prototype, depth);
  }

  #writeOtherObject(value: object, prototype: object | null, depth: number): void {
    const valueClass = this.#classes.byPrototype.get(prototype);
    if (valueClass !== undefined) {
      this.#writeInstance(valueClass, value, depth);
      return;
    }
    if (Array.isArray(value)) {
      this.#checkClass(value, 'array', depth);
      this.#writeArray(value, depth);
      return;
    }
    if (prototype === null) {
      if (isRawJson(value)) throw notCloneableError(this.#path(depth), 'a result of JSON.rawJSON', 'store its text');
      this.#writePlainObject(value, depth, /* isBare */ true);
      return;
    }
    if (ArrayBuffer.isView(value)) {
      this.#writeView(value, prototype, depth);
      return;
    }
    const type = builtInOf(value, prototype);
    if (type === undefined) {
      const description = describeHiddenData(value);
      if (description !== undefined) throw notCloneableError(this.#path(depth), description);
      this.#checkClass(value, 'object', depth);
      this.#writePlainObject(value, depth);
    } else {
      if (type !== 'error') this.#checkClass(value, type === 'date' ? type : 'other', depth);
      this.#writeBuiltIn(type, value, depth);
    }
  }

  #writeBuiltIn(type: BuiltIn, value: object, depth: number): void {
    switch (type) {
      case 'map': {
        const map = value as ReadonlyMap<unknown, unknown>;
        this.tag(Tag.map);
        this.varint(map.size);
        for (const [key, item] of map) {
          this.#writeChild(key, mapKey, depth);
          this.#writeChild(item, mapValue, depth);
        }
        return;
      }
      case 'set': {
        const set = value as ReadonlySet<unknown>;
        this.tag(Tag.set);
        this.varint(set.size);
        for (const item of set) this.#writeChild(item, setItem, depth);
        return;
      }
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
        this.#writeError(value as Error, depth);
        return;
      case 'boxed':
        this.tag(Tag.boxed);
        this.#writeChild(value.valueOf(), unlabeledStep, depth);
        return;
      default:
        unreachable(type);
    }
  }

  /** Throws if classes are rejected and decoding would not restore the class of `value`. */
  #checkClass(value: object, type: Parameters<typeof lostClassName>[1], depth: number): void {
    if (!this.#rejectsClasses) return;
    const name = lostClassName(value, type);
    if (name === undefined) return;
    // Spreading the instance, or `copy: 'none'`, fails for classes with own functions or hidden fields.
    const remedy =
      'replace it with plain data, or add this class to the classes option; see "Database rows" in docs/bcache/reference.md';
    throw notCloneableError(this.#path(depth), `an instance of ${name} and would lose its methods`, remedy);
  }

  /** The data has its own references, so that the instance shares no memory with the rest of the value. */
  #writeInstance(valueClass: NamedClass, value: object, depth: number): void {
    this.isExtended = true;
    this.tag(Tag.instance);
    this.text(valueClass.name);
    const [objects, indexByObject] = [this.#objects, this.#indexByObject];
    this.#objects = [];
    this.#indexByObject = undefined;
    this.#writeChild(valueClass.encode(value), unlabeledStep, depth);
    this.#objects = objects;
    this.#indexByObject = indexByObject;
  }

  #writePlainObject(value: object, depth: number, isBare = false): void {
    const keys = Object.keys(value);
    // Elsewhere, symbols are mostly a library's annotations, and looking for them would slow down every write.
    if (keys.length === 0 && hasSymbolData(value))
      throw notCloneableError(this.#path(depth), 'an object that has only symbols as keys', 'use strings as keys');
    this.tag(Tag.object);
    this.varint(keys.length);
    if (isBare) this.padVarint();
    for (const key of keys) {
      this.text(key);
      this.#writeChild((value as Record<string, unknown>)[key], key, depth);
    }
  }

  #writeArray(value: readonly unknown[], depth: number): void {
    this.tag(Tag.array);
    this.varint(value.length);
    for (let i = 0; i < value.length; i++) {
      if (value[i] === undefined && !(i in value)) this.tag(Tag.hole);
      else this.#writeChild(value[i], i, depth);
    }
  }

  #writeView(value: ArrayBufferView, prototype: object, depth: number): void {
    if (types.isSharedArrayBuffer(value.buffer)) throw notCloneableError(this.#path(depth), 'shared memory');
    let kind = viewKinds.findIndex((type) => type.prototype === prototype);
    // A subclass, such as Buffer, or a view from another realm.
    if (kind < 0) {
      const name = viewName.call(value) ?? 'DataView';
      kind = viewKinds.findIndex((type) => type.name === name);
      if (kind < 0) throw notCloneableError(this.#path(depth), `a ${name}`);
      if (!Buffer.isBuffer(value)) this.#checkClass(value, name === 'DataView' ? 'other' : 'view', depth);
    }
    if (kind >= firstExtendedView) this.isExtended = true;
    this.tag(Tag.view);
    this.tag(kind);
    const bytes = new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
    this.bytes(bytes, Buffer.isBuffer(value));
  }

  #writeError(value: Error, depth: number): void {
    const fields = fieldsOf(value);
    this.tag(fields.length === 0 ? Tag.error : Tag.errorWithFields);
    this.text(value.name);
    this.text(value.message);
    this.#writeChild(value.stack, unlabeledStep, depth);
    const hasCause = 'cause' in value;
    this.tag(hasCause ? Tag.true : Tag.false);
    if (hasCause) this.#writeChild(value.cause, 'cause', depth);
    if (fields.length === 0) return;
    this.isExtended = true;
    this.varint(fields.length);
    for (const name of fields) {
      this.text(name);
      this.tag(isEnumerable(value, name) ? Tag.true : Tag.false);
      this.#writeErrorField(Reflect.get(value, name), name, depth);
    }
  }

  /** Writes `undefined` for a field that cannot be cached, because libraries attach requests and sockets to errors. */
  #writeErrorField(value: unknown, name: string, depth: number): void {
    const discardBytes = this.checkpoint();
    const [objects, indexByObject, objectCount] = [this.#objects, this.#indexByObject, this.#objects.length];
    try {
      this.#writeChild(value, name, depth);
    } catch (error) {
      if (!(error instanceof CacheError)) throw error;
      discardBytes();
      for (const object of objects.splice(objectCount)) indexByObject?.delete(object);
      this.#objects = objects;
      this.#indexByObject = indexByObject;
      this.tag(Tag.undefined);
    }
  }

  /** Writes a reference and returns true if the object was written before. Otherwise, remembers the object. */
  #tryWriteReference(value: object): boolean {
    let at = -1;
    if (this.#indexByObject !== undefined) {
      at = this.#indexByObject.get(value) ?? -1;
      if (at < 0) this.#indexByObject.set(value, this.#objects.length);
    } else {
      at = this.#objects.indexOf(value);
      if (at < 0 && this.#objects.length === maxListedObjects) {
        this.#indexByObject = new Map(this.#objects.map((object, index) => [object, index]));
        this.#indexByObject.set(value, maxListedObjects);
      }
    }
    if (at < 0) {
      this.#objects.push(value);
      return false;
    }
    this.tag(Tag.reference);
    this.varint(at);
    return true;
  }
}

const sharedEncoder = new Encoder();

/** Returns the type name of a typed array, even from another realm. */
const viewName = Object.getOwnPropertyDescriptor(
  Object.getPrototypeOf(Uint8Array.prototype) as object,
  Symbol.toStringTag,
)!.get as (this: unknown) => string | undefined;

const { isRawJSON: isRawJson } = JSON as unknown as { isRawJSON(value: unknown): boolean };

const basicErrorFields = new Set(['name', 'message', 'stack', 'cause']);
/** The data of `AggregateError` and `SuppressedError`. */
const hiddenErrorFields = new Set(['errors', 'error', 'suppressed']);

/** Returns the names of an error's additional data, such as `code`. */
function fieldsOf(error: Error): string[] {
  return Object.getOwnPropertyNames(error).filter(
    (name) => hiddenErrorFields.has(name) || (isEnumerable(error, name) && !basicErrorFields.has(name)),
  );
}

function hasSymbolData(value: object): boolean {
  return Object.getOwnPropertySymbols(value).some(
    (symbol) => isEnumerable(value, symbol) && typeof Reflect.get(value, symbol) !== 'function',
  );
}

function isEnumerable(value: object, name: PropertyKey): boolean {
  return Object.prototype.propertyIsEnumerable.call(value, name);
}

function formatStep(step: Step): string {
  if (typeof step === 'object') return step.label;
  return typeof step === 'number' ? `[${step}]` : `.${step}`;
}

function notCloneableError(path: string, description: string, remedy = 'it cannot be cached'): CacheError {
  const displayPath =
    path.length > maxPathLength ? `${path.slice(0, maxPathLength / 2)}…${path.slice(-maxPathLength / 2)}` : path;
  return new CacheError(
    'not-cloneable',
    `the value${path === '' ? '' : ` at ${displayPath}`} is ${description}; ${remedy}`,
  );
}

/** Maximum length of a path in an error message. */
const maxPathLength = 100;
