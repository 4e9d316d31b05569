import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { HandClock } from '#testing';
import type { Bus, BusHandlers } from '../bus/bus.ts';
import { createCache } from '../cache.ts';
import type { CacheError } from '../errors.ts';
import { FakeClient, FakeServer } from '../test/fake-redis.ts';
import { type RedisBusClient, redisBus } from './redis.ts';
import { decodeFrame, encodeFrame } from './redis-frame.ts';

interface Node {
  readonly bus: Bus;
  /** Membership changes, error codes and reports of outages. */
  readonly events: string[];
  /** The length of each received message. */
  readonly lengths: number[];
}

const mebibyte = 1 << 20;

class Pool {
  readonly clock = new HandClock();
  /** The server to which the endpoint leads. */
  server = new FakeServer();

  client(db = 0): FakeClient {
    return new FakeClient(() => this.server, { db });
  }

  async start(id: string, client: RedisBusClient = this.client(), clock = this.clock): Promise<Node> {
    const node: Node = { bus: redisBus(client), events: [], lengths: [] };
    const handlers: BusHandlers = {
      message: (_, bytes) => node.lengths.push(bytes.length),
      peers() {},
      connected() {},
      alone() {},
      member: (type, member) => node.events.push(`${type} ${member.id}`),
      error: (error) => node.events.push((error as CacheError).code),
      stalled: () => node.events.push('stalled'),
      resumed: () => node.events.push('resumed'),
    };
    void node.bus.start(handlers, { id, cluster: 'shop', maxQueueBytes: 16 * mebibyte, clock });
    await setImmediate();
    return node;
  }

  async pass(seconds: number): Promise<void> {
    for (let i = 0; i < seconds; i++) {
      this.clock.pass(1_000);
      await setImmediate();
    }
  }
}

const memberCounts = (...nodes: Node[]): number[] => nodes.map(({ bus }) => bus.members().length);

test('a peer is removed after five silent seconds', async () => {
  const pool = new Pool();
  const client = pool.client();
  const [a] = [await pool.start('a'), await pool.start('b', client)];
  await pool.pass(20);
  client.isFrozen = true;
  await pool.pass(5);
  assert.deepEqual(a.events, ['member-join b']);
  await pool.pass(1);
  assert.deepEqual(a.events, ['member-join b', 'member-failed b']);
});

test('the newer process wins a duplicate ID, and the older one returns when it stops', async () => {
  const pool = new Pool();
  const [a, older] = [await pool.start('a'), await pool.start('b')];
  await pool.pass(1);
  const newer = await pool.start('b');
  await pool.pass(20);
  a.bus.send('b', new Uint8Array(1));
  await setImmediate();
  await newer.bus.stop(1_000);
  assert.deepEqual([older.lengths, newer.lengths], [[], [1]]);
  assert.deepEqual(
    [older.events, newer.events],
    [['member-join a', 'duplicate-id', 'member-failed a'], ['member-join a']],
  );
  await pool.pass(6);
  assert.deepEqual(memberCounts(a, older), [2, 2]);
});

test('nodes of different databases ignore each other, even with equal IDs, and each reports that once', async () => {
  const pool = new Pool();
  const [a, b] = [await pool.start('a'), await pool.start('b')];
  await pool.pass(1);
  const [otherA, otherC] = [await pool.start('a', pool.client(1)), await pool.start('c', pool.client(1))];
  const nodes = [a, b, otherA, otherC];
  pool.server.published.length = 0;
  await pool.pass(20);
  assert.deepEqual(new Set(pool.server.published), new Set(['bcache:shop:all']), 'only heartbeats follow');
  pool.server.crash();
  pool.server = new FakeServer();
  await pool.pass(2);
  a.bus.broadcast(new Uint8Array(1));
  otherA.bus.broadcast(new Uint8Array(2));
  await setImmediate();
  assert.deepEqual(memberCounts(...nodes), [2, 2, 2, 2]);
  assert.deepEqual(
    nodes.map(({ lengths }) => lengths),
    [[], [1], [], [2]],
  );
  for (const { events } of nodes)
    assert.deepEqual(
      events.filter((event) => !event.startsWith('member-')),
      ['other-database', 'unreachable'],
    );
});

