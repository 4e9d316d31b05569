// Builds the objects of a cached value. The decoder and `copyValue` both use these functions, so that the writer and
// its peers hold the same value.

export type Plain = Record<string, unknown>;

/** Which objects and arrays are frozen: all, none, or those that contain nothing mutable. */
export type Freeze = boolean | 'immutable';

/** A value that the cache has built, and that shares no memory with the application. */
export interface Built {
  readonly value: unknown;
  /** Whether the value contains a part that cannot be frozen: a map, set, date, regular expression or binary data. */
  readonly hasMutable: boolean;
  /** Whether the value contains the same object more than once. */
  readonly hasReferences: boolean;
  /** The size that counts against `maxBytes`. It is the same whether the value was copied or decoded. */
  readonly size: number;
}

/** Freezes the objects of one value while it is built, from the leaves to the root. */
export class Freezer {
  readonly #freeze: Freeze;
  /** Number of mutable objects so far, and of references to objects that may contain one. */
  mutableParts = 0;
  hasMutable = false;
  hasReferences = false;

  constructor(freeze: Freeze) {
    this.#freeze = freeze;
  }

  markMutable<T extends object>(object: T): T {
    this.hasMutable = true;
    this.mutableParts++;
    return object;
  }

  markReference(object: object): object {
    this.hasReferences = true;
    // An object that is not frozen is either mutable or still being built, so it may contain mutable parts.
    if (Object.isExtensible(object)) this.mutableParts++;
    return object;
  }

  /** Freezes a complete object if required. `mutablePartsBefore` is the value of `mutableParts` before it was built. */
  complete<T extends object>(object: T, mutablePartsBefore: number): T {
    const shouldFreeze = this.#freeze === 'immutable' ? this.mutableParts === mutablePartsBefore : this.#freeze;
    return shouldFreeze ? Object.freeze(object) : object;
  }

  /** Freezes the objects of cycles, because only at the end is it certain that they contain nothing mutable. */
  end(objects: readonly object[]): void {
    if (this.#freeze && this.mutableParts > 0 && !this.hasMutable) for (const object of objects) Object.freeze(object);
  }
}

/** V8 keeps the properties of a larger object in a hash table. */
export const maxFastProperties = 128;
/** The same limit for properties that are added by assignment, unless an object with the same names exists. */
export const maxAssignedProperties = 15;

/** Object constructors, indexed by number of properties. */
const constructors: (new () => Plain)[] = [];

/**
 * Creates an empty object with room for `count` properties. V8 always reserves four for `{}`, but sizes a constructor's
 * instances based on the first few. Using one constructor per property count avoids wasting memory.
 */
export function newObject(count: number): Plain {
  const index = Math.min(count, maxFastProperties + 1);
  let maker = constructors[index];
  if (maker === undefined) {
    maker = function maker() {} as unknown as new () => Plain;
    // Make the instances plain objects.
    maker.prototype = Object.prototype;
    constructors[index] = maker;
  }
  return new maker();
}

const noProperties = {};

/**
 * Creates an object without a prototype. Without the spread, or with `Object.create(null)`, it would be a hash table of
 * several times the size. `Object.setPrototypeOf` takes seven times as long.
 */
export function newBareObject(): Plain {
  return { ...noProperties, __proto__: null };
}

/** Adds the property at position `index` to an object that will have `count` properties. */
export function addProperty(object: Plain, key: string, value: unknown, index: number, count: number): void {
  // Integer keys come first, so only the first key is checked. Comparing with '9' (0x39) avoids most regex tests.
  if (index === 0 && key.charCodeAt(0) <= 0x39 && /^\d+$/.test(key)) makeSparse(object);
  // An assignment would set the prototype, or turn a wide row into a hash table of six times the size.
  if (key === '__proto__' || (index >= maxAssignedProperties && count <= maxFastProperties))
    defineProperty(object, key, value, true);
  else object[key] = value;
}

/** Like `Object.hasOwn`, but V8 removes this check from a `for...in` loop. */
export function isOwn(object: object, key: string): boolean {
  // biome-ignore lint/suspicious/noPrototypeBuiltins: see above
  return Object.prototype.hasOwnProperty.call(object, key);
}

export function defineProperty(object: object, key: string, value: unknown, enumerable: boolean): void {
  Object.defineProperty(object, key, { value, enumerable, writable: true, configurable: true });
}

/** Makes V8 keep integer keys in a hash table. Otherwise the single key 1000 takes an array of 12 KB. */
function makeSparse(object: Plain): void {
  const hugeIndex = 2 ** 30;
  object[hugeIndex] = 0;
  delete object[hugeIndex];
}

type ErrorType = new (...args: never[]) => Error;

const errorTypes = new Map<string, ErrorType>(
  [EvalError, RangeError, ReferenceError, SyntaxError, TypeError, URIError].map((type) => [type.name, type]),
);

const allErrorTypes = new Map<string, ErrorType>([
  ...errorTypes,
  ['AggregateError', AggregateError],
  ['SuppressedError', SuppressedError],
]);

/** Creates an error, to which the caller must add its `stack`. As with structured clone, the name determines the class. */
export function newError(name: string, message: string, hasFields: boolean): Error {
  const type = (hasFields ? allErrorTypes : errorTypes).get(name) ?? Error;
  // A stack trace would keep the caller and its input in memory.
  const { stackTraceLimit } = Error;
  Reflect.set(Error, 'stackTraceLimit', 0);
  const error: Error = Reflect.construct(Error, [message], type);
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  if (name !== error.name) defineProperty(error, 'name', name, false);
  return error;
}
