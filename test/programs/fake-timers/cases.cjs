// What an application's tests do with fake timers. Each test runner passes its `timers`: `install`, `advance` and `remove`.
const assert = require('node:assert/strict');
const { once } = require('node:events');
const { createServer } = require('node:net');
const { setTimeout: sleep } = require('node:timers/promises');

const hourMs = 3_600_000;

async function until(what, condition) {
  for (let round = 0; !(await condition()); round++) {
    assert.ok(round < 3_000, `timed out until ${what}`);
    await sleep(10);
  }
}

/** Runs `use` with fake timers and again after their removal, with objects that were created at different times. */
function phases(name, create, use) {
  return ['before', 'during'].map((when) => [
    `${name} works with fake timers and afterwards, if it is created ${when} their use`,
    async (load, timers) => {
      let subject = when === 'before' ? await create(load) : undefined;
      try {
        timers.install();
        try {
          subject ??= await create(load);
          await use(subject, 'first');
          timers.advance(hourMs);
          await subject.afterHour?.();
          await use(subject, 'second');
        } finally {
          timers.remove();
        }
        await use(subject, 'third');
        await subject.withRealTimers();
      } finally {
        await subject?.close();
      }
    },
  ]);
}

async function createClients(load) {
  const [{ startRedis }, { Client }] = [await load('dcache/testing'), await load('dcache/client')];
  const redis = await startRedis({ grpc: true });
  const silent = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1');
  await once(silent, 'listening');
  const address = `${redis.host}:${redis.port}`;
  const client = new Client({ address, timeoutMs: 60_000 });
  const near = new Client({ address, timeoutMs: 60_000, near: { maxBytes: '1mb' } });
  const unanswered = new Client({ address: `127.0.0.1:${silent.address().port}`, timeoutMs: 20 });
  return {
    client,
    near,
    async withRealTimers() {
      await assert.rejects(unanswered.get('key'), { code: 'unavailable' });
      await client.set('third', 'changed');
      await until('the near cache has the change', async () => String(await near.get('third')) === 'changed');
    },
    async close() {
      await Promise.all([client, near, unanswered].map((one) => one.close()));
      silent.close();
      await redis.stop();
    },
  };
}

async function useClients({ client, near }, key) {
  const replies = await Promise.all([client.set(key, 'a'), client.get(key), client.set(key, 'b'), client.get(key)]);
  assert.deepEqual([replies[1], replies[3]].map(String), ['a', 'b']);
  assert.equal(String(await near.get(key)), 'b');
  assert.deepEqual(await Promise.all([client.increment(`${key}:n`), client.increment(`${key}:n`)]), [1, 2]);
}

async function createCaches(load) {
  const { createCache, MemoryHub } = await load('dcache/bcache');
  const hub = new MemoryHub();
  const one = await createCache({ bus: hub.bus('one') });
  const two = await createCache({ bus: hub.bus('two') });
  return {
    one,
    two,
    afterHour: () => assert.deepEqual([one.get('first'), one.get('first:endless')], [undefined, 1]),
    async withRealTimers() {
      assert.ok(!(one.ttl('second') > 600_000), 'the time went back');
      one.set('short', 1, '50ms');
      await until('the value expires', () => one.get('short') === undefined);
      // Only periodic timers repair a missed update.
      hub.cut('two');
      one.set('missed', 1);
      await sleep(50);
      hub.heal('two');
      await until('the peer catches up', () => two.get('missed') === 1);
    },
    close: () => Promise.all([one.close(), two.close()]),
  };
}

async function useCaches({ one, two }, key) {
  one.set(key, 'a', '10m');
  one.set(`${key}:endless`, 1);
  assert.equal(one.get(key), 'a');
  assert.ok(one.ttl(key) <= 600_000);
  // After an hour without messages, the caches first exchange their data.
  two.set(`${key}:reply`, 'b');
  await until(`the ${key} writes arrive`, () => two.get(key) === 'a' && one.get(`${key}:reply`) === 'b');
  let fills = 0;
  const values = await Promise.all([one, two, one].map((cache) => cache.getOrSet(`${key}:filled`, () => ++fills)));
  assert.deepEqual(values, [1, 1, 1], `the ${key} fill ran more than once`);
  assert.equal(await two.update(`${key}:count`, (count = 0) => count + 1), 1);
}

async function createGossipingCaches(load) {
  const { createCache } = await load('dcache/bcache');
  const one = await createCache({ listen: '127.0.0.1:0' });
  const join = () => createCache({ listen: '127.0.0.1:0', peers: [one.members()[0].address] });
  const caches = [one, await join()];
  return {
    one,
    two: caches[1],
    async withRealTimers() {
      caches.push(await join());
      await until('all nodes know each other', () => caches.every((cache) => cache.members().length === 3));
    },
    close: () => Promise.all(caches.map((cache) => cache.close())),
  };
}

module.exports = [
  ...phases('the client', createClients, useClients),
  ...phases('bcache', createCaches, useCaches),
  ...phases('bcache with gossip', createGossipingCaches, useCaches),
];
