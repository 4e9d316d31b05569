import { isOwn, newBareObject, type Plain } from './build.ts';
import { buildInstance, builtInClasses, type Classes, type NamedClass } from './classes.ts';
import { copyValue } from './copy-value.ts';
import type { ViewConstructor } from './tag.ts';

/**
 * Copies a cached value for a reader. Frozen parts contain nothing mutable, so the copy shares them. If
 * `shouldFreeze` is set, the copied objects and arrays are frozen too. Set `hasReferences` if the value may contain the
 * same object more than once.
 */
export function cloneValue(
  value: unknown,
  shouldFreeze: boolean,
  hasReferences: boolean,
  classes: Classes = builtInClasses,
): unknown {
  const cloner = new Cloner(shouldFreeze, hasReferences, classes);
  const copy = cloner.clone(value);
  return cloner.isComplete ? copy : copyValue(value, { freeze: shouldFreeze, classes }).value;
}

class Cloner {
  readonly #shouldFreeze: boolean;
  readonly #classes: Classes;
  readonly #hasOwnClasses: boolean;
  /** The copy of each object so far, which preserves shared and circular references. Undefined if there are none. */
  readonly #copies: Map<object, object> | undefined;
  /** False if the value has a rare type that only `copyValue` can build, such as an error. */
  isComplete = true;

  constructor(shouldFreeze: boolean, hasReferences: boolean, classes: Classes) {
    this.#classes = classes;
    this.#hasOwnClasses = classes.hasOwn;
    this.#shouldFreeze = shouldFreeze;
    this.#copies = hasReferences ? new Map() : undefined;
  }

  clone(value: unknown): unknown {
    if (typeof value !== 'object' || value === null) return value;
    const existingCopy = this.#copies?.get(value);
    if (existingCopy !== undefined) return existingCopy;
    if (this.#hasOwnClasses) {
      const valueClass = this.#classes.byPrototype.get(Object.getPrototypeOf(value));
      if (valueClass !== undefined) return valueClass.immutable ? value : this.#cloneInstance(valueClass, value);
    }
    // Rows are the common case. Nothing in them is frozen unless the copy will be, and no field can hold a function.
    if (!this.#shouldFreeze && value.constructor === Object) return this.#clonePlainObject(value);
    if (value instanceof Date) return this.#register(value, new Date(value.getTime()));
    if (!Object.isExtensible(value)) return value;
    if (Array.isArray(value)) return this.#cloneArray(value);
    const prototype: unknown = Object.getPrototypeOf(value);
    if (prototype === Object.prototype) return this.#clonePlainObject(value);
    return prototype === null ? this.#cloneBareObject(value as Plain) : this.#cloneBuiltIn(value);
  }

  /** The data may be the instance's own memory, so it is copied too. */
  #cloneInstance(valueClass: NamedClass, value: object): object {
    const data = copyValue(valueClass.encode(value), { classes: this.#classes }).value;
    return this.#register(value, buildInstance(valueClass, data));
  }

  #clonePlainObject(value: object): object {
    const copy: Record<string, unknown> = this.#register(value, { ...value });
    for (const key in copy) {
      const item = copy[key];
      if (typeof item === 'object' && item !== null && isOwn(copy, key)) copy[key] = this.clone(item);
    }
    return this.#shouldFreeze ? Object.freeze(copy) : copy;
  }

  #cloneArray(value: readonly unknown[]): object {
    const copy = this.#register(value, value.slice());
    for (let i = 0; i < copy.length; i++) if (typeof copy[i] === 'object') copy[i] = this.clone(copy[i]);
    return this.#shouldFreeze ? Object.freeze(copy) : copy;
  }

  #cloneBareObject(value: Plain): object {
    const copy = this.#register(value, newBareObject());
    for (const key in value) {
      const item = value[key];
      copy[key] = typeof item === 'object' ? this.clone(item) : item;
    }
    return this.#shouldFreeze ? Object.freeze(copy) : copy;
  }

  #cloneBuiltIn(value: object): object {
    if (value instanceof Map) {
      const copy = this.#register(value, new Map());
      for (const [key, item] of value) copy.set(this.clone(key), this.clone(item));
      return copy;
    }
    if (value instanceof Set) {
      const copy = this.#register(value, new Set());
      for (const item of value) copy.add(this.clone(item));
      return copy;
    }
    if (ArrayBuffer.isView(value)) {
      // A decoded view covers its whole buffer.
      const bytes = value.buffer.slice(0) as ArrayBuffer;
      const View = value.constructor as ViewConstructor;
      return this.#register(value, Buffer.isBuffer(value) ? Buffer.from(bytes) : new View(bytes));
    }
    if (value instanceof ArrayBuffer) return this.#register(value, value.slice(0));
    this.isComplete = false;
    return value;
  }

  #register<T extends object>(original: object, copy: T): T {
    this.#copies?.set(original, copy);
    return copy;
  }
}
