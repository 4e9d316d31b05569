import assert from 'node:assert/strict';
import { test } from 'node:test';
import { QueueMap, QueueSet } from './queue-map.ts';
import { SeededRandom } from './random.ts';

test('the oldest key is the first one of a plain Map, after any changes', () => {
  const random = new SeededRandom(1);
  const map = new QueueMap<number, number>();
  const set = new QueueSet<number>();
  const plain = new Map<number, number>();
  for (let i = 0; i < 50_000; i++) {
    const dice = random.below(1000);
    const key = dice < 200 ? (plain.keys().next().value ?? 0) : random.below(60);
    if (dice === 999) for (const one of [map, set, plain]) one.clear();
    else if (dice < 550) for (const one of [map, set, plain]) one.delete(key);
    else {
      for (const one of [map, plain]) one.set(key, i);
      set.add(key);
    }
    if (random.below(i % 2000 < 1000 ? 2 : 50) !== 0) continue;
    assert.equal(map.oldestKey(), plain.keys().next().value);
    assert.equal(set.oldest(), plain.keys().next().value);
  }
});

test('fromOldest gives each entry once, whether or not the loop deletes it', () => {
  const map = new QueueMap<number, string>();
  for (let key = 0; key < 5; key++) map.set(key, `v${key}`);
  const given: string[] = [];
  for (const [key, value] of map.fromOldest()) {
    given.push(value);
    if (key !== 2) map.delete(key);
  }
  assert.deepEqual(given, ['v0', 'v1', 'v2', 'v3', 'v4']);
  assert.deepEqual([...map], [[2, 'v2']]);
});

test('a full queue uses one iterator, and replaces it if it has not advanced for long', (context) => {
  const set = new QueueSet<number>();
  const { mock } = context.mock.method(set, 'keys');
  for (let item = 0; item < 10_000; item++) set.add(item).trim(1000);
  assert.deepEqual([set.oldest(), mock.callCount()], [9000, 1]);
  for (let i = 0; i < 1000; i++) set.add(-1).delete(-1);
  assert.deepEqual([set.oldest(), mock.callCount()], [9000, 2]);
});
