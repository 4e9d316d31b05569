import { addProperty, maxAssignedProperties, maxFastProperties, newBareObject, newObject } from './build.ts';
import { boxedBytes, heap, objectBytes } from './sizes.ts';
import { isLatin1, taggedBytes, varintBytes, wideTextBytes } from './writer.ts';

/** What follows from the property names of an object, regardless of its values. */
export interface Shape {
  readonly keys: readonly string[];
  readonly isBare: boolean;
  readonly encodedBytes: number;
  readonly heapBytes: number;
  /**
   * For a common shape whose properties can simply be assigned, objects with these names. They keep V8's hidden
   * classes alive, without which assignments would turn a wide row into a hash table.
   */
  readonly sample: object | undefined;
}

/** A property name stops counting towards the size once it has been seen this often after the same preceding names. */
const commonNameThreshold = 4;
const countSlots = 4096;
const recentSlots = 256;
/** Shapes with longer names are not remembered, which bounds the memory that this table retains. */
const maxRecentBytes = 4096;
/** The multiplier of the 32-bit FNV-1a hash. */
const fnvPrime = 0x01000193;
const digitNine = 0x39;

/**
 * Tracks which sequences of property names are common. Objects with the same names share these names and their hidden
 * classes. So only rare names count towards a value's size, such as ids used as keys.
 */
export class Shapes {
  /** Pairs of (hash, count) that record how often each sequence of property names has been seen. */
  #counts: Int32Array | undefined;
  /** Recently used common shapes, so that rows do not need to hash their names. */
  #recent: (Shape | undefined)[] | undefined;

  /** Counts an object with these keys, and returns its shape. */
  of(keys: readonly string[], isBare: boolean): Shape {
    const count = keys.length;
    const ends = count === 0 ? 0 : keys[0]!.length * 31 + keys[count - 1]!.length;
    const slot = 2 * ((ends * 31 + count) & (recentSlots / 2 - 1));
    this.#recent ??= new Array(recentSlots);
    const recent = this.#recent;
    // As in `#countName`, each hash has two slots.
    if (matches(recent[slot], keys, isBare)) return recent[slot]!;
    if (matches(recent[slot + 1], keys, isBare)) return recent[slot + 1]!;
    return this.#measure(keys, isBare, slot);
  }

  #measure(keys: readonly string[], isBare: boolean, slot: number): Shape {
    const count = keys.length;
    let encodedBytes = 1 + varintBytes(count) + (isBare ? 1 : 0);
    let rareBytes = 0;
    let indexCount = 0;
    let hash = count;
    for (const key of keys) {
      const isNarrow = isLatin1(key);
      encodedBytes += taggedBytes(isNarrow ? key.length : wideTextBytes(key));
      for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ key.charCodeAt(i), fnvPrime);
      if (key.charCodeAt(0) <= digitNine && indexPattern.test(key)) indexCount++;
      else rareBytes += this.#countName(hash, isNarrow ? key.length : 2 * key.length, count);
    }
    const heapBytes = rareBytes + objectBytes(count - indexCount, indexCount, isBare);
    const isCommon = rareBytes === 0 && indexCount === 0 && count <= maxFastProperties;
    if (!isCommon || encodedBytes > maxRecentBytes || keys.includes('__proto__'))
      return { keys, isBare, encodedBytes, heapBytes, sample: undefined };
    const shape = { keys, isBare, encodedBytes, heapBytes, sample: sampleOf(keys, isBare) };
    this.#recent![slot + 1] = this.#recent![slot];
    this.#recent![slot] = shape;
    return shape;
  }

  /**
   * Counts a name in an object with `propertyCount` properties, given the hash of all names up to this one. Returns the
   * memory that the name adds, which is 0 once it is common.
   */
  #countName(hash: number, nameBytes: number, propertyCount: number): number {
    this.#counts ??= new Int32Array(2 * countSlots);
    const counts = this.#counts;
    // Each hash has two slots, so that two common names with the same hash do not displace each other.
    let slot = 2 * ((hash ^ (hash >>> 16)) & (countSlots - 2));
    if (counts[slot + 2] === hash) slot += 2;
    else if (counts[slot] !== hash) {
      counts.copyWithin(slot + 2, slot, slot + 2);
      counts[slot] = hash;
      counts[slot + 1] = 0;
    }
    if (counts[slot + 1] === commonNameThreshold) return 0;
    counts[slot + 1]!++;
    return boxedBytes(nameBytes) + (propertyCount > maxFastProperties ? 0 : heap.shape);
  }
}

/** For values that no cache holds, whose names must not become common there. */
export const temporaryShapes: Shapes = new Shapes();

/** Integer keys are recognized as up to nine ASCII digits without a leading zero. */
const indexPattern = /^(0|[1-9]\d{0,8})$/;

function matches(shape: Shape | undefined, keys: readonly string[], isBare: boolean): boolean {
  if (shape === undefined || shape.isBare !== isBare || shape.keys.length !== keys.length) return false;
  for (let i = 0; i < keys.length; i++) if (shape.keys[i] !== keys[i]) return false;
  return true;
}

function sampleOf(keys: readonly string[], isBare: boolean): object {
  const sample = isBare ? newBareObject() : newObject(keys.length);
  // V8 would replace the hidden classes when a field changes from an integer to a fraction, but never after a null.
  if (keys.length > maxAssignedProperties)
    for (const [i, key] of keys.entries()) addProperty(sample, key, null, i, keys.length);
  // A hit copies rows by spreading them, which is fast only if the fields of the result are as general as the source's.
  return [sample, { ...sample }];
}
