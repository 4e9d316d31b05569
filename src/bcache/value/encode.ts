import { types } from 'node:util';
import { unreachable } from '#base';
import { CacheError } from '../errors.ts';
import { type BuiltIn, builtInOf, lostClassName } from './class.ts';
import { describeHiddenData } from './hidden.ts';
import { formatVersion, maxDepth, Tag, viewKinds } from './tag.ts';
import { ValueWriter } from './writer.ts';

/**
 * Encodes a value using structured clone semantics: own enumerable properties are copied, and shared and circular
 * references are preserved. If `rejectsClasses` is set, objects that would lose their methods are rejected too. Throws
 * a `CacheError` with code `not-cloneable` that gives the path to the invalid part.
 *
 * The result is a version byte followed by one value in the format of `tag.ts`. V8's format is not used because it
 * varies between Node.js versions, which may be mixed in one cluster.
 */
export function encodeValue(value: unknown, rejectsClasses = false): Uint8Array {
  // A getter on the value may re-enter the cache while the value is being encoded.
  const encoder = sharedEncoder.isBusy ? new Encoder() : sharedEncoder;
  encoder.start(rejectsClasses);
  try {
    encoder.write(value, 0);
    return encoder.copy();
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
  isBusy = false;

  start(rejectsClasses: boolean): void {
    this.isBusy = true;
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
    if (Array.isArray(value)) {
      this.#writeArray(value, depth);
      return;
    }
    const prototype = Object.getPrototypeOf(value) as object | null;
    if (prototype === Object.prototype || prototype === null) {
      this.#writePlainObject(value, depth);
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
      'replace it with plain data, or convert this class with the codec option; see "Database rows" in docs/bcache/reference.md';
    throw notCloneableError(this.#path(depth), `an instance of ${name} and would lose its methods`, remedy);
  }

  #writePlainObject(value: object, depth: number): void {
    const keys = Object.keys(value);
    this.tag(Tag.object);
    this.varint(keys.length);
    for (const key of keys) {
      this.text(key);
      this.#writeChild((value as Record<string, unknown>)[key], key, depth);
    }
  }

  #writeArray(value: readonly unknown[], depth: number): void {
    if (Object.getPrototypeOf(value) !== Array.prototype) this.#checkClass(value, 'array', depth);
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
    this.tag(Tag.view);
    this.tag(kind);
    const bytes = new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
    this.bytes(bytes, Buffer.isBuffer(value));
  }

  #writeError(value: Error, depth: number): void {
    this.tag(Tag.error);
    this.text(value.name);
    this.text(value.message);
    this.#writeChild(value.stack, unlabeledStep, depth);
    const hasCause = 'cause' in value;
    this.tag(hasCause ? Tag.true : Tag.false);
    if (hasCause) this.#writeChild(value.cause, 'cause', depth);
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
