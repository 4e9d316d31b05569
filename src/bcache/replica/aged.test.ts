import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createCache } from '../cache.ts';
import { HashedTombstones } from '../core/deletions/hashed-tombstones.ts';
import type { Space } from '../core/memory/space.ts';
import { statusEntry } from '../core/replication/message.ts';
import { createVoucher } from '../core/replication/voucher.ts';
import { merge } from '../core/store/merge.ts';
import { churn, forgetful, Pool } from '../test/pool.ts';
import type { Replica } from './replica.ts';

test('a small cache keeps the result of a filler during which it has evicted many times its size', async () => {
  await using cache = await createCache({ maxKeys: 10 });
  const filler = (key: string): string => {
    if (key === 'overwritten') cache.set(key, 'newer');
    for (let i = 0; i < 10_000; i++) cache.set(`other:${i}`, i);
    return 'filled';
  };
  await cache.getOrSet('kept', filler, { tags: ['pages'] });
  assert.equal(cache.get('kept'), 'filled');
  await cache.getOrSet('overwritten', filler);
  assert.equal(cache.get('overwritten'), undefined);
  assert.equal(cache.stats().uncertain, 1);
});

test('a value from before the forgotten tombstones is refused and counted, if its sender has not seen them', () => {
  const pool = new Pool(['a', 'b'], forgetful);
  pool.pass(3_000);
  pool.loses = () => true;
  pool.set('a', 'k', 'old');
  pool.pass(200);
  churn(pool, 'b');
  pool.loses = () => false;
  pool.pass(3_000);
  assert.deepEqual(pool.values('k'), ['old', undefined]);
  assert.deepEqual([pool.get('a').store.uncertain, pool.get('b').store.uncertain], [0, 1]);
});

test('a cleared value does not return after the namespace was freed and its tombstone was dropped', () => {
  const pool = new Pool(['a', 'b'], forgetful);
  const a = pool.now('a');
  a.set(a.store.space('tenant'), 'k', 'old', { ttlMs: Infinity });
  const late = a.store.recordOf(a.store.space('tenant'), 'k')!;
  a.clear(a.store.space('tenant'));
  pool.pass(3_000);
  churn(pool, 'a');
  const { store, replicator } = pool.now('b');
  replicator.mergeOutOfSequence(late);
  assert.equal(store.entries.get(store.space('tenant'), 'k'), undefined);
});

test('a table that keeps its overflow refuses exactly the outdated versions, and afterwards at least those', () => {
  const table = new HashedTombstones(8);
  table.keepOverflow();
  for (let hash = 0; hash < 1_000; hash++) table.add(hash * 2 ** 31 + hash, 100 + hash, 0);
  const refused = (): number[] => {
    const hashes = Array.from({ length: 1_000 }, (_, hash) => hash);
    const older = hashes.filter((hash) => table.evidence(hash * 2 ** 31 + hash, 99 + hash, 0) !== 'none');
    return [older.length, hashes.filter((hash) => table.evidence(2 ** 50 + hash, 1, 0) !== 'none').length];
  };
  assert.deepEqual(refused(), [1_000, 0]);
  table.dropOverflow();
  assert.deepEqual(refused(), [1_000, 1_000]);
});

test('a new node asks for one chunk of a state in each turn of its event loop', () => {
  const pool = new Pool(['a'], { maxKeys: 20_000 });
  for (let i = 0; i < 20_000; i++) pool.set('a', `k${i}`, i);
  pool.collect();
  const { replicator, store } = pool.add('b', { maxKeys: 20_000 });
  pool.meet();
  pool.connect('b', 'a');
  while (store.entries.size === 0) {
    pool.collect();
    for (const { from, to, bytes } of pool.wire.splice(0)) pool.now(to).replicator.step(from, bytes);
  }
  assert.equal(store.entries.size, 8 * 1_024);
  assert.equal(replicator.take().messages.length, 0);
  replicator.pump();
  assert.equal(replicator.take().messages.length, 1);
});

for (const [what, remove] of [
  ['key', (replica, space) => replica.delete(space, 'user:1')],
  ['tag', (replica, space) => replica.invalidate(space, 'users')],
  ['prefix', (replica, space) => replica.deletePrefix(space, 'user:')],
  ['namespace', (replica, space) => replica.clear(space)],
] satisfies [string, (replica: Replica, space: Space) => unknown][])
  test(`a sender that has not seen the deletion of a ${what} cannot vouch for its values, also in a freed namespace`, () => {
    const pool = new Pool(['a', 'b'], forgetful);
    pool.pass(3_000);
    pool.loses = () => true;
    const [a, b] = [pool.now('a'), pool.now('b')];
    const records = ['tenant', 'other'].map((name) => {
      a.set(a.store.space(name), 'user:1', 'old', { ttlMs: Infinity, tags: ['users'] });
      return a.store.recordOf(a.store.space(name), 'user:1')!;
    });
    pool.pass(200);
    remove(b, b.store.space('tenant'));
    pool.pass(3_000);
    churn(pool, 'b');
    const voucher = createVoucher(b.replicator, [statusEntry({ ...a.replicator.status, vouchesSince: 1 })]);
    assert.deepEqual(
      records.map((record) => merge(b.store, record, voucher)),
      [false, true],
    );
  });

