/** Several processes use bcache, with a dcache cluster as their shared second tier. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createCache } from '#bcache';
import { Client, ClientStore } from '#client';
import { freePort, onlyInFullRun, until } from '#testing';
import { Cluster } from '../support/harness.ts';

const fails = (): never => assert.fail('a filler ran');

test('bcache reads keys from the cluster that it does not hold in memory, even if a node is down', {
  skip: onlyInFullRun,
}, async () => {
  const cluster = await Cluster.start(3, ['--max-value-bytes', '100000', '--default-ttl', '1s']);
  const address = cluster.nodes.map((node) => `127.0.0.1:${node.rpcPort}`);
  const ports = [await freePort(), await freePort()];
  const clients = ports.map(() => new Client({ address }));
  const caches = await Promise.all(
    ports.map((port, at) =>
      createCache<string>({
        listen: `127.0.0.1:${port}`,
        peers: [`127.0.0.1:${ports[1 - at]}`],
        maxKeys: 10,
        store: new ClientStore(clients[at]!),
        storeTimeout: '10s',
      }),
    ),
  );
  const [a, b] = caches as [(typeof caches)[0], (typeof caches)[0]];
  try {
    const names = Array.from({ length: 100 }, (_, i) => `käy ${i}`);
    for (const name of names) a.set(name, `value of ${name}`, { ttl: '1h' });
    a.set('large', 'x'.repeat(200_000));
    await a.flush();
    assert.equal(a.stats().storePending, 0);
    for (const cache of [b, a]) {
      const found = await Promise.all(names.map((name) => cache.getOrSet(name, fails)));
      assert.deepEqual(
        found,
        names.map((name) => `value of ${name}`),
      );
      await cluster.nodes[0]!.kill();
    }
    b.delete(names[0]!);
    await b.flush();
    await until('the other has heard of it', () => !a.has(names[0]!));
    assert.equal(await a.getOrSet(names[0]!, () => 'anew'), 'anew');
  } finally {
    await Promise.all(caches.map((cache) => cache.close()));
    await Promise.all(clients.map((client) => client.close()));
    await cluster.destroy();
  }
});

test('the cluster store supports all operations of bcache', async () => {
  const cluster = await Cluster.start(1, ['--max-value-bytes', '20000000']);
  await using client = new Client({ address: `127.0.0.1:${cluster.nodes[0]!.rpcPort}` });
  const store = new ClientStore(client);
  try {
    assert.equal(await store.get('missing'), undefined);
    await store.set('a', '1', 0.5);
    await until('it has expired', async () => (await store.get('a')) === undefined);
    await store.set('a', 'é');
    assert.deepEqual(await store.getMany(['a', 'b']), ['é', undefined]);
    assert.deepEqual([await store.swap('a', undefined, '2'), await store.swap('b', 'é', '2')], ['é', undefined]);
    // Of concurrent swaps, one wins, and the others get its value.
    for (const [key, expected] of [
      ['a', 'é'],
      ['b', undefined],
    ] as const) {
      const results = await Promise.all(['0', '1', '2'].map((value) => store.swap(key, expected, value, 60_000)));
      const winner = String(results.indexOf(true));
      assert.deepEqual(results.toSorted(), [winner, winner, true]);
      assert.ok((await client.getEntry(key))!.ttlMs! <= 60_000);
    }
    // Several values together exceed the size limit of a response.
    const large = 'x'.repeat(15_000_000);
    for (const key of ['x', 'y', 'z']) await store.set(key, large);
    const lengths = (await store.getMany(['x', 'y', 'z'])).map((value) => value?.length);
    assert.deepEqual(lengths, [15_000_000, 15_000_000, 15_000_000]);
    await store.set('x', `${large}${large}`);
    assert.equal(await store.get('x'), undefined);
    assert.deepEqual([await store.delete('y'), await store.delete('y')], [true, false]);
    assert.equal(await store.delete('k'.repeat(1_000_000)), false);
  } finally {
    await cluster.destroy();
  }
});
