import { types } from 'node:util';
import { viewKinds } from './tag.ts';

/** Types that the encoding supports in addition to plain objects, arrays and typed arrays. */
export type BuiltIn = 'map' | 'set' | 'date' | 'regexp' | 'buffer' | 'error' | 'boxed';

const prototypes: ReadonlyMap<object, BuiltIn> = new Map<object, BuiltIn>([
  [Map.prototype, 'map'],
  [Set.prototype, 'set'],
  [Date.prototype, 'date'],
  [RegExp.prototype, 'regexp'],
  [ArrayBuffer.prototype, 'buffer'],
  [Error.prototype, 'error'],
]);

/**
 * Returns an object's built-in type. Also recognizes subclasses, and objects from another realm, as in Jest and
 * `node:vm`.
 */
export function builtInOf(value: object, prototype: object): BuiltIn | undefined {
  const exactType = prototypes.get(prototype);
  if (exactType !== undefined) return exactType;
  if (types.isMap(value)) return 'map';
  if (types.isSet(value)) return 'set';
  if (types.isDate(value)) return 'date';
  if (types.isRegExp(value)) return 'regexp';
  if (types.isArrayBuffer(value)) return 'buffer';
  if (types.isNativeError(value) || value instanceof Error) return 'error';
  return types.isBoxedPrimitive(value) && !types.isSymbolObject(value) ? 'boxed' : undefined;
}

/** Length of the prototype chain of each built-in type. Any additional prototypes belong to application classes. */
const builtInChainLengths = { object: 1, array: 2, date: 2, other: 2, view: 3 } as const;

/**
 * Rows from the `mysql` package are instances of this class. Its methods are internal to the package, and programs use
 * the rows as plain data.
 */
const rowClass = 'RowDataPacket';

/**
 * Returns the name of the class that copying an object would lose, if any. For objects, arrays and dates, classes
 * without methods are ignored, because libraries use them for rows, result sets and fake dates.
 */
export function lostClassName(value: object, type: keyof typeof builtInChainLengths): string | undefined {
  const classes = classesOf(value, builtInChainLengths[type]);
  if (classes.length === 0) return undefined;
  const { name = '' } = (value.constructor as { name?: string } | undefined) ?? {};
  const rejectsAnySubclass = type === 'other' || type === 'view';
  if (!rejectsAnySubclass && (name === rowClass || !classes.some(hasMembers))) return undefined;
  return name === '' ? 'a class' : name;
}

/** Returns an object's prototype chain without the last `builtInDepth` prototypes. */
export function classesOf(value: object, builtInDepth: number): object[] {
  const chain: object[] = [];
  for (let next = parentOf(value); next !== null; next = parentOf(next)) chain.push(next);
  return chain.slice(0, -builtInDepth);
}

/** Whether a prototype has methods or accessors. */
export function hasMembers(prototype: object): boolean {
  return Reflect.ownKeys(prototype).some((key) => key !== 'constructor');
}

function parentOf(value: object): object | null {
  return Object.getPrototypeOf(value) as object | null;
}

/** Returns the type name of a typed array, even from another realm. */
const viewName = Object.getOwnPropertyDescriptor(
  Object.getPrototypeOf(Uint8Array.prototype) as object,
  Symbol.toStringTag,
)!.get as (this: unknown) => string | undefined;

/** Returns the position of a view's type in `viewKinds`, or -1. Also recognizes subclasses, such as Buffer. */
export function viewKindOf(view: ArrayBufferView): number {
  const name = viewName.call(view) ?? 'DataView';
  return viewKindsByName.get(name) ?? -1;
}

const viewKindsByName = new Map(viewKinds.map((type, kind) => [type.name, kind]));

const basicErrorFields = new Set(['name', 'message', 'stack', 'cause']);
/** The data of `AggregateError` and `SuppressedError`. */
const hiddenErrorFields = new Set(['errors', 'error', 'suppressed']);

/** Returns the names of an error's additional data, such as `code`. */
export function fieldsOf(error: Error): string[] {
  return Object.getOwnPropertyNames(error).filter(
    (name) => hiddenErrorFields.has(name) || (!basicErrorFields.has(name) && isEnumerable(error, name)),
  );
}

/** Whether an object has data under a symbol key. */
export function hasSymbolData(value: object): boolean {
  return Object.getOwnPropertySymbols(value).some(
    (symbol) => isEnumerable(value, symbol) && typeof Reflect.get(value, symbol) !== 'function',
  );
}

export function isEnumerable(value: object, name: PropertyKey): boolean {
  return Object.prototype.propertyIsEnumerable.call(value, name);
}
