import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CollectionType, SeededRandom, utf8 } from '#base';
import { canBeFull, type EvictionPolicy, evictionPolicies } from '../options.ts';
import { Store } from '../store.ts';
import { applyToStore, randomOperation } from '../test/operation.ts';

/** Each entry of `put` takes 100 bytes. */
function filling(eviction: EvictionPolicy, entries: number) {
  const store = new Store({ eviction, maxBytes: 100 * entries });
  let revision = 0;
  const key = (at: number): Uint8Array => utf8(String(at).padStart(10));
  const put = (at: number, expiresAtMs = 0, bytes = 50) =>
    store.set(key(at), new Uint8Array(bytes), { revision: ++revision, expiresAtMs });
  const expire = (at: number, expiresAtMs: number) => store.expire(key(at), { revision: ++revision, expiresAtMs });
  return { store, key, put, expire, has: (at: number) => store.has(key(at)) };
}

test('volatile evicts unused entries with an expiry time, and then refuses writes', () => {
  const { store, key, put, expire, has } = filling('volatile', 5);
  for (const [at, expiresAtMs] of [0, 10, 20, 30, 0].entries()) put(at, expiresAtMs);
  store.touch(key(1));
  expire(3, 0);
  expire(4, 40);
  assert.equal(put(5, 0, 351), 'full');
  assert.equal(store.stats().evictions, 0, 'a write that cannot fit evicts nothing');
  const gone = [5, 6, 7].map((at) => put(at) === 'stored' && [1, 2, 4].filter((one) => !has(one)));
  assert.deepEqual(gone, [[2], [1, 2], [1, 2, 4]]);
  assert.deepEqual([put(8), put(8, 50), store.makeRoom(1), put(0)], ['full', 'full', 'full', 'stored']);
  assert.equal(store.setMaxBytes(100), 0);
  assert.ok([0, 3, 5, 6, 7].every(has));
});

test('after a change to volatile, many entries without an expiry time stay, and after a change back they can go', () => {
  const { store, put, has } = filling('sieve', 20_000);
  for (let at = 0; at < 20_000; at++) put(at, at < 19_990 ? 0 : 100);
  store.setEviction('volatile');
  for (let at = 20_000; at < 21_000; at++) assert.equal(put(at, 100), 'stored');
  assert.ok(Array.from({ length: 19_990 }, (_, at) => at).every(has));
  store.setEviction('fifo');
  for (let at = 30_000; at < 80_000; at++) assert.equal(put(at), 'stored');
  assert.ok(!Array.from({ length: 21_000 }, (_, at) => at).some(has));
});

test('with random changes of the policy, a restored replica stays equal, and only allowed entries are evicted', () => {
  const random = new SeededRandom(7);
  const maxBytes = 60_000;
  const straight = new Store({ maxBytes });
  let restored = new Store({ maxBytes });
  let policy: EvictionPolicy = 'sieve';
  const entries = () => straight.scan({ limit: 10_000 }).entries;
  const evictions = new Set<EvictionPolicy>();
  for (let at = 1; at <= 12_000; at++) {
    if (at % 150 === 0) {
      policy = evictionPolicies[random.below(evictionPolicies.length)]!;
      for (const store of [straight, restored]) store.setEviction(policy);
    }
    if (at % 400 === 0) {
      restored = new Store();
      const restorer = restored.restore();
      for (const chunk of straight.snapshot().chunks()) restorer.write(chunk);
      restorer.finish();
    }
    const lasting = new Set(
      policy === 'volatile' ? entries().flatMap((one) => (one.expiresAtMs ? [] : one.revision)) : [],
    );
    straight.onGone = (why, _key, revision) => {
      if (why === 'evicted') evictions.add(policy);
      assert.ok(!lasting.has(revision));
    };
    const operation = randomOperation(random, 600, maxBytes);
    assert.equal(applyToStore(restored, operation, at), applyToStore(straight, operation, at));
    assert.equal(restored.stateHash(), straight.stateHash(), `after operation ${at}`);
    if (canBeFull(policy)) assert.equal(restored.keptBytes(), straight.keptBytes());
  }
  assert.deepEqual([...evictions].sort(), ['fifo', 's3fifo', 'sieve', 'volatile']);
});

test('only evicted collections without an expiry time count as lost', () => {
  const { store, key, put } = filling('fifo', 5);
  for (const [at, expiresAtMs] of [0, 100].entries())
    store.edit(
      key(at),
      CollectionType.list,
      100 + at,
      (list) => {
        list.insert(0, key(0));
        return true;
      },
      expiresAtMs,
    );
  for (let at = 2; at < 20; at++) put(at);
  assert.deepEqual([store.stats().evictions, store.stats().lostCollections], [15, 1]);
});
