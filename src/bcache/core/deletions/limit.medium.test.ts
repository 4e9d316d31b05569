import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, passUntil, turn } from '#testing';
import { MemoryHub } from '../../bus/memory-bus.ts';
import { closeAll, connected, local } from '../../test/local.ts';

/** The limit has room for 1,024 tombstones with such a name. */
const longName = (i: number): string => String(i).padEnd(8_092, '.');

test('the tombstones of keys, tags and prefixes in all namespaces share a memory limit', async () => {
  const { cache } = await local();
  for (let i = 0; i < 3_000; i++) {
    const namespace = cache.namespace(`n${i % 7}`);
    if (i % 2 === 0) namespace.delete(longName(i));
    else namespace.deletePrefix(longName(i));
    assert.ok(cache.stats().tombstones <= 1_024);
  }
  assert.ok(cache.stats().tombstones > 800);
  for (let i = 0; i < 10_000; i++) cache.invalidateTags(String(i).padEnd(924, '.'));
  assert.ok(cache.stats().tombstones <= 8_192);
  await cache.close();
});

test('tombstones that were replaced, cleared or have aged out no longer count', async () => {
  const { cache, clock } = await local();
  const deleteMany = (): unknown => cache.deleteMany(Array.from({ length: 1_000 }, (_, i) => longName(i)));
  const setMany = (): unknown => cache.setMany(Array.from({ length: 1_000 }, (_, i) => [longName(i), i]));
  for (const remove of [() => {}, setMany, () => cache.clear(), () => clock.pass(101_000)]) {
    deleteMany();
    remove();
  }
  deleteMany();
  assert.equal(cache.stats().tombstones, 1_000);
  await cache.close();
});

test('a peer that has missed more deletions than the limit holds does not keep a deleted value', async () => {
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const caches = await connected<number>(['a', 'b'], { clock, historyBytes: '64kb' }, hub);
  const [a, b] = caches;
  await a!.set('deleted', 1).set('kept', 1).flush({ peers: true });
  hub.cut('b');
  a!.delete('deleted');
  for (let i = 0; i < 1_500; i++) a!.delete(longName(i));
  await turn();
  hub.heal('b');
  await passUntil(clock, 'b has caught up', () => !b!.has('deleted'));
  assert.deepEqual([a!.has('deleted'), b!.has('kept')], [false, true]);
  await closeAll(caches);
});

test("a peer's writes that arrive a second after a burst of deletions are kept", async (context) => {
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const caches = await connected<number>(['a', 'b'], { clock }, hub);
  const [a, b] = caches;
  // A new node keeps all tombstones anyway.
  for (let seconds = 0; seconds < 110; seconds++) {
    clock.pass(1_000);
    await turn();
  }
  const { mock } = context.mock.method(hub, 'deliver', () => {});
  b!.setMany(Array.from({ length: 500 }, (_, i) => [`kept:${i}`, i]));
  await turn();
  clock.pass(10);
  a!.deleteMany(Array.from({ length: 120_000 }, (_, i) => `deleted:${i}`));
  clock.pass(1_000);
  const heldMessages = mock.calls.map((call) => call.arguments as unknown as Parameters<MemoryHub['deliver']>);
  mock.restore();
  for (const message of heldMessages) if (message[0] === 'b') hub.deliver(...message);
  await turn();
  assert.equal(a!.stats().keys, 500);
  hub.cut('b');
  await closeAll(caches);
});
