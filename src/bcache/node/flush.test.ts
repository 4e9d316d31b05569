import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, passUntil, turn, until } from '#testing';
import { redisBus } from '../adapters/redis.ts';
import { MemoryHub } from '../bus/memory-bus.ts';
import { type Cache, createCache } from '../cache.ts';
import { FakeClient, FakeServer } from '../test/fake-redis.ts';
import { closeAll, connected, local } from '../test/local.ts';

/** Makes each kind of change on the first cache, and reads it on the others as soon as `flush` has confirmed it. */
async function checkReadsAfterFlush([writer, ...readers]: readonly Cache<number>[]): Promise<void> {
  const cache = writer!;
  for (let i = 0; i < 10; i++) {
    const key = `k${i}`;
    for (const [change, expected] of [
      [() => cache.set(key, 1), 1],
      [() => cache.delete(key), undefined],
      [() => cache.update(key, () => 2), 2],
      [() => cache.getOrSet(key, () => 3, { forceRefresh: true, tags: ['tag'] }), 3],
      [() => cache.invalidateTags('tag'), undefined],
    ] as const) {
      await change();
      assert.equal(await cache.flush({ peers: true }), true);
      for (const reader of readers) assert.equal(reader.get(key), expected, `${change}`);
    }
  }
}

test('after a confirmed flush, all peers read the change', async () => {
  const caches = await connected<number>(['a', 'b', 'c']);
  await Promise.all(caches.map((cache) => cache.ready({ members: 3 })));
  await checkReadsAfterFlush(caches);
  await closeAll(caches);
});

test('flush confirms changes through Redis, and reports an outage', async () => {
  const server = new FakeServer();
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  const caches = await Promise.all(
    [0, 1, 2].map(() => createCache<number>({ logger, bus: redisBus(new FakeClient(() => server)) })),
  );
  await Promise.all(caches.map((cache) => cache.ready({ members: 3 })));
  await checkReadsAfterFlush(caches);
  server.crash();
  assert.equal(await caches[0]!.set('k', 1).flush({ peers: true }), false);
  await Promise.all(caches.map((cache) => cache.close({ timeout: 0 })));
});

test('flush sends the pending changes, and nothing else unless it waits for peers', async (context) => {
  const hub = new MemoryHub();
  const bus = hub.bus('a');
  const clock = new HandClock();
  const caches = [await createCache({ clock, bus }), await createCache({ clock, bus: hub.bus('b') })];
  await turn();
  const [broadcast, send] = [context.mock.method(bus, 'broadcast'), context.mock.method(bus, 'send')];
  const flushed = caches[0]!.set('k', 1).flush();
  assert.equal(broadcast.mock.callCount(), 1);
  await flushed;
  assert.equal(send.mock.callCount(), 0);
  await closeAll(caches);
});

test('flush survives lost messages, and returns false if a peer stays silent or fails', async (context) => {
  for (const [fault, expected] of [
    ['loss', true],
    ['silence', false],
    ['failure', false],
  ] as const) {
    const hub = new MemoryHub();
    const clock = new HandClock();
    const caches = await connected<number>(['a', 'b', 'c'], { clock }, hub);
    await turn();
    const deliver = hub.deliver.bind(hub);
    const loss = context.mock.method(hub, 'deliver', (from: string, to: string, bytes: Uint8Array) => {
      if (to !== 'c') deliver(from, to, bytes);
    });
    let result: boolean | undefined;
    void caches[0]!
      .set('k', 1)
      .flush({ peers: true, timeout: '500ms' })
      .then((isConfirmed) => {
        result = isConfirmed;
      });
    await turn();
    if (fault === 'loss') loss.mock.restore();
    if (fault === 'failure') hub.cut('c');
    await passUntil(clock, 'flush has returned', () => result !== undefined, { stepMs: 5 });
    assert.deepEqual([result, caches[2]!.has('k')], [expected, expected], fault);
    await Promise.all(caches.map((cache) => cache.close({ timeout: 0 })));
  }
});

