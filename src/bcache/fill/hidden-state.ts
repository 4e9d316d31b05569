import { isDeepStrictEqual } from 'node:util';

/*
 * Detects state in an argument that the cache key would not capture. Each `find` function returns a description of that
 * state, or undefined if there is none.
 */

/** Built-in classes whose entire content is included in the key. */
const knownNatives = /^(?:Object|Array|Map|Set|Date|RegExp|ArrayBuffer|DataView|\w+Array)$/;
/** Matches private state in a class's source: private fields, their transpiled forms, and the `WeakMap` pattern. */
const privateState =
  /\.#[\p{L}_$]|[{;}\n]\s*#[\p{L}_$][\w$]*\s*[=;}]|_(?:classPrivateField|privateAdd|privateGet|class_private_field)|\.[gs]et\(this\s*[,)]/u;

/** Finds a symbol-keyed or non-enumerable property, which the key would omit. */
export function findHiddenProperty(value: object): string | undefined {
  for (const key of Reflect.ownKeys(value)) {
    if (typeof key === 'symbol') return `a property with the key ${String(key)}`;
    if (!Object.prototype.propertyIsEnumerable.call(value, key)) return `the non-enumerable property ${key}`;
  }
  return undefined;
}

/** Finds extra state on an array, map or other container, whose key includes only its content. */
export function findExtraProperty(value: object): string | undefined {
  if (value instanceof RegExp && value.lastIndex !== 0) return 'a regular expression with a non-zero lastIndex';
  if (ArrayBuffer.isView(value) && !(value instanceof DataView)) {
    // Compare with a fresh view of the same memory, because listing the keys would create a string for each element.
    const { buffer, byteOffset, length } = value as Uint8Array;
    const TypedArray = globalThis[(value as Uint8Array)[Symbol.toStringTag]];
    const plainView = Object.setPrototypeOf(
      new TypedArray(buffer as ArrayBuffer, byteOffset, length),
      Object.getPrototypeOf(value),
    );
    return isDeepStrictEqual(value, plainView) ? undefined : 'a typed array with extra properties';
  }
  const keys = Reflect.ownKeys(value);
  if (!Array.isArray(value)) {
    const extra = keys.find((key) => !(key === 'lastIndex' && value instanceof RegExp));
    return extra === undefined ? undefined : `the extra property ${String(extra)}`;
  }
  // The indexes come first, then `length`, then all others.
  if (keys.at(-1) !== 'length') return `an array with the property ${String(keys.at(-1))}`;
  return keys.length === value.length + 1 ? undefined : 'an array with holes';
}

const hiddenStateByPrototype = new WeakMap<object, string | undefined>();

/** Finds hidden state that all objects with this prototype have. */
export function findHiddenClassState(prototype: object | null): string | undefined {
  if (prototype === null) return undefined;
  if (!hiddenStateByPrototype.has(prototype))
    hiddenStateByPrototype.set(
      prototype,
      findInPrototype(prototype) ?? findHiddenClassState(Object.getPrototypeOf(prototype)),
    );
  return hiddenStateByPrototype.get(prototype);
}

function findInPrototype(prototype: object): string | undefined {
  const descriptors = Object.getOwnPropertyDescriptors(prototype);
  const type: unknown = Object.getOwnPropertyDescriptor(prototype, 'constructor')?.value;
  if (typeof type !== 'function') {
    const inheritedKey = Object.keys(prototype).find((key) => typeof descriptors[key]!.value !== 'function');
    return inheritedKey === undefined ? undefined : `the inherited property ${inheritedKey}`;
  }
  // `Buffer` is not native, but like a typed array it has no state besides its content.
  if (type === Buffer) return undefined;
  if (isNative(type)) return knownNatives.test(type.name) ? undefined : `a ${type.name}`;
  return privateState.test(Function.prototype.toString.call(type)) ? `a ${type.name} with private fields` : undefined;
}

/** Whether a constructor is built into the JavaScript engine. */
export function isNative(type: unknown): boolean {
  return typeof type === 'function' && /\{\s*\[native code\]\s*\}$/.test(Function.prototype.toString.call(type));
}

/**
 * Finds a field that an object's `toJSON` omits. `json` is the result of `toJSON`, and `text` is its serialized form.
 * Fields that start with `_` or `$` are internal by convention, and are ignored. A primitive result can represent the
 * fields in another form, as with a decimal, so only string fields are checked in that case.
 */
export function findOmittedField(value: object, json: unknown, text: string): string | undefined {
  const isRecord = typeof json === 'object' && json !== null;
  for (const [key, field] of Object.entries(value)) {
    if (/^[_$]/.test(key) || field === undefined || (isRecord && key in json)) continue;
    let isContained: boolean;
    if (typeof field === 'string') isContained = text.includes(JSON.stringify(field).slice(1, -1));
    else if (!isRecord) isContained = true;
    else if (typeof field === 'object') isContained = field === json || isDeepStrictEqual(field, json);
    else isContained = text.includes(String(field));
    if (!isContained) return `the field ${key} that toJSON omits`;
  }
  return undefined;
}
