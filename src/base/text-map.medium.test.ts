import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { TextMap, TextSet } from './text-map.ts';

const text = fc.tuple(fc.nat(5), fc.constantFrom(1, 16_383, 16_384)).map(([at, length]) => `${at}`.padStart(length));

test('a TextMap behaves like a Map, with short and long keys', async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(text, fc.boolean()), { minLength: 40 }), (changes) => {
      const [ours, theirs] = [new TextMap<number>(), new Map<string, number>()];
      for (const [at, [key, isSet]] of changes.entries()) {
        assert.deepEqual([ours.get(key), ours.has(key)], [theirs.get(key), theirs.has(key)]);
        if (isSet) assert.equal(ours.set(key, at).size, theirs.set(key, at).size);
        else assert.equal(ours.delete(key), theirs.delete(key));
      }
      assert.deepEqual([...ours.keys(), ...ours.values()], [...theirs.keys(), ...theirs.values()]);
    }),
  );
});

test('no long text becomes the key of a Map', (context) => {
  const texts = ['a', 'b', 'a'].map((one) => one.padStart(16_384));
  const { mock } = context.mock.method(Map.prototype, 'set');
  const { size } = new TextSet(texts);
  mock.restore();
  assert.equal(size, 2);
  assert.ok(mock.calls.every((call) => !texts.includes(call.arguments[0])));
});
