import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { cacheWorkloads, exactLru, hitPercent } from '#testing';
import { type NearEntry, NearStore, nameOf } from './near-store.ts';

const entry = (bytes = 300, expiresAtMs = Number.POSITIVE_INFINITY): NearEntry => ({
  value: new Uint8Array(bytes),
  revision: 1,
  expiresAtMs,
  isUsed: false,
});

test('the entries stay within maxBytes, and those that are read stay longest', () => {
  const store = new NearStore(100_000);
  for (let i = 0; i < 1_000; i++) {
    store.put(`k${i}`, entry());
    for (let hits = 0; hits < 4; hits++) assert.ok(store.getValue('k0'), `after ${i}`);
    assert.ok(store.bytes <= 100_000);
  }
  assert.ok(store.size > 90);
  assert.equal(store.find('k1'), undefined);
  store.put('large', entry(100_000));
  assert.equal(store.find('large'), undefined);
  assert.ok(store.find('k0'));
  for (let i = 0; i < 1_000; i++) store.drop(`k${i}`);
  assert.deepEqual([store.bytes, store.size], [0, 0]);
});

test('entries are removed at most 50 ms before they expire, and leave nothing behind', async () => {
  const store = new NearStore(10_000_000);
  const times = Array.from({ length: 500 }, (_, i) => (i * 7_919) % 3_000);
  for (const at of times) store.put(`k${at}`, entry(10, 1_000 + at));
  store.put('k0', entry());
  store.put('k1', entry(10, 9_000));
  for (let nowMs = 0; nowMs < 5_000; nowMs += 20) {
    store.expire(nowMs);
    for (const at of times.filter((one) => one > 1)) {
      const isThere = store.getValue(`k${at}`) !== undefined;
      if (nowMs >= 1_000 + at) assert.ok(!isThere, `${at} at ${nowMs}`);
      if (nowMs < 1_000 + at - 50) assert.ok(isThere, `${at} at ${nowMs}`);
    }
  }
  assert.equal(store.size, 2);
  // This entry is added late and expires at once.
  store.put('late', entry(10, 100));
  store.expire(5_000);
  assert.equal(store.find('late'), undefined);
  store.expire(9_000);
  assert.equal(store.size, 1);
});

test('a key has the same name as text and as bytes, and different keys have different names', () => {
  for (const key of ['a', '', 'é', '\ufeffa', '😀']) assert.equal(nameOf(utf8(key)), key);
  const others = [Uint8Array.of(0xff), Uint8Array.of(0xff, 0x61), Uint8Array.of(0xed, 0xa0, 0x80)];
  const names = others.map(nameOf);
  assert.equal(new Set(names).size, names.length);
  assert.ok(names.every((name) => !name.isWellFormed()));
});

test('the hit ratio is at most 4 points below exact LRU when keys are abandoned', () => {
  const nameFor = (key: number): string => `${key}`.padStart(10);
  for (const [workload, requests] of Object.entries(cacheWorkloads(500))) {
    const store = new NearStore(500 * 720);
    const get = (key: number): boolean => store.getValue(nameFor(key)) !== undefined;
    const set = (key: number): void =>
      store.put(nameFor(key), {
        value: new Uint8Array(),
        revision: 1,
        expiresAtMs: Number.POSITIVE_INFINITY,
        isUsed: false,
      });
    const ours = hitPercent({ get, set }, requests);
    assert.ok(ours >= hitPercent(exactLru(store.size), requests) - 4, `${workload}: ${ours}%`);
  }
});
