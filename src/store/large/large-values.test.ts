import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom, utf8 } from '#base';
import { Digest } from '../hashing/digest.ts';
import type { StoreOptions } from '../options.ts';
import { Store } from '../store.ts';

const noise = Uint8Array.from({ length: 3_000_000 }, (_, at) => Math.imul(at, 0x9e3779b1) >>> 24);
const key = utf8('key');

function restored(chunks: Iterable<Uint8Array>): Store {
  const store = new Store();
  const restorer = store.restore();
  for (const chunk of chunks) restorer.write(chunk);
  restorer.finish();
  return store;
}

function patched(old: Uint8Array, at: number, bytes: Uint8Array): Uint8Array {
  const value = new Uint8Array(Math.max(old.length, at + bytes.length));
  value.set(old);
  value.set(bytes, at);
  return value;
}

test('a term is the same whether its bytes are hashed at once or before the numbers', () => {
  for (const length of [0, 7, 16_383, 16_384, 16_385, 100_003]) {
    const [a, b] = Digest.prehash(noise, 5, length);
    const whole = new Digest().hashBytes(new DataView(noise.buffer), 5, length, 2 ** 40, 7);
    assert.deepEqual(new Digest().hashPrehashed(a, b, 2 ** 40, 7).term, whole.term);
  }
});

for (const [name, options] of Object.entries<StoreOptions>({
  'a store with room': {},
  'a store that evicts, also the patched entry': { maxBytes: 120_000, eviction: 'fifo' },
  'a store with ghosts': { maxBytes: 120_000, eviction: 's3fifo' },
  'a full store': { maxBytes: 120_000, eviction: 'none' },
}))
  test(`a patch has the effect of a set, and open snapshots do not see it: ${name}`, () => {
    const random = new SeededRandom(name.length);
    const below = (max: number): number => Math.floor(random.next() * max);
    const some = (length: number): Uint8Array => noise.subarray(below(1_000)).subarray(0, length);
    // Each record above 16 KiB has its own buffer in the first store, and none in the second.
    const [store, plain] = [new Store({ ...options, segmentBytes: 65_536 }), new Store(options)];
    const keys = [1, 2, 40, 300, 1_000].map((length) => new Uint8Array(length).fill(length));
    let open: { readonly hash: string; readonly chunks: Iterable<Uint8Array> } | undefined;
    for (let revision = 1; revision <= 1_500; revision++) {
      const [one, other] = [keys[below(5)]!, keys[below(5)]!];
      const old = plain.get(one);
      const choice = below(10);
      if (!old || choice === 0 || old.valueBytes > 80_000) {
        const value = some([100, 2_040, 16_370, 30_000, 70_000][below(5)]! + below(20));
        const meta = { revision, flags: below(2), expiresAtMs: below(2) * 1e6 };
        assert.equal(store.set(one, value, meta), plain.set(one, value, meta));
      } else if (choice < 7) {
        const at = below(2) === 0 ? below(old.valueBytes) : old.valueBytes + below(2) * below(3_000);
        const bytes = some(below(50));
        const expected = plain.set(one, patched(old.value, at, bytes), { ...old, revision });
        assert.equal(store.patch(one, at, bytes, revision), expected);
      } else if (choice === 7) for (const each of [store, plain]) each.expire(one, { revision, expiresAtMs: revision });
      else if (one !== other) {
        for (const each of [store, plain]) each.move(one, other, revision);
        assert.deepEqual(store.get(other)?.value, old.value);
      }
      assert.deepEqual(store.get(one), plain.get(one));
      // One store hashes at once, and the other late.
      const hash = plain.stateHash();
      if (below(40) > 0) continue;
      if (open) assert.equal(restored(open.chunks).stateHash(), open.hash);
      assert.equal(store.stateHash(), hash);
      open = open ? undefined : { hash, chunks: store.snapshot().chunks() };
      store.tidy();
    }
  });

test('a small change of a large value neither copies nor hashes it', (t) => {
  const store = new Store();
  store.set(key, noise.subarray(0, 2 ** 21 - 2), { revision: 1 });
  store.stateHash();
  const prehash = t.mock.method(Digest, 'prehash');
  store.expire(key, { revision: 2, expiresAtMs: 5 });
  store.stateHash();
  const { bytes } = store.view(key)!;
  // The length of the value needs another byte on the way.
  for (let at = 0; at < 10; at++) store.patch(key, 2 ** 21 - 2 + at, utf8('x'), 3 + at);
  store.move(key, utf8('a much longer key'), 20);
  assert.equal(store.view(utf8('a much longer key'))!.bytes, bytes);
  assert.equal(prehash.mock.callCount(), 0);
  assert.equal(store.stateHash(), restored(store.snapshot().chunks()).stateHash());
});

test('the values that wait to be hashed are limited', (t) => {
  const store = new Store();
  for (let at = 1; at <= 30; at++) store.set(utf8(`key ${at}`), noise, { revision: at });
  const prehash = t.mock.method(Digest, 'prehash');
  store.stateHash();
  assert.equal(prehash.mock.callCount(), Math.floor(2 ** 25 / noise.length));
});

test('a freed buffer is used again, shows nothing of its old value, and returns to the system when writes end', () => {
  const store = new Store();
  store.set(key, noise.subarray(0, 1_000_000), { revision: 1 });
  const { bytes } = store.view(key)!;
  store.delete(key);
  store.set(key, noise.subarray(0, 900_000), { revision: 2 });
  assert.equal(store.view(key)!.bytes, bytes);
  store.patch(key, 950_000, utf8('x'), 3);
  assert.deepEqual(store.get(key)!.value.subarray(900_000, 950_000), new Uint8Array(50_000));
  store.delete(key);
  store.tidy();
  store.tidy();
  assert.equal(bytes.buffer.byteLength, 0);
});

test('a borrowed value is read in parts, and not after its entry has changed', () => {
  const store = new Store();
  for (const change of [() => store.patch(key, 0, key, 2), () => store.delete(key)]) {
    store.set(key, noise.subarray(0, 10_000), { revision: 1 });
    assert.deepEqual(store.borrow(key)!.value, noise.subarray(0, 10_000));
    const large = store.borrow(key)!.large!;
    assert.deepEqual(large.part(9_990, 20_000), noise.subarray(9_990, 10_000));
    change();
    assert.throws(() => large.part(0, 1), /read after its entry had changed/);
  }
});
