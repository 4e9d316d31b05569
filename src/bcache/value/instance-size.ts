import { show } from '#base';
import { UnreadableValue } from '../core/record/entry.ts';
import type { NamedClass } from './classes.ts';
import { boxedBytes, hashTableBytes, heap, objectBytes } from './sizes.ts';

/** Bounds the time for an instance that refers to a large graph. */
const maxObjects = 256;

/**
 * For each class, an earlier instance. What a new instance has in common with it, such as a time zone or a connection,
 * takes no further memory.
 */
const samples = new WeakMap<NamedClass, WeakRef<object>>();

/** Estimates the memory of an instance, whose data would take `dataBytes`. The data also stands for its hidden fields. */
export function instanceBytes(valueClass: NamedClass, instance: object, dataBytes: number): number {
  if (valueClass.size !== undefined) return declaredBytes(valueClass, instance);
  const sample = samples.get(valueClass)?.deref();
  if (sample === undefined) samples.set(valueClass, new WeakRef(instance));
  return Math.max(heap.instance + dataBytes, ownBytes(instance, sample ?? instance, []));
}

/** Throws an `UnreadableValue` for an invalid size, which would disable `maxBytes`. */
function declaredBytes(valueClass: NamedClass, instance: object): number {
  try {
    const bytes = valueClass.size!(instance);
    if (Number.isFinite(bytes) && bytes >= 0) return Math.ceil(bytes);
    throw new TypeError(`it must return a number of bytes, got ${show(bytes)}`);
  } catch (cause) {
    throw new UnreadableValue(`the size function of the class ${show(valueClass.name)} has failed`, { cause });
  }
}

/** The memory of a value and its properties, without the parts that `sample` has in the same place. Calls no getter. */
function ownBytes(value: unknown, sample: unknown, seen: object[]): number {
  if (typeof value === 'number') return (value | 0) === value ? 0 : heap.box;
  if (value === sample) return 0;
  if (typeof value === 'string') return boxedBytes(value.length);
  if (typeof value === 'function') return heap.closure;
  if (typeof value !== 'object' || value === null || seen.length >= maxObjects || seen.includes(value)) return 0;
  seen.push(value);
  if (ArrayBuffer.isView(value) || value instanceof ArrayBuffer) return heap.view + value.byteLength;
  if (value instanceof Date) return heap.date;
  if (value instanceof Map || value instanceof Set)
    return hashTableBytes(value.size, heap.mapSlot) + itemBytes(value.values(), sample, seen);
  if (Array.isArray(value)) return heap.array + value.length * heap.pointer + itemBytes(value, sample, seen);
  const names = Object.getOwnPropertyNames(value);
  let bytes = objectBytes(names.length, 0, false);
  for (const name of names) bytes += ownBytes(fieldOf(value, name), fieldOf(sample, name), seen);
  return bytes;
}

function itemBytes(items: Iterable<unknown>, sample: unknown, seen: object[]): number {
  const isCollection = Array.isArray(sample) || sample instanceof Map || sample instanceof Set;
  const sampleItems = isCollection ? sample.values() : undefined;
  let bytes = 0;
  for (const item of items) bytes += ownBytes(item, sampleItems?.next().value, seen);
  return bytes;
}

function fieldOf(object: unknown, name: string): unknown {
  return typeof object === 'object' && object !== null
    ? Object.getOwnPropertyDescriptor(object, name)?.value
    : undefined;
}