test('a node of another database causes a warning, and does not prolong the search for peers', async (context) => {
  const warn = context.mock.method(process, 'emitWarning', () => {});
  const pool = new Pool();
  await pool.start('production');
  const opening = createCache({ cluster: 'shop', bus: redisBus(pool.client(3)), clock: pool.clock });
  let isReady = false;
  void opening.then(async (cache) => {
    await cache.ready();
    isReady = true;
  });
  await setImmediate();
  await pool.pass(1);
  assert.ok(isReady);
  await pool.pass(2);
  const cache = await opening;
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /'production', .* database 0 instead of 3/);
  await cache.close({ timeout: 0 });
});

test('a node of 0.13.0 is accepted from any database, and receives only frames that it knows', async () => {
  const pool = new Pool();
  const a = await pool.start('a', pool.client(1));
  const [old, instance] = [pool.client(), '0123456789abcdef'];
  const kinds = new Set<unknown>();
  old.on('messageBuffer', (_, message) => kinds.add(decodeFrame(message)?.kind));
  await old.connect();
  await old.subscribe('bcache:shop:all', `bcache:shop:${instance}`);
  const member = { id: 'old', address: '', protocol: 5 };
  await old.publish('bcache:shop:all', encodeFrame(instance, { kind: 'join', member }));
  await pool.pass(2);
  assert.deepEqual([a.events, [...kinds]], [['member-join old'], ['join', 'heartbeat']]);
});

test('each outage causes one error, one report after 10 s, and one when it ends', async () => {
  const pool = new Pool();
  const a = await pool.start('a');
  for (const fail of [() => pool.server.crash(), () => Object.assign(pool.server, { state: 'silent' })]) {
    fail();
    await pool.pass(9);
    assert.deepEqual(a.events.splice(0), ['unreachable']);
    await pool.pass(1);
    assert.deepEqual(a.events.splice(0), ['stalled']);
    await pool.pass(100);
    pool.server = new FakeServer();
    await pool.pass(32);
    assert.deepEqual([a.events.splice(0), pool.server.connections.size], [['resumed'], 2]);
  }
  pool.server.crash();
  pool.server = new FakeServer();
  await pool.pass(20);
  assert.deepEqual(a.events, ['unreachable']);
  await a.bus.stop(1_000);
  assert.deepEqual([pool.server.connections.size, pool.clock.pendingTimers], [0, 0]);
});

test('a cache without a logger or listener warns of each long outage and of its end', async (context) => {
  const warn = context.mock.method(process, 'emitWarning', () => {});
  const codes = (): unknown[] => warn.mock.calls.map((call) => (call.arguments[1] as { code: string }).code);
  const pool = new Pool();
  pool.server.crash();
  const cache = await createCache({ bus: redisBus(pool.client()), clock: pool.clock });
  for (let outage = 0; outage < 3; outage++) {
    pool.server.crash();
    await pool.pass(30);
    pool.server = new FakeServer();
    await pool.pass(3);
  }
  const outage = ['unreachable', 'replication-resumed'];
  assert.deepEqual(codes(), ['join-failed', 'replication-resumed', ...outage, ...outage]);
  await cache.close({ timeout: 0 });
});

test('the bus reaches the new primary whichever Sentinel is silent', async () => {
  const sentinels = ['s0', 's1', 's2'].map((host) => ({ host }));
  for (const { host: lostHost } of sentinels) {
    const pool = new Pool();
    const first = pool.server;
    const client = new FakeClient((options) => (options.sentinels![0]!.host === lostHost ? first : pool.server), {
      sentinels,
    });
    const nodes = [await pool.start('a', client), await pool.start('b', client)];
    first.state = 'silent';
    pool.server = new FakeServer();
    await pool.pass(15);
    assert.deepEqual(memberCounts(...nodes), [2, 2], lostHost);
  }
});

test('the bus connects to a server that needs 20 s for each connection', async () => {
  const pool = new Pool();
  const slow = new FakeClient(() => new Promise((resolve) => pool.clock.after(20_000, () => resolve(pool.server))));
  const nodes = [await pool.start('a', slow), await pool.start('b')];
  await pool.pass(45);
  assert.deepEqual(memberCounts(...nodes), [2, 2]);
});

test('the bus leaves a former primary once the endpoint has moved, although its connection still works', async () => {
  const pool = new Pool();
  const a = await pool.start('a');
  const former = pool.server;
  former.role = 'slave';
  await pool.pass(12);
  pool.server = new FakeServer();
  const b = await pool.start('b');
  await pool.pass(5);
  assert.deepEqual([a.events, memberCounts(a, b), former.connections.size], [['member-join b'], [2, 2], 0]);
});

