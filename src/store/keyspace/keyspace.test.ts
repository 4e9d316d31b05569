import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededHash } from '../hashing/hash.ts';
import { Keyspace } from './keyspace.ts';
import { advance, set } from './limits.ts';
import { stateHashOf } from './state-hash.ts';

const limits = { maxBytes: 100_000, eviction: 'sieve', maxKeyBytes: 100, maxValueBytes: 50_000 } as const;

function filled(): Keyspace {
  const keyspace = new Keyspace(
    { ...limits },
    { groupOf: () => 0, hash: seededHash(1), seed: 1, sharing: undefined, segmentBytes: 4096 },
  );
  for (let i = 0; i < 40; i++) set(keyspace, Uint8Array.of(i), new Uint8Array(200 + i), i, i % 2 === 0 ? 1000 : 0, i);
  return keyspace;
}

test('a write throws if the process has no memory, and does not change the state', () => {
  const keyspace = filled();
  const other = filled();
  const stateOf = (one: Keyspace) => ({ hash: stateHashOf(one), liveBytes: one.liveBytes, count: one.entries.count });
  const reserve = keyspace.arena.reserve.bind(keyspace.arena);
  keyspace.arena.reserve = () => {
    throw new RangeError('Array buffer allocation failed');
  };
  const writes: [key: number, bytes: number][] = [
    [3, 5000],
    [4, 203],
    [99, 10],
  ];
  for (const [key, bytes] of writes)
    assert.throws(() => set(keyspace, Uint8Array.of(key), new Uint8Array(bytes), 50, 2000, 0), RangeError);
  // An overwrite counts as an access before the store knows whether there is memory for it.
  for (const key of [3, 4]) other.touch(other.find(Uint8Array.of(key)));
  assert.deepEqual(stateOf(keyspace), stateOf(other));
  keyspace.arena.reserve = reserve;
  // Later operations have the same results as in a store that never ran out of memory.
  for (const each of [keyspace, other]) {
    for (let i = 0; i < 60; i++) set(each, Uint8Array.of(i), new Uint8Array(300 - i), 100 + i, 1500 + i, 0);
    advance(each, 1520, 10);
  }
  assert.equal(stateHashOf(keyspace), stateHashOf(other));
});
