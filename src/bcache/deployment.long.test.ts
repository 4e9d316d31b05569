import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { freePort, until } from '#testing';
import { type Cache, createCache } from './cache.ts';
import type { CacheOptions } from './options.ts';

async function start(context: TestContext, options: CacheOptions): Promise<Cache> {
  const cache = await createCache({ listen: '127.0.0.1:0', ...options });
  context.after(() => cache.close({ timeout: 0 }));
  return cache.on('error', () => {});
}

for (const ids of ['new', 'fixed'])
  for (const seed of ['first', 'second'])
    test(`a closing node passes its data to a restarted node without peers: ${ids} ids, the ${seed} node is the seed`, async (context) => {
      const [a, b] = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
      const own = { listen: a, peerId: ids === 'fixed' ? 'a' : undefined };
      const [first, second] = await Promise.all([
        start(context, { ...own, peers: seed === 'first' ? [] : [b] }),
        start(context, { listen: b, peers: seed === 'first' ? [a] : [] }),
      ]);
      for (let i = 0; i < 1_000; i++) first.set(`k${i}`, i);
      await until('both have all keys', () => second.stats().keys === 1_000);
      await first.close();
      const restarted = await start(context, own);
      await restarted.ready();
      const closing = second.close({ timeout: '30s' });
      assert.throws(() => second.get('k1'), { code: 'closed' });
      assert.throws(() => second.peek('k1'), { code: 'closed' });
      await closing;
      assert.equal(restarted.stats().keys, 1_000);
    });

test('a node starts, but is not ready, while its peer accepts the connection and does not reply', async (context) => {
  const port = await freePort();
  (await start(context, { listen: `127.0.0.1:${port}` })).set('k', 1);
  const sockets: Socket[] = [];
  const proxy = createServer((socket) => sockets.push(socket.on('error', () => {}))).listen(0, '127.0.0.1');
  context.after(() => proxy.close());
  await once(proxy, 'listening');
  const joiner = await start(context, { peers: [`127.0.0.1:${(proxy.address() as AddressInfo).port}`] });
  const whenReady = joiner.ready().then(() => joiner.get('k'));
  for (const socket of sockets) socket.pipe(connect(port, '127.0.0.1').on('error', () => {})).pipe(socket);
  assert.equal(await whenReady, 1);
});
