import { type Stored, UnreadableValue, type ValueCodec } from '../core/record/entry.ts';
import { builtInClasses, type Classes } from './classes.ts';
import { cloneValue, recode } from './clone.ts';
import { decodeValue } from './decode.ts';
import { encodeValue } from './encode.ts';
import { ValueMeter } from './meter.ts';
import { detachedCopy } from './own-text.ts';

/**
 * Controls whether the readers of a value share the same object.
 *
 * - `freeze`: the cache stores a frozen copy, which every `get` returns. If part of the value cannot be frozen (a Map,
 *   Set, Date or binary data), each `get` copies that part and the objects that contain it.
 * - `share`: like `freeze`, but readers also share the parts that cannot be frozen. You must not modify them.
 * - `clone`: every `get` returns a new copy.
 * - `none`: every `get` returns the original object. Modifying it changes the cached value on this node only.
 */
export type CopyMode = 'none' | 'freeze' | 'clone' | 'share';
export const copyModes: readonly CopyMode[] = ['none', 'freeze', 'clone', 'share'];

/**
 * Converts values to and from plain data, as `superjson` does. All nodes must use the same codec. Each reader gets its
 * own copy of a value, unless the copy mode is `none` or `share`.
 */
export interface Codec {
  encode(value: unknown): unknown;
  decode(stored: unknown): unknown;
}

export interface Copier extends ValueCodec {
  /**
   * Returns the value to cache, given its encoded form `bytes`. Except in mode `none`, it retains none of the caller's
   * memory.
   */
  store(value: unknown, bytes: Uint8Array): Stored;
  /** Returns a mutable copy, or the value itself in `none` mode. */
  draft(value: unknown): unknown;
}

export function createCopier(mode: CopyMode, codec?: Codec, classes: Classes = builtInClasses): Copier {
  const meter = new ValueMeter();
  return {
    ...(codec === undefined ? plainCopier(mode, classes) : codecCopier(mode, codec, classes)),
    measure: (bytes) => meter.measure(bytes),
  };
}

function plainCopier(mode: CopyMode, classes: Classes): Omit<Copier, 'measure'> {
  // In `freeze` mode, objects with mutable parts stay unfrozen, which tells `cloneValue` what it must copy.
  const freeze = mode === 'freeze' ? 'immutable' : mode === 'share';
  const valuesWithReferences = new WeakSet<object>();
  const rejectsClasses = mode !== 'none';
  const decode = (bytes: Uint8Array): Stored => {
    const { value, hasMutable, hasReferences } = decodeValue(bytes, freeze, classes);
    const cloneOnGet = mode === 'clone' ? isObject(value) : mode === 'freeze' && hasMutable;
    if (cloneOnGet && hasReferences) valuesWithReferences.add(value as object);
    return { value, cloneOnGet };
  };
  return {
    encode: (value) => encodeValue(value, rejectsClasses, classes),
    decode,
    store: (value, bytes) => (mode === 'none' || !isObject(value) ? storePlain(value) : decode(bytes)),
    clone: (value) => cloneValue(value, mode === 'freeze', valuesWithReferences.has(value as object), classes),
    draft: (value) => (mode === 'none' ? value : recode(value, false, classes)),
  };
}

function codecCopier(mode: CopyMode, codec: Codec, classes: Classes): Omit<Copier, 'measure'> {
  const rejectsClasses = true;
  const encode = (value: unknown): Uint8Array => encodeValue(codec.encode(value), rejectsClasses, classes);
  const decode = (bytes: Uint8Array): Stored => {
    const { value: stored } = decodeValue(bytes, false, classes);
    try {
      const value = codec.decode(stored);
      return { value, cloneOnGet: mode !== 'none' && mode !== 'share' && isObject(value) };
    } catch (cause) {
      throw new UnreadableValue('its codec has failed', { cause });
    }
  };
  const clone = (value: unknown): unknown => decode(encode(value)).value;
  return {
    encode,
    decode,
    clone,
    store: (value, bytes) => (mode === 'none' || !isObject(value) ? storePlain(value) : decode(bytes)),
    draft: (value) => (mode === 'none' || !isObject(value) ? value : clone(value)),
  };
}

function storePlain(value: unknown): Stored {
  return { value: typeof value === 'string' ? detachedCopy(value) : value, cloneOnGet: false };
}

function isObject(value: unknown): boolean {
  return typeof value === 'object' && value !== null;
}
