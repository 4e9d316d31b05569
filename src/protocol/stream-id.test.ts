import assert from 'node:assert/strict';
import { test } from 'node:test';
import { IdMap, idOf } from './stream-id.ts';

// A `Map` of these ids would need many minutes.
test('a map has room for very many ids with the same sequence number', () => {
  const count = 300_000;
  const map = new IdMap<number>();
  for (let at = 0; at < count; at++) map.set(idOf(BigInt(at), 0n), at);
  map.set(idOf(0n, 1n), -1);
  map.delete(idOf(5n, 0n));
  assert.equal(map.size, count);
  assert.deepEqual([map.get(idOf(1n, 0n)), map.get(idOf(0n, 1n)), map.get(idOf(5n, 0n))], [1, -1, undefined]);
  assert.deepEqual([...map.values()].slice(3, 7), [3, 4, 6, 7]);
});
