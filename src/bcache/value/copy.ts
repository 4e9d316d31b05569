import { noBytes } from '../core/record/change.ts';
import { type Measured, type Stored, UnreadableValue, type ValueCodec } from '../core/record/entry.ts';
import type { Built, Freeze } from './build.ts';
import { builtInClasses, type Classes } from './classes.ts';
import { cloneValue } from './clone.ts';
import { copyValue } from './copy-value.ts';
import { decodeValue } from './decode.ts';
import { encodeBuilt, encodeValue } from './encode.ts';
import { detachedCopy } from './own-text.ts';
import { Shapes } from './shapes.ts';

/**
 * Controls whether the readers of a value share the same object.
 *
 * - `clone`: every `get` returns a new copy. Only strings and `immutable` instances are shared.
 * - `freeze`: the cache stores a frozen copy, which every `get` returns. If part of the value cannot be frozen (a Map,
 *   Set, Date or binary data), each `get` copies that part and the objects that contain it.
 * - `share`: like `freeze`, but readers also share the parts that cannot be frozen. You must not modify them.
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

/** A validated value that is ready to be stored. */
export interface PreparedValue extends Measured {
  /** The encoding. It may be empty if it was not requested. */
  readonly bytes: Uint8Array;
  /** The length of the encoding, even if it was not requested. */
  readonly encodedBytes: number;
}

export interface Copier extends ValueCodec {
  /**
   * Validates, copies and measures a value, and encodes it if `needsBytes` is set. Except in mode `none`, the result
   * retains none of the caller's memory. See `copyValue` for `maxBytes`.
   */
  prepare(value: unknown, needsBytes: boolean, maxBytes?: number): PreparedValue;
  /** Returns a mutable copy, or the value itself in `none` mode. */
  draft(value: unknown): unknown;
}

export function createCopier(mode: CopyMode, codec?: Codec, classes: Classes = builtInClasses): Copier {
  const shapes = new Shapes();
  const rejectsClasses = mode !== 'none' || codec !== undefined;
  // In `freeze` mode, objects with mutable parts stay unfrozen, which tells `cloneValue` what it must copy.
  const freeze: Freeze = codec === undefined && (mode === 'freeze' ? 'immutable' : mode === 'share');
  const { toData, toStored, clone, draft } =
    codec === undefined ? plainConversion(mode, classes) : codecConversion(mode, codec, classes);
  const copyOptions = { freeze, rejectsClasses, classes, shapes, isTemporary: mode === 'none' };
  const encode = (value: unknown): Uint8Array => encodeValue(toData(value), rejectsClasses, classes);
  return {
    clone,
    draft: (value) => (mode === 'none' || !isObject(value) ? value : draft(value)),
    encode,
    encodeStored: mode === 'none' || codec !== undefined ? encode : (value) => encodeBuilt(value, true, classes),
    decode(bytes) {
      const data = decodeValue(bytes, freeze, classes, shapes);
      const { value, cloneOnGet } = toStored(data);
      return { value, cloneOnGet, size: data.size };
    },
    prepare(original, needsBytes, maxBytes) {
      const copy = copyValue(toData(original), copyOptions, maxBytes);
      // An application's class may fail to encode the copy, for example a frozen one. The writer must learn of that now.
      const isEncoded = needsBytes || (copy.hasInstances && classes.hasOwn);
      // Encode first, because a codec may modify the copy.
      const bytes = isEncoded ? encodeBuilt(copy.value, copy.hasReferences, classes) : noBytes;
      const { size } = copy;
      const encodedBytes = isEncoded ? bytes.length : copy.encodedBytes;
      const isCopyStored = mode !== 'none' && (codec === undefined || isObject(original));
      const { value, cloneOnGet } = isCopyStored ? toStored(copy) : storeOriginal(original);
      return { value, cloneOnGet, bytes, encodedBytes, size };
    },
  };
}

/** Converts between the application's values and the data that is copied and encoded. */
interface Conversion {
  toData(value: unknown): unknown;
  toStored(data: Built): Stored;
  clone(value: unknown): unknown;
  draft(value: unknown): unknown;
}

function plainConversion(mode: CopyMode, classes: Classes): Conversion {
  const valuesWithReferences = new WeakSet<object>();
  return {
    toData: (value) => value,
    toStored({ value, hasMutable, hasReferences }) {
      const cloneOnGet = mode === 'clone' ? isObject(value) : mode === 'freeze' && hasMutable;
      if (cloneOnGet && hasReferences) valuesWithReferences.add(value as object);
      return { value, cloneOnGet };
    },
    clone: (value) => cloneValue(value, mode === 'freeze', valuesWithReferences.has(value as object), classes),
    draft: (value) => copyValue(value, { classes }).value,
  };
}

function codecConversion(mode: CopyMode, codec: Codec, classes: Classes): Conversion {
  const toStored = (data: Built): Stored => {
    try {
      const value = codec.decode(data.value);
      return { value, cloneOnGet: mode !== 'none' && mode !== 'share' && isObject(value) };
    } catch (cause) {
      throw new UnreadableValue('its codec has failed', { cause });
    }
  };
  const clone = (value: unknown): unknown =>
    toStored(copyValue(codec.encode(value), { rejectsClasses: true, classes })).value;
  return { toData: (value) => codec.encode(value), toStored, clone, draft: clone };
}

function storeOriginal(value: unknown): Stored {
  return { value: typeof value === 'string' ? detachedCopy(value) : value, cloneOnGet: false };
}

function isObject(value: unknown): boolean {
  return typeof value === 'object' && value !== null;
}
