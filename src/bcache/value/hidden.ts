import { classesOf, hasMembers } from './class.ts';

/** Classes whose data is never in their properties. */
const unsupportedClasses = [
  Promise,
  WeakMap,
  WeakSet,
  WeakRef,
  SharedArrayBuffer,
  FinalizationRegistry,
  AbortSignal,
  ReadableStream,
  MessagePort,
] as readonly (new (
  ...args: never[]
) => object)[];

/**
 * Describes an object whose data is not in its properties, so that a copy would be empty: a Response, a URL, an
 * iterator, or an instance with only private fields. Returns undefined for other objects.
 */
export function describeHiddenData(value: object): string | undefined {
  const unsupported = unsupportedClasses.find((type) => value instanceof type);
  if (unsupported !== undefined) return `a ${unsupported.name}`;
  // If an object has methods or accessors but no visible properties, its data must be hidden.
  if (Object.keys(value).length > 0 || !classesOf(value, 1).some(hasMembers)) return undefined;
  const name = nameOf(value);
  return `${/^[AEIO]/.test(name) ? 'an' : 'a'} ${name}, whose data is not in its properties`;
}

function nameOf(value: object): string {
  const tag = Object.prototype.toString.call(value).slice('[object '.length, -1);
  if (tag !== 'Object') return tag;
  const type: unknown = value.constructor;
  return typeof type === 'function' && type.name !== '' ? type.name : 'object';
}
