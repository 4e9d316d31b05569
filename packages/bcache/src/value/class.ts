import { types } from 'node:util';

/** Types that the encoding knows, beside plain objects, arrays and views of bytes. */
export type BuiltIn = 'map' | 'set' | 'date' | 'regexp' | 'buffer' | 'error' | 'boxed';

const prototypes: ReadonlyMap<object, BuiltIn> = new Map<object, BuiltIn>([
  [Map.prototype, 'map'],
  [Set.prototype, 'set'],
  [Date.prototype, 'date'],
  [RegExp.prototype, 'regexp'],
  [ArrayBuffer.prototype, 'buffer'],
  [Error.prototype, 'error'],
]);

/** The built-in type of an object: also of a subclass, and of another realm, as in Jest and `node:vm`. */
export function builtInOf(value: object, prototype: object): BuiltIn | undefined {
  const known = prototypes.get(prototype);
  if (known !== undefined) return known;
  if (types.isMap(value)) return 'map';
  if (types.isSet(value)) return 'set';
  if (types.isDate(value)) return 'date';
  if (types.isRegExp(value)) return 'regexp';
  if (types.isArrayBuffer(value)) return 'buffer';
  if (types.isNativeError(value) || value instanceof Error) return 'error';
  return types.isBoxedPrimitive(value) && !types.isSymbolObject(value) ? 'boxed' : undefined;
}

/** How many prototypes an object of each type has if it belongs to no class of the application. */
const builtInPrototypes = { object: 1, array: 2, date: 2, other: 2, view: 3 } as const;

/**
 * Rows of the package `mysql` are instances of this class. Its methods are internal to the package, and programs use
 * the rows as plain data.
 */
const rowClass = 'RowDataPacket';

/**
 * The name of the class that a copy of an object would lose. Undefined if nothing is lost. A class that adds no methods
 * is no loss for objects, arrays and dates: libraries make such classes for rows, lists of rows, and the dates of
 * tests.
 */
export function lostClass(value: object, type: keyof typeof builtInPrototypes): string | undefined {
  const classes = classesOf(value, builtInPrototypes[type]);
  if (classes.length === 0) return undefined;
  const { name = '' } = (value.constructor as { name?: string } | undefined) ?? {};
  const isStrict = type === 'other' || type === 'view';
  if (!isStrict && (name === rowClass || !classes.some(hasMembers))) return undefined;
  return name === '' ? 'a class' : name;
}

/** The prototypes of an object without the last ones, which are built in. */
export function classesOf(value: object, builtIn: number): object[] {
  const chain: object[] = [];
  for (let next = parentOf(value); next !== null; next = parentOf(next)) chain.push(next);
  return chain.slice(0, -builtIn);
}

/** Whether a prototype has methods or accessors. */
export function hasMembers(prototype: object): boolean {
  return Reflect.ownKeys(prototype).some((key) => key !== 'constructor');
}

function parentOf(value: object): object | null {
  return Object.getPrototypeOf(value) as object | null;
}