for (const isOverwritten of [false, true])
  test(`a vouched fill that arrives late is ${isOverwritten ? 'refused after a later write of its node' : 'kept'}`, () => {
    const pool = new Pool(['a', 'b'], forgetful);
    pool.pass(3_000);
    const a = pool.now('a');
    const running = a.beginFill(a.store.space(''), 'k');
    pool.set('a', 'other', 1);
    running.vouch();
    pool.deliver();
    a.fill(a.store.space(''), 'k', 'filled', { ttlMs: Infinity }, running.stamp, 1);
    running.end();
    pool.collect();
    const [late] = pool.wire.splice(0);
    if (isOverwritten) pool.set('a', 'k', 'newer', 10);
    pool.collect();
    pool.loses = () => true;
    pool.pass(400);
    churn(pool, 'b');
    const { replicator, store } = pool.now('b');
    replicator.step('a', late!.bytes);
    assert.deepEqual([pool.values('k')[1], store.uncertain], isOverwritten ? [undefined, 1] : ['filled', 0]);
  });

test('a sender cannot vouch against a write that this node has received outside of the history', () => {
  const pool = new Pool(['a', 'b', 'c'], forgetful);
  pool.pass(3_000);
  pool.loses = () => true;
  const [old, newer] = ['a', 'c'].map((node) => {
    pool.pass(200);
    pool.set(node, 'k', node, node === 'a' ? Infinity : 10);
    const { store } = pool.get(node);
    return store.recordOf(store.space(''), 'k')!;
  });
  const { replicator, store } = pool.now('b');
  replicator.mergeOutOfSequence(newer!);
  pool.pass(400);
  churn(pool, 'b');
  const voucher = createVoucher(replicator, [statusEntry({ ...replicator.status, vouchesSince: 1 })]);
  assert.deepEqual([merge(store, old!, voucher), store.uncertain], [false, 1]);
});

test('a renewal in an aged pool extends the value on all nodes', () => {
  const pool = new Pool(['a', 'b', 'c'], forgetful);
  const a = pool.now('a');
  a.set(a.store.space(''), 'k', 1, { ttlMs: 5_000, tags: ['sessions'] });
  a.invalidate(a.store.space(''), 'products');
  pool.pass(3_000);
  churn(pool, 'a');
  const b = pool.now('b');
  b.touch(b.store.space(''), 'k', 60_000);
  pool.pass(5_000);
  assert.deepEqual(pool.values('k'), [1, 1, 1]);
});

for (const [tag, expected] of [
  ['sessions', 2],
  ['products', undefined],
] as const)
  test(`a held value rules out forgotten deletions only of its own groups: a late write with the tag ${tag}`, () => {
    const pool = new Pool(['a', 'b'], forgetful);
    const a = pool.now('a');
    const write = (value: number, tags: string[]) => {
      a.set(a.store.space(''), 'k', value, { ttlMs: Infinity, tags });
      return a.store.recordOf(a.store.space(''), 'k')!;
    };
    write(1, ['sessions']);
    pool.pass(3_000);
    pool.loses = () => true;
    const late = write(2, [tag]);
    pool.pass(200);
    const b = pool.now('b');
    b.invalidate(b.store.space(''), 'products');
    pool.pass(3_000);
    churn(pool, 'b');
    merge(b.store, late);
    assert.equal(pool.values('k')[1], expected);
  });

test('a value that has expired in a file does not remove its renewal from other nodes', () => {
  // The names decide between equal stamps, so both orders are tried.
  for (const [writer, loader] of [
    ['a', 'b'],
    ['b', 'a'],
  ] as const) {
    const pool = new Pool(['a', 'b']);
    pool.set(writer, 'k', 1, 1_000);
    const { store } = pool.get(writer);
    const saved = store.recordOf(store.space(''), 'k')!;
    pool.now(writer).touch(store.space(''), 'k', 60_000);
    pool.pass(2_000);
    const loading = pool.now(loader);
    loading.store.close(loading.store.space(''));
    loading.restore(saved);
    pool.deliver();
    assert.equal(store.entries.get(store.space(''), 'k'), 1);
  }
});

test('a write of another node with the same stamp is not a renewal, so the deletion of its tag applies', () => {
  const pool = new Pool(['a']);
  pool.set('a', 'k', 1);
  const a = pool.now('a');
  const space = a.store.space('');
  const held = a.store.recordOf(space, 'k')!;
  a.invalidate(space, 'products');
  const rivals = Array.from({ length: 1_000 }, (_, node) => ({ ...held, origin: `${node}/1` }));
  const winner = rivals.find((rival) => a.store.classify(space, 'k', rival, []) === 'newer')!;
  assert.equal(a.store.classify(space, 'k', winner, ['products']), 'outdated');
});