test('the bus leaves a former primary although the first Sentinel is silent', async () => {
  const pool = new Pool();
  const former = pool.server;
  const firstSentinel = new FakeServer();
  const client = new FakeClient(
    ({ sentinels }) => (firstSentinel.state === 'silent' && sentinels![0]!.host === 's0' ? firstSentinel : pool.server),
    { sentinels: [{ host: 's0' }, { host: 's1' }] },
  );
  const a = await pool.start('a', client);
  firstSentinel.state = 'silent';
  former.role = 'slave';
  pool.server = new FakeServer();
  const b = await pool.start('b');
  // The first check and the first attempt to connect both start with the silent Sentinel.
  await pool.pass(20);
  assert.deepEqual([memberCounts(a, b), former.connections.size, firstSentinel.connections.size], [[2, 2], 0, 0]);
});

test('a bus that stops while it checks a silent server closes those connections too', async () => {
  const pool = new Pool();
  const { bus } = await pool.start('a');
  pool.server.role = 'slave';
  pool.server = new FakeServer();
  pool.server.state = 'silent';
  await pool.pass(5);
  assert.notEqual(pool.server.connections.size, 0);
  await bus.stop(0);
  assert.equal(pool.server.connections.size, 0);
});

test("the bus follows the application's client to another server, and stays if it is the same server", async () => {
  const pool = new Pool();
  const client = pool.client();
  const [a] = [await pool.start('a', client), await pool.start('b')];
  client.emit('ready');
  await pool.pass(10);
  assert.deepEqual([a.events.splice(0), pool.server.connections.size], [['member-join b'], 4]);
  pool.server = new FakeServer();
  await pool.start('c');
  client.emit('ready');
  await pool.pass(5);
  assert.deepEqual(a.events, ['member-failed b', 'member-join c']);
});

test('the bus changes to another node of a cluster if its node fails or is removed', async () => {
  const pool = new Pool();
  const servers = [new FakeServer(), new FakeServer(), new FakeServer()];
  const clients = servers.map((server, i) => new FakeClient(() => server, { host: `n${i}` }));
  const cluster = Object.assign(pool.client(), { nodes: () => [...clients].reverse() });
  const connections = (): number[] => servers.map((server) => server.connections.size);
  await pool.start('a', cluster);
  assert.deepEqual(connections(), [2, 0, 0]);
  servers[0]!.crash();
  await pool.pass(1);
  assert.deepEqual(connections(), [0, 2, 0]);
  clients.splice(0, 2);
  await pool.pass(5);
  assert.deepEqual(connections(), [0, 0, 2]);
});

test('Redis buffers little when all instances write concurrently, and each receives everything in order', async () => {
  for (const [count, largeBytes] of [
    [2, 6 * mebibyte],
    [8, 300_000],
    [20, 30_000],
  ] as const) {
    const pool = new Pool();
    const nodes: Node[] = [];
    for (let i = 0; i < count; i++) nodes.push(await pool.start(`n${i}`));
    const [first, ...others] = nodes;
    for (const { bus } of others) bus.broadcast(new Uint8Array(largeBytes));
    const lengths = [1, 2, largeBytes + 1, 3, largeBytes - 1, 4];
    for (const length of lengths) first!.bus.broadcast(new Uint8Array(length));
    await setImmediate();
    assert.ok(pool.server.peakBytes < 6 * mebibyte, `${pool.server.peakBytes} bytes for ${count} instances`);
    assert.equal(first!.lengths.length, count - 1);
    for (const node of others)
      assert.deepEqual(
        node.lengths.filter((length) => length !== largeBytes),
        lengths,
      );
  }
});

test('a frozen instance neither delays the others nor collects their writes in Redis', async () => {
  const pool = new Pool();
  const frozen = pool.client();
  const [a, b] = [await pool.start('a'), await pool.start('b'), await pool.start('c', frozen, new HandClock())];
  frozen.isFrozen = true;
  for (let i = 1; i <= 300; i++) {
    a.bus.broadcast(new Uint8Array(50_000));
    await (i % 20 === 0 ? pool.pass(1) : setImmediate());
    assert.equal(b.lengths.length, i);
  }
  assert.ok(pool.server.peakBytes < 2 * mebibyte, `${pool.server.peakBytes} bytes`);
});

test('several frozen instances delay a large write by at most two seconds', async () => {
  const pool = new Pool();
  const frozen = pool.client();
  for (const id of ['c', 'd', 'e']) await pool.start(id, frozen, new HandClock());
  const [a, b] = [await pool.start('a'), await pool.start('b')];
  frozen.isFrozen = true;
  a.bus.broadcast(new Uint8Array(4 * mebibyte));
  await pool.pass(2);
  assert.deepEqual(b.lengths, [4 * mebibyte]);
});

