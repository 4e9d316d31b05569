import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, turn } from '#testing';
import { closeAll, pair } from '../test/local.ts';
import type { Namespace } from './namespace.ts';

const maxNamespaces = 4_096;
const fails = (): never => assert.fail('the function ran');

test("closed tenants make room in a peer's namespaces, before larger or open namespaces", async (context) => {
  const caches = await pair<number>({ clock: new HandClock() });
  context.after(() => closeAll(caches));
  const [worker, web] = caches;
  worker.namespace('large').set('a', 1).set('b', 2);
  const open = web.namespace('open').set('k', 1);
  for (let id = 0; id < maxNamespaces + 10; id++) await worker.namespace(`tenant:${id}`).set('plan', id).close();
  worker.namespace('sessions').set('s', 1).increment('visits');
  assert.equal(await worker.flush({ peers: true }), true);
  assert.deepEqual([...web.namespace('sessions').getMany(['s', 'visits']).values()], [1, 1]);
  assert.deepEqual([open.get('k'), web.namespace('large').stats().keys], [1, 2]);
  assert.deepEqual([web.namespace('tenant:0').has('plan'), web.namespace('tenant:4000').has('plan')], [false, true]);
  for (let i = 0; i < 8; i++)
    for (const cache of caches) await cache.namespace(`cart:${i}`).update(`k${i}`, (old = 0) => old + 1);
  await web.flush({ peers: true });
  for (let i = 0; i < 8; i++) assert.equal(worker.namespace(`cart:${i}`).get(`k${i}`), 2);
});

test('at the limit of open namespaces, calls change nothing, and the write of a peer is reported', async (context) => {
  const caches = await pair<number>({ clock: new HandClock() });
  context.after(() => closeAll(caches));
  const [full, peer] = caches;
  for (let id = 0; id < maxNamespaces; id++) full.namespace(`tenant:${id}`).set('plan', id);
  const extra = full.namespace('extra');
  extra.delete('k');
  const limit = { code: 'bad-argument', message: /"extra": reached the limit of 4096 non-empty namespaces/ };
  assert.throws(() => extra.set('k', 1), limit);
  assert.throws(() => extra.increment('k'), limit);
  await assert.rejects(extra.getOrSet('k', fails), limit);
  await assert.rejects(extra.update('k', fails), limit);
  assert.equal(full.stats().tombstones, 1);
  await full.flush({ peers: true });
  const errors: Error[] = [];
  full.on('error', (error) => errors.push(error));
  peer.namespace('extra').set('k', 1).increment('count');
  await peer.flush({ peers: true });
  await turn();
  assert.deepEqual(
    errors.map(({ message }) => limit.message.test(message)),
    [true, true],
  );
});

test('limits apply to the whole name of a nested namespace, and to the tags of a counter', async (context) => {
  const caches = await pair<number>({ clock: new HandClock() });
  context.after(() => closeAll(caches));
  const name = '€'.repeat(1_023);
  let nested: Namespace<number> = caches[0];
  for (let depth = 0; depth < 16; depth++) nested = nested.namespace(name);
  assert.throws(() => nested.namespace(name), { code: 'bad-argument', message: /including its parents/ });
  nested.set('k', 1, { tags: Array.from({ length: 1_024 }, (_, i) => `tag${i}`) });
  assert.throws(() => nested.increment('k'), { code: 'bad-argument', message: /fewer tags/ });
  assert.equal(await caches[0].flush({ peers: true }), true);
  assert.deepEqual([nested.get('k'), caches[1].stats().keys], [1, 1]);
});
