// Uses each part of the installed package. systems.test.mjs runs it on other systems and runtimes.
// With `crash`, it writes to a node with a folder, and is killed. Without, it expects that data.
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { setTimeout as pause } from 'node:timers/promises';
import { createCache } from 'dcache/bcache';
import { Client } from 'dcache/client';
import { embedRedis } from 'dcache/embedded';
import { startRedis } from 'dcache/testing';
import { Redis } from 'ioredis';
import { freePort } from './program.mjs';

const dataDir = './data of Zoë';
/** Together more than a segment of the log. */
const values = Array.from({ length: 5 }, (_, at) => Buffer.alloc(4_000_000, at));

async function use(redis, work) {
  const client = new Redis(redis.url, { maxRetriesPerRequest: null }).on('error', () => {});
  await work(client);
  await client.quit();
  await redis.stop();
}

async function until(poll) {
  while (!(await poll())) await pause(50);
}

if (process.argv[2] === 'crash')
  await use(await embedRedis({ dataDir }), async (client) => {
    for (const value of values) await client.rpush('jobs', value);
    writeFileSync('written', 'all');
    process.kill(process.pid, 'SIGKILL');
  });

// The second user of the folder takes the node over.
const [first, second] = [await embedRedis({ dataDir }), await embedRedis({ dataDir })];
await use(first, async (client) => {
  assert.equal(readFileSync('written', 'utf8'), 'all');
  assert.ok(Buffer.concat(await client.lrangeBuffer('jobs', 0, -1)).equals(Buffer.concat(values)));
  await until(async () => (await second.status()).entries === 1);
});
await use(second, async (client) => assert.equal(await client.llen('jobs'), values.length));

const inMemory = await embedRedis({ http: true, secret: process.env.SECRET });
const handler = inMemory.fetchHandler('/redis');
const headers = { authorization: `Bearer ${inMemory.password}` };
await use(inMemory, async (client) => {
  assert.equal(await client.eval("return redis.call('incr', KEYS[1])", 1, 'n'), 1);
  for (const [path, text] of Object.entries({ ui: '<title>dcache', 'page.js': 'import ', metrics: 'verb="eval"' }))
    assert.ok(
      (await (await handler(new Request(`http://localhost/redis/${path}`, { headers }))).text()).includes(text),
      path,
    );
});

// Two nodes with a secret replicate over TLS. Clusters are not supported on Deno.
if (!process.versions.deno) {
  const peers = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
  const pair = await Promise.all(
    peers.map((listen) => embedRedis({ listen, peers, expect: 2, secret: process.env.SECRET })),
  );
  await use(pair[0], (client) => client.set('replicated', values[1]));
  await use(pair[1], async (client) => assert.equal(await client.strlen('replicated'), values[1].length));
}

await use(await startRedis(), async (client) => assert.equal(await client.eval('return 7', 0), 7));

// The process must end although this client is not closed.
const grpc = await startRedis({ grpc: true });
const client = new Client({ address: `localhost:${grpc.port}` });
await Promise.all(values.map((value, at) => client.set(`value:${at}`, value, { ttl: '1h' })));
const read = await Promise.all(values.map((_, at) => client.get(`value:${at}`)));
assert.ok(Buffer.concat(read).equals(Buffer.concat(values)));
for await (const { key } of client.watch({ onStart: () => client.set('changed', '') })) {
  assert.equal(String(key), 'changed');
  break;
}
await grpc.stop();
await assert.rejects(client.get('changed', { timeoutMs: 500 }), { code: 'unavailable' });

const listen = `127.0.0.1:${await freePort()}`;
const a = await createCache({ listen });
const b = await createCache({ listen: '127.0.0.1:0', peers: [listen] });
a.set('greeting', 'hello');
await until(() => b.get('greeting') === 'hello');
await b.save('saved.bcache');
await Promise.all([a.close(), b.close()]);
const restarted = await createCache();
await restarted.load('saved.bcache');
assert.equal(restarted.get('greeting'), 'hello');
await restarted.close();

console.log('all parts work');