test('the buffers and the commands of a bulk write stay few with many instances', async () => {
  const pool = new Pool();
  const nodes: Node[] = [];
  for (let i = 0; i < 48; i++) nodes.push(await pool.start(`n${i}`));
  pool.server.published.length = 0;
  for (const { bus } of nodes) bus.broadcast(new Uint8Array(50_000));
  await setImmediate();
  for (const { lengths } of nodes) assert.equal(lengths.length, 47);
  assert.ok(pool.server.peakBytes < 6 * mebibyte, `${pool.server.peakBytes} bytes`);
  assert.ok(pool.server.published.length < 3_000, `${pool.server.published.length} commands`);
});

test('only an urgent message overtakes a burst, also while a frozen instance forces a queue for each peer', async () => {
  for (const isFrozen of [false, true]) {
    const pool = new Pool();
    const third = pool.client();
    const [a, b] = [await pool.start('a'), await pool.start('b'), await pool.start('c', third, new HandClock())];
    third.isFrozen = isFrozen;
    if (isFrozen) await pool.pass(7);
    for (let i = 0; i < 50; i++) a.bus.broadcast(new Uint8Array(100_000));
    a.bus.send('b', new Uint8Array(1));
    a.bus.send('b', new Uint8Array(2), true);
    a.bus.send('b', new Uint8Array(3), true);
    await setImmediate();
    assert.deepEqual([b.lengths.filter((length) => length < 4), b.lengths.indexOf(1)], [[2, 3, 1], 52]);
    assert.ok(b.lengths.indexOf(3) < 25);
  }
});

test('a burst of one cache does not delay the fills of another, and a value still reaches the waiting callers', async () => {
  const pool = new Pool();
  const open = (peerId: string) => createCache({ peerId, bus: redisBus(pool.client()), clock: pool.clock });
  const opening = Promise.all([open('a'), open('b'), open('c')]);
  await setImmediate();
  await pool.pass(3);
  const caches = await opening;
  const [a, b] = caches;
  const keys = Array.from({ length: 20 }, (_, i) => `k${i}`);
  let resolve!: (value: string) => void;
  const source = new Promise<string>((settle) => {
    resolve = settle;
  });
  let fillCount = 0;
  const fill = (): Promise<string> => {
    fillCount++;
    return source;
  };
  const shared = keys.map((key) => a.getOrSet(key, fill));
  await setImmediate();
  shared.push(...keys.map((key) => b.getOrSet(key, fill)));
  await setImmediate();
  for (let i = 0; i < 120; i++) a.set(`row${i}`, 'x'.repeat(100_000));
  resolve('value');
  await Promise.all(keys.map((key) => b.getOrSet(`own ${key}`, () => 1)));
  assert.equal(b.has('row118'), false);
  await Promise.all(shared);
  assert.equal(fillCount, keys.length);
  await setImmediate();
  await Promise.all(caches.map((cache) => cache.close({ timeout: 0 })));
});

test('senders that freeze while they have a turn delay the others by less than a second', async () => {
  const pool = new Pool();
  const frozen = pool.client();
  const senders: Node[] = [];
  for (const id of ['c', 'd', 'e']) senders.push(await pool.start(id, frozen, new HandClock()));
  const [a, b] = [await pool.start('a'), await pool.start('b')];
  for (const { bus } of senders) bus.broadcast(new Uint8Array(mebibyte));
  frozen.isFrozen = true;
  a.bus.broadcast(new Uint8Array(300_000));
  await setImmediate();
  assert.deepEqual(b.lengths, []);
  pool.clock.pass(900);
  await setImmediate();
  assert.deepEqual(b.lengths, [300_000]);
});

test('the small writes of others do not keep the turns of frozen senders alive', async () => {
  const pool = new Pool();
  const frozen = pool.client();
  const senders: Node[] = [];
  for (const id of ['c', 'd']) senders.push(await pool.start(id, frozen, new HandClock()));
  const [a, b] = [await pool.start('a'), await pool.start('b')];
  for (const { bus } of senders) bus.broadcast(new Uint8Array(mebibyte));
  frozen.isFrozen = true;
  a.bus.broadcast(new Uint8Array(450_000));
  for (let i = 0; i < 9; i++) {
    b.bus.broadcast(new Uint8Array(1));
    await setImmediate();
    pool.clock.pass(100);
  }
  await setImmediate();
  assert.deepEqual(b.lengths, [450_000]);
});

