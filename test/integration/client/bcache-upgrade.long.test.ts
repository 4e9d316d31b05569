/** A pool of bcache's last release upgrades under traffic, over real sockets and with a real second tier. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import KeyvRedis from '@keyv/redis';
import { createCache, type KeyvStore } from '#bcache';
import { Client, ClientStore } from '#client';
import { freePort, onlyInFullRun, until } from '#testing';
import { RedisServer } from '../../../src/bcache/test/redis.ts';
import { releasedBcache } from '../../../src/sim/bcache/released.ts';
import { Cluster } from '../support/harness.ts';

const stores: Record<string, (context: TestContext) => Promise<KeyvStore>> = {
  async Redis(context) {
    const redis = await RedisServer.create();
    const store = new KeyvRedis(`redis://127.0.0.1:${redis.port}`);
    context.after(() => store.disconnect().then(() => redis.remove()));
    return store;
  },
  async ClientStore(context) {
    const cluster = await Cluster.start(1);
    const client = new Client({ address: `127.0.0.1:${cluster.nodes[0]!.rpcPort}` });
    context.after(() => client.close().then(() => cluster.destroy()));
    return new ClientStore(client);
  },
};
const keys = Array.from({ length: 40 }, (_, i) => `row:${i}`);

for (const [name, openStore] of Object.entries(stores))
  for (const mode of ['replicate', 'invalidate'] as const)
    test(`a rolling deployment with ${name} keeps each row current in ${mode} mode`, {
      skip: onlyInFullRun,
    }, async (context) => {
      const store = await openStore(context);
      const addresses = await Array.fromAsync({ length: 6 }, async () => `127.0.0.1:${await freePort()}`);
      const start = async (create: typeof createCache, listen?: string) => {
        const cache = await create({
          store,
          storeTimeout: '30s',
          maxKeys: 20,
          ...(listen && { listen, peers: addresses }),
        });
        return { cache, rows: cache.namespace<object>('rows', { mode }) };
      };
      const { createCache: createReleased } = await releasedBcache();
      const nodes = await Promise.all(addresses.slice(0, 3).map((address) => start(createReleased, address)));
      const expected = new Map<string, object>();
      let version = 0;
      const check = async ({ rows }: (typeof nodes)[0]) => assert.deepEqual(await rows.async.getMany(keys), expected);
      const changeAll = async (): Promise<void> => {
        await until('all nodes know each other', () =>
          nodes.every(({ cache }) => cache.members().length === nodes.length),
        );
        for (const key of keys) {
          const { cache, rows } = nodes[++version % nodes.length]!;
          expected.delete(key);
          if (version % 7 === 0) rows.delete(key);
          else if (version % 7 === 1) rows.invalidateTags(key);
          else {
            expected.set(key, { version, text: 'x'.repeat(version % 2 === 0 ? 10 : 10_000) });
            rows.set(key, expected.get(key)!, { tags: [key] });
          }
          assert.equal(await cache.flush({ peers: true, timeout: '30s' }), true);
        }
        for (const node of nodes) await check(node);
      };
      try {
        await changeAll();
        for (const address of addresses.slice(3)) {
          nodes.push(await start(createCache, address));
          await changeAll();
          await nodes.shift()!.cache.close();
          await changeAll();
        }
        for (const { cache } of nodes.splice(0)) await cache.close();
        nodes.push(await start(createCache));
        await check(nodes[0]!);
      } finally {
        await Promise.all(nodes.map(({ cache }) => cache.close()));
      }
    });