test('flush stops asking a silent peer when it has returned', async (context) => {
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const caches = await connected<number>(['a', 'b'], { clock }, hub);
  context.after(() => Promise.all(caches.map((cache) => cache.close({ timeout: 0 }))));
  const deliver = context.mock.method(hub, 'deliver', () => {});
  let result: boolean | undefined;
  void caches[0]!
    .set('k', 1)
    .flush({ peers: true })
    .then((isConfirmed) => {
      result = isConfirmed;
    });
  await passUntil(clock, 'flush has returned', () => result !== undefined, { stepMs: 100 });
  deliver.mock.resetCalls();
  for (let i = 0; i < 30; i++) {
    clock.pass(100);
    await turn();
  }
  // Each node still exchanges positions about once a second.
  assert.ok(deliver.mock.callCount() <= 10);
});

test('flush does not wait for a peer that shuts down meanwhile', async (context) => {
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const bus = hub.bus('a');
  const start = context.mock.method(bus, 'start');
  const caches = [await createCache({ clock, bus }), await createCache({ clock, bus: hub.bus('b') })];
  context.after(() => Promise.all(caches.map((cache) => cache.close({ timeout: 0 }))));
  context.mock.method(hub, 'deliver', () => {});
  let result: boolean | undefined;
  void caches[0]!
    .set('k', 1)
    .flush({ peers: true })
    .then((isConfirmed) => {
      result = isConfirmed;
    });
  // The hub reports every departure as a failure.
  const [handlers] = start.mock.calls[0]!.arguments;
  handlers.peers([]);
  handlers.member('member-leave', { id: 'b', address: '' });
  await passUntil(clock, 'flush has returned', () => result !== undefined, { stepMs: 100 });
  assert.equal(result, true);
});

test("flush also waits for a peer's changes that this node has seen, such as the result of an update", async (context) => {
  const hub = new MemoryHub();
  const clock = new HandClock();
  const caches = await connected<number>(['a', 'b', 'c'], { clock }, hub);
  await turn();
  const deliver = hub.deliver.bind(hub);
  context.mock.method(hub, 'deliver', (from: string, to: string, bytes: Uint8Array) => {
    if (from !== 'b' || to !== 'c') deliver(from, to, bytes);
  });
  caches[1]!.set('k', 1);
  await until('a has the value', () => caches[0]!.has('k'));
  let result: boolean[] | undefined;
  void caches[0]!.flush({ peers: true }).then((isConfirmed) => {
    result = [isConfirmed, caches[2]!.has('k')];
  });
  await passUntil(clock, 'flush has returned', () => result !== undefined, { stepMs: 5 });
  assert.deepEqual(result, [true, true]);
  await Promise.all(caches.map((cache) => cache.close({ timeout: 0 })));
});

test('a cache without peers confirms immediately, and flush rejects invalid options', async () => {
  const { cache } = await local();
  assert.equal(await cache.set('k', 1).flush({ peers: true }), true);
  await assert.rejects(cache.flush({ timeout: '1s' }), /requires peers: true/);
  await assert.rejects(cache.flush({ peers: 2 as never }), /peers must be true or false/);
  await closeAll([cache]);
});

test('concurrent flushes share their messages, and each has its own timeout', async (context) => {
  const [hub, clock] = [new MemoryHub(), new HandClock()];
  const caches = await connected<number>(['a', 'b', 'c'], { clock }, hub);
  context.after(() => Promise.all(caches.map((cache) => cache.close({ timeout: 0 }))));
  await turn(10);
  const flushAfterSet = (i: number, timeout = 1_000) => caches[0]!.set(`k${i}`, i).flush({ peers: true, timeout });
  const deliver = context.mock.method(hub, 'deliver');
  const messageCounts: number[] = [];
  for (const length of [1, 300]) {
    deliver.mock.resetCalls();
    assert.ok((await Promise.all(Array.from({ length }, (_, i) => flushAfterSet(i)))).every(Boolean));
    assert.equal(caches[2]!.get(`k${length - 1}`), length - 1);
    messageCounts.push(deliver.mock.callCount());
  }
  assert.equal(messageCounts[1], messageCounts[0]);

  deliver.mock.mockImplementation(() => {});
  let isSettled = false;
  const short = flushAfterSet(0, 5);
  const long = flushAfterSet(1).finally(() => {
    isSettled = true;
  });
  await turn();
  clock.pass(5);
  assert.equal(await short, false);
  deliver.mock.restore();
  await passUntil(clock, 'the other flush has ended', () => isSettled, { stepMs: 5 });
  assert.equal(await long, true);
});