test('instances that join after a large write do not hold up the next messages', async () => {
  const pool = new Pool();
  const [a, b] = [await pool.start('a'), await pool.start('b')];
  a.bus.broadcast(new Uint8Array(900_000));
  for (const id of ['c', 'd', 'e']) await pool.start(id);
  a.bus.broadcast(new Uint8Array(1));
  await setImmediate();
  assert.deepEqual(b.lengths, [900_000, 1]);
});

test('broadcasts stay whole and in order when they move to a queue for each peer and back', async () => {
  const pool = new Pool();
  const frozen = pool.client();
  const [a, b] = [await pool.start('a'), await pool.start('b')];
  const c = await pool.start('c', frozen, new HandClock());
  frozen.isFrozen = true;
  a.bus.broadcast(new Uint8Array(4 * mebibyte));
  await setImmediate();
  // Queue the first message for each peer, and lose the slow peer before the other one has received it.
  pool.clock.pass(900);
  frozen.isFrozen = false;
  const stopped = c.bus.stop(1_000);
  while (a.bus.members().length > 2) await Promise.resolve();
  for (const length of [1, 2]) a.bus.broadcast(new Uint8Array(length));
  await stopped;
  await setImmediate();
  a.bus.broadcast(new Uint8Array(3));
  await setImmediate();
  assert.deepEqual(b.lengths, [4 * mebibyte, 1, 2, 3]);
});

test('a sender whose request for a turn is lost asks again', async (context) => {
  const pool = new Pool();
  const [a, b] = [await pool.start('a'), await pool.start('b')];
  a.bus.broadcast(new Uint8Array(mebibyte / 2));
  context.mock.method(FakeClient.prototype, 'publish', async () => 0, { times: 1 });
  a.bus.broadcast(new Uint8Array(mebibyte));
  await setImmediate();
  assert.equal(b.lengths.length, 1);
  await pool.pass(1);
  assert.deepEqual(b.lengths, [mebibyte / 2, mebibyte]);
});

test('ordinary writes are published once, however many instances receive them', async () => {
  const pool = new Pool();
  const [a, b] = [await pool.start('a'), await pool.start('b'), await pool.start('c'), await pool.start('d')];
  pool.server.published.length = 0;
  for (let i = 0; i < 500; i++) {
    a.bus.broadcast(new Uint8Array(1_000));
    await setImmediate();
  }
  assert.equal(b.lengths.length, 500);
  assert.ok(pool.server.published.length < 550, `${pool.server.published.length} commands`);
});

test('a value of ordinary size is not cut into parts among many instances', async () => {
  const pool = new Pool();
  const a = await pool.start('a');
  for (let i = 1; i < 20; i++) await pool.start(`n${i}`);
  pool.server.published.length = 0;
  a.bus.broadcast(new Uint8Array(10_000));
  await setImmediate();
  assert.equal(pool.server.published.length, 1);
});

test('an idle lane does not hold up the others after the pool has grown', async () => {
  const pool = new Pool();
  const [a] = [await pool.start('a'), await pool.start('b')];
  a.bus.send('b', new Uint8Array(250_000));
  for (let i = 0; i < 12; i++) await pool.start(`n${i}`);
  const newest = await pool.start('newest');
  a.bus.send('newest', new Uint8Array(100_000));
  await setImmediate();
  assert.deepEqual(newest.lengths, [100_000]);
});

test('a bus that stops first sends what it has queued', async () => {
  for (const isBroadcast of [true, false]) {
    const pool = new Pool();
    const [a, b] = [await pool.start('a'), await pool.start('b')];
    if (isBroadcast) a.bus.broadcast(new Uint8Array(3 * mebibyte));
    else a.bus.send('b', new Uint8Array(3 * mebibyte));
    await a.bus.stop(1_000);
    assert.deepEqual(b.lengths, [3 * mebibyte]);
  }
});

test("the bus does not inherit the client's reconnectOnError, which would disconnect it if ROLE is denied", async (context) => {
  const pool = new Pool();
  const client = pool.client();
  const duplicate = context.mock.method(client, 'duplicate');
  const { bus } = await pool.start('a', client);
  const handlers = duplicate.mock.calls.map(
    (call) => (call.arguments[0] as { reconnectOnError?: unknown }).reconnectOnError,
  );
  assert.deepEqual(handlers, [null, null]);
  await bus.stop(0);
});
