import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import { createCache } from '../cache.ts';

test('ready waits until this node has the data of the given number of members', { timeout: 60_000 }, async () => {
  const hub = new MemoryHub();
  const first = await createCache({ bus: hub.bus('a'), peerId: 'a' });
  let isReady = false;
  const ready = first.ready({ members: 3 }).then(() => {
    isReady = true;
  });
  const second = await createCache<number>({ bus: hub.bus('b'), peerId: 'b' });
  await first.ready({ members: 2 });
  assert.equal(isReady, false);
  const third = await createCache<number>({ bus: hub.bus('c'), peerId: 'c' });
  await Promise.all([ready, second.ready({ members: 3 }), third.ready({ members: 3, timeout: '10s' })]);
  await Promise.all([first, second, third].map((cache) => cache.close()));
});

test('a node that was alone for a while is ready when it has the data of the nodes that it has met', {
  timeout: 60_000,
}, async () => {
  const hub = new MemoryHub();
  const first = await createCache<number>({ bus: hub.bus('a'), peerId: 'a' });
  await first.ready();
  hub.cut('a');
  const other = await createCache<number>({ bus: hub.bus('b'), peerId: 'b' });
  await other.ready({ timeout: 5_000 }).catch(() => {});
  for (let i = 0; i < 2_000; i++) other.set(`k${i}`, i);
  const ready = first.ready({ members: 2 });
  hub.heal('a');
  await ready;
  assert.equal(first.stats().keys, 2_000);
  await Promise.all([first.close(), other.close()]);
});

test('the wait ends with its timeout, its signal or the cache, and the error contains the number of members found', async () => {
  const cache = await createCache({ bus: new MemoryHub().bus('a'), peerId: 'a' });
  await cache.ready({});
  await assert.rejects(cache.ready({ members: 3, timeout: 5 }), { code: 'join-failed', message: /1 of 3 members/ });
  const abort = new AbortController();
  const aborted = cache.ready({ members: 2, signal: abort.signal });
  abort.abort(new Error('enough'));
  await assert.rejects(aborted, /enough/);
  await assert.rejects(cache.ready({ members: 2, signal: abort.signal }), /enough/);
  const open = cache.ready({ members: 2 });
  const closing = cache.close();
  await assert.rejects(open, { code: 'closed' });
  await closing;
  await assert.rejects(cache.ready({ members: 2 }), { code: 'closed' });
});

test('the error for a wrong option of ready names it', async () => {
  const cache = await createCache();
  await cache.ready({ members: 1 });
  await assert.rejects(cache.ready({ members: 2 }), { code: 'bad-argument', message: /without listen/ });
  await assert.rejects(cache.ready({ members: 0 }), { code: 'bad-argument', message: /members must be/ });
  await assert.rejects(cache.ready({ timeout: 'soon' }), { code: 'bad-argument', message: /timeout must be/ });
  await assert.rejects(cache.ready({ count: 2 } as object), { code: 'bad-argument', message: /no option "count"/ });
  await cache.close();
});

test('a new node has the data of its peer when createCache resolves', async () => {
  const hub = new MemoryHub();
  const clock = new HandClock();
  const first = await createCache({ bus: hub.bus('a'), clock });
  for (let i = 0; i < 5_000; i++) first.set(`k${i}`, i);
  const second = await createCache({ bus: hub.bus('b'), clock });
  assert.equal(second.stats().keys, 5_000);
  await Promise.all([first.close(), second.close()]);
});
