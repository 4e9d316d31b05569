import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { createCache } from '../cache.ts';
import { type CopyMode, createCopier } from './copy.ts';

/** What two readers get for a value. */
function readTwice<T>(mode: CopyMode, value: T): [T, T] {
  const copier = createCopier(mode);
  const stored = copier.decode(copier.encode(value));
  const read = (): T => (stored.cloneOnGet ? copier.clone(stored.value) : stored.value) as T;
  return [read(), read()];
}

function objectsOf(value: unknown, found = new Set<object>()): Set<object> {
  if (typeof value !== 'object' || value === null || found.has(value)) return found;
  found.add(value);
  const parts =
    value instanceof Map || value instanceof Set ? [...value.keys(), ...value.values()] : Object.values(value);
  for (const part of parts) objectsOf(part, found);
  return found;
}

test('readers get equal values, and share only frozen objects', async () => {
  const anything = fc.anything({
    withDate: true,
    withMap: true,
    withSet: true,
    withTypedArray: true,
    withBoxedValues: true,
  });
  const { encode } = createCopier('clone');
  await fc.assert(
    fc.property(anything, fc.boolean(), fc.constantFrom('freeze', 'clone'), (part, isCircular, mode) => {
      const value: unknown[] = [part];
      if (isCircular) value.unshift({ parent: value }, { part });
      const [first, second] = readTwice(mode, value);
      assert.deepEqual(encode(first), encode(value));
      const others = objectsOf(second);
      for (const object of objectsOf(first)) {
        if (others.has(object)) assert.ok(mode === 'freeze' && Object.isFrozen(object));
        if (Array.isArray(object) || Object.getPrototypeOf(object) === Object.prototype)
          assert.equal(Object.isFrozen(object), mode === 'freeze');
      }
    }),
  );
});

test('a hit copies dates and bytes, but not the parts beside them', () => {
  const value = { at: new Date(1), bytes: Buffer.from('a'), rows: [{ id: 1 }], ['__proto__']: new Date(3) };
  const [first, second] = readTwice('freeze', value);
  first.at.setTime(2);
  first.bytes.fill(0);
  assert.deepEqual(second, value);
  assert.equal(first.rows, second.rows);
});

test("with copy: 'share', all readers get the same frozen copy, also of dates", () => {
  const value = [{ at: new Date(1) }];
  const [first, second] = readTwice('share', value);
  assert.equal(first, second);
  assert.ok(Object.isFrozen(first[0]));
  assert.notEqual(first[0]!.at, value[0]!.at);
});

test('set does not throw for a value whose encoding fits maxBytes, but keeps it only if its memory fits', async () => {
  const cache = await createCache({ maxBytes: 1_000 });
  const value = Array.from({ length: 400 }, () => []);
  cache.set('key', value);
  assert.deepEqual([cache.get('key'), cache.stats().bytes], [undefined, 0]);
  await cache.close();
});
