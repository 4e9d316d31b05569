import { isDeepStrictEqual } from 'node:util';

/*
 * Finds data of an argument that its key would not contain. Each function describes it, or returns undefined if there is none.
 */

/** Classes of JavaScript whose whole content is in the key. */
const knownNatives = /^(?:Object|Array|Map|Set|Date|RegExp|ArrayBuffer|DataView|\w+Array)$/;
/** Private fields, also as compilers translate them, and the same with a `WeakMap`. */
const privateState =
  /\.#[\p{L}_$]|[{;}\n]\s*#[\p{L}_$][\w$]*\s*[=;}]|_(?:classPrivateField|privateAdd|privateGet|class_private_field)|\.[gs]et\(this\s*[,)]/u;

/** Of an object whose enumerable properties are in the key. */
export function hiddenProperty(value: object): string | undefined {
  for (const key of Reflect.ownKeys(value)) {
    if (typeof key === 'symbol') return `a property with the key ${String(key)}`;
    if (!Object.prototype.propertyIsEnumerable.call(value, key)) return `the property ${key} that is not enumerable`;
  }
  return undefined;
}

/** Of an array, a map or another object of which only the content is in the key. */
export function extraProperty(value: object): string | undefined {
  if (value instanceof RegExp && value.lastIndex !== 0) return 'a regular expression with a lastIndex';
  if (ArrayBuffer.isView(value) && !(value instanceof DataView)) {
    // Listing the keys would create a string for each element.
    const { buffer, byteOffset, length } = value as Uint8Array;
    const kind = globalThis[(value as Uint8Array)[Symbol.toStringTag]];
    const bare = Object.setPrototypeOf(
      new kind(buffer as ArrayBuffer, byteOffset, length),
      Object.getPrototypeOf(value),
    );
    return isDeepStrictEqual(value, bare) ? undefined : 'a typed array with properties of its own';
  }
  const keys = Reflect.ownKeys(value);
  if (!Array.isArray(value)) {
    const extra = keys.find((key) => !(key === 'lastIndex' && value instanceof RegExp));
    return extra === undefined ? undefined : `the property ${String(extra)} beside its content`;
  }
  // The indexes come first, then `length`, then all others.
  if (keys.at(-1) !== 'length') return `an array with the property ${String(keys.at(-1))}`;
  return keys.length === value.length + 1 ? undefined : 'an array with holes';
}

const faults = new WeakMap<object, string | undefined>();

/** Of all objects with this prototype. */
export function hiddenInClass(prototype: object | null): string | undefined {
  if (prototype === null) return undefined;
  if (!faults.has(prototype))
    faults.set(prototype, faultOf(prototype) ?? hiddenInClass(Object.getPrototypeOf(prototype)));
  return faults.get(prototype);
}

function faultOf(prototype: object): string | undefined {
  const own = Object.getOwnPropertyDescriptors(prototype);
  const type: unknown = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value;
  if (typeof type !== 'function') {
    const inherited = Object.keys(prototype).find((key) => typeof own[key]!.value !== 'function');
    return inherited === undefined ? undefined : `the inherited property ${inherited}`;
  }
  if (type === Buffer) return undefined;
  if (isNative(type)) return knownNatives.test(type.name) ? undefined : `a ${type.name}`;
  return privateState.test(Function.prototype.toString.call(type)) ? `a ${type.name} with private fields` : undefined;
}

export function isNative(type: unknown): boolean {
  return typeof type === 'function' && /\{\s*\[native code\]\s*\}$/.test(Function.prototype.toString.call(type));
}

/**
 * Of an object whose `toJSON` has returned `json`, with the text `text`. Fields that begin with `_` or `$` are internal
 * by convention. A string or number can stand for the fields in another form, as that of a decimal does, so only
 * strings are checked there.
 */
export function omittedField(value: object, json: unknown, text: string): string | undefined {
  const isRecord = typeof json === 'object' && json !== null;
  for (const [key, field] of Object.entries(value)) {
    if (/^[_$]/.test(key) || field === undefined || (isRecord && key in json)) continue;
    const isContained =
      typeof field === 'string'
        ? text.includes(JSON.stringify(field).slice(1, -1))
        : !isRecord ||
          (typeof field === 'object' ? field === json || isDeepStrictEqual(field, json) : text.includes(String(field)));
    if (!isContained) return `the field ${key} that toJSON leaves out`;
  }
  return undefined;
}
