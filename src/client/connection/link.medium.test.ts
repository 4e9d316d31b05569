import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { afterEach, test } from 'node:test';
import { realClock } from '#base';
import { cacheService, cacheServiceV1, grpcEmpty, v1GetRequest } from '#protocol';
import { eventually, freePort, turn, until } from '#testing';
import { Client } from '../client.ts';
import { resolveOptions } from '../options/options.ts';
import { FakeServer } from '../test/fake-server.ts';
import { Caller } from './caller.ts';
import { Link } from './link.ts';

const started: { stop(): Promise<void> }[] = [];

afterEach(async () => {
  for (const one of started.splice(0).reverse()) await one.stop();
});

async function start(name: string): Promise<FakeServer> {
  const fake = await new FakeServer(name).start();
  started.push(fake);
  return fake;
}

test('a link that is retired while it connects completes its waiting call, then closes', async () => {
  const fake = await start('n0');
  const connection = fake.nextConnection();
  const link = new Link(fake.address, { tls: undefined, token: undefined });
  const limit = { deadlineMs: performance.now() + 10_000, signal: undefined };
  const answer = link.call(cacheServiceV1.get, v1GetRequest(new Uint8Array(1), undefined), {
    ...limit,
    connectByMs: limit.deadlineMs,
  });
  link.retire();
  await answer;
  assert.equal(fake.gets, 1);
  const socket = await connection;
  if (!socket.closed) await once(socket, 'close');
});

test('a server that has left the cluster still returns the requested snapshot', async () => {
  const [first, gone] = [await start('n0'), await start('n1')];
  first.servers = [first.info(true), gone.info()];
  gone.servers = [first.info(true)];
  const client = new Client({ address: first.address });
  started.push({ stop: () => client.close() });
  await client.servers();
  first.onServers.push('stopping');
  // The fake server does not support snapshots. Its error shows that it received the request.
  await assert.rejects(
    async () => {
      for await (const _ of client.admin.saveSnapshot()) assert.fail('there is none');
    },
    { code: 'unsupported' },
  );
  assert.ok(gone.connections > 0);
});

test('an aborted attempt was not sent while connections fail, but may have been sent after that', async () => {
  const fake = await start('n0');
  const port = await freePort();
  const link = new Link(`127.0.0.1:${port}`, { tls: undefined, token: undefined });
  started.push({ stop: async () => link.close() });
  const get = (signal?: AbortSignal) =>
    link.call(cacheServiceV1.get, v1GetRequest(new Uint8Array(1), undefined), {
      deadlineMs: performance.now() + 10_000,
      signal,
    });
  const kindAfterAbort = () => {
    const aborting = new AbortController();
    const result = get(aborting.signal).catch(({ failure }) => `${failure.error.code}, ${failure.kind}`);
    // At this time, the link has the call, and has not reported its result.
    aborting.abort();
    return result;
  };
  await assert.rejects(get(), /ECONNREFUSED/);
  assert.equal(await kindAfterAbort(), 'aborted, undone');

  const proxy = createServer((socket) =>
    pipeline(socket, connect(Number(fake.address.split(':')[1]), '127.0.0.1'), socket, () => {}),
  );
  started.push({ stop: async () => void proxy.close() });
  proxy.listen(port, '127.0.0.1');
  await eventually('it connects', () => get().then(() => true));
  assert.equal(await kindAfterAbort(), 'aborted, unknown');
});

test('the reply to a write is no progress while a read is waiting', async () => {
  const fake = await start('n0');
  const link = new Link(fake.address, { tls: undefined, token: undefined });
  started.push({ stop: async () => link.close() });
  const limit = { deadlineMs: performance.now() + 600_000, signal: undefined, isMovable: true, needsLeader: true };
  const call = (isWrite: boolean) =>
    link.call(cacheServiceV1.get, v1GetRequest(new Uint8Array(1), undefined), { ...limit, isWrite });
  fake.onGet.push('silence');
  const read = call(false).catch(() => {});
  await until('the server has the read', () => fake.gets === 1);
  await call(true);
  assert.equal(link.activity().progress, 0);
  link.moveCalls();
  await read;
  await call(true);
  assert.equal(link.activity().progress, 1);
});

test('an error that needs a retry is a reply, but no progress', async () => {
  const fake = await start('n0');
  const link = new Link(fake.address, { tls: undefined, token: undefined });
  started.push({ stop: async () => link.close() });
  const limit = { deadlineMs: performance.now() + 600_000, signal: undefined, isMovable: true, needsLeader: true };
  fake.onGet.push('unknown-outcome', 'no-leader');
  for (const _ of [...fake.onGet])
    await assert.rejects(link.call(cacheServiceV1.get, v1GetRequest(new Uint8Array(1), undefined), limit));
  const { replies, progress } = link.activity();
  assert.deepEqual({ replies, progress }, { replies: 2, progress: 0 });
});

test('an aborted or expired call is no reply, so it does not hide a large response in transit', async () => {
  const fake = await start('n0');
  const link = new Link(fake.address, { tls: undefined, token: undefined });
  started.push({ stop: async () => link.close() });
  const limit = { deadlineMs: performance.now() + 600_000, isMovable: true, needsLeader: true };
  const aborting = new AbortController();
  fake.onGet.push('silence', 'silence');
  const calls = [aborting.signal, undefined].map((signal) =>
    assert.rejects(link.call(cacheServiceV1.get, v1GetRequest(new Uint8Array(1), undefined), { ...limit, signal })),
  );
  await until('the server has both calls', () => fake.gets === 2);
  aborting.abort();
  link.moveCalls();
  await Promise.all(calls);
  assert.equal(link.activity().replies, 0);
});

test('an avoided server that rejects probes is used again once it replies', async () => {
  const link = new Link((await start('n0')).address, { tls: undefined, token: undefined });
  started.push({ stop: async () => link.close() });
  assert.equal(await link.probe(), 'rejected');
  link.moveCalls();
  await until('the avoidance ends', () => {
    link.probeIfDue();
    return !link.isDown;
  });
});

test('a call that cannot be deduplicated stays on a stalled server', async () => {
  const fake = await start('n0');
  const caller = new Caller(resolveOptions({ address: fake.address, timeoutMs: 600_000, attemptTimeoutMs: 600_000 }));
  started.push({ stop: async () => caller.close() });
  const limit = caller.limit({}, /* needsLeader */ true);
  fake.onGet.push('silence');
  const result = caller.call(cacheServiceV1.get, v1GetRequest(new Uint8Array(1), undefined), 'any', 'once', limit);
  await until('the server has the call', () => fake.gets === 1);
  (await caller.linkTo(fake.address, limit)).moveCalls();
  const ending = assert.rejects(result, /the client was closed/);
  await turn();
  caller.close();
  await ending;
});

test('an overdue stream leads to probes only while the link has a connection', async () => {
  const fake = await start('n0');
  const link = new Link(fake.address, { tls: undefined, token: 'secret' });
  started.push({ stop: async () => link.close() });
  await link.call(cacheService.getServers, grpcEmpty(), { deadlineMs: performance.now() + 600_000, signal: undefined });
  link.expectMessage();
  assert.equal(link.activity().isWaiting, true);
  fake.breakAll();
  await until('the connection is lost', () => !link.isConnected);
  assert.equal(link.activity().isWaiting, false);
});

test('a server that still completes writes loses only its reads', async (t) => {
  const nowMs = realClock.monotonicMs();
  t.mock.method(realClock, 'monotonicMs', () => nowMs);
  const fake = await start('n0');
  const link = new Link(fake.address, { tls: undefined, token: undefined });
  started.push({ stop: async () => link.close() });
  const limit = { deadlineMs: nowMs + 600_000, signal: undefined, isMovable: true, needsLeader: true };
  const call = (isWrite: boolean) =>
    link
      .call(cacheServiceV1.get, v1GetRequest(new Uint8Array(1), undefined), { ...limit, isWrite })
      .catch(({ failure }) => failure.error.code);
  fake.onGet.push('silence', 'silence');
  const waiting = Promise.all([call(false), call(true)]);
  await until('the server has both calls', () => fake.gets === 2);
  await call(true);
  link.moveCalls();
  await turn();
  link.close();
  assert.deepEqual(await waiting, ['timeout', 'closed']);
});

test('a write that stayed when the other calls moved does not end the avoidance', async (t) => {
  const nowMs = realClock.monotonicMs();
  t.mock.method(realClock, 'monotonicMs', () => nowMs);
  const fake = await start('n0');
  const link = new Link(fake.address, { tls: undefined, token: undefined });
  started.push({ stop: async () => link.close() });
  const limit = { deadlineMs: nowMs + 600_000, signal: undefined, isMovable: true, needsLeader: true };
  const call = (isWrite: boolean) =>
    link.call(cacheServiceV1.get, v1GetRequest(new Uint8Array(1), undefined), { ...limit, isWrite });
  fake.onGet.push('silence');
  const read = assert.rejects(call(false));
  await until('the server has the read', () => fake.gets === 1);
  await call(true);
  const write = call(true);
  link.moveCalls();
  await Promise.all([read, write]);
  assert.equal(link.isDown, true);
});

test('the reply time comes from the last call that needed a leader', async (t) => {
  let nowMs = Math.ceil(realClock.monotonicMs());
  t.mock.method(realClock, 'monotonicMs', () => nowMs);
  const link = new Link((await start('n0')).address, { tls: undefined, token: undefined });
  started.push({ stop: async () => link.close() });
  const limit = { deadlineMs: nowMs + 600_000, signal: undefined, isMovable: true };
  const replyMsAfter = async (tookMs: number, needsLeader: boolean): Promise<number> => {
    const reply = link.call(cacheServiceV1.get, v1GetRequest(new Uint8Array(1), undefined), { ...limit, needsLeader });
    nowMs += tookMs;
    await reply;
    return link.activity().replyMs;
  };
  assert.equal(await replyMsAfter(400, true), 400);
  assert.equal(await replyMsAfter(1, false), 400);
  assert.equal(await replyMsAfter(2, true), 2);
});

test('a stalled server loses only the calls that can be repeated, and a reply without a leader does not end its avoidance', async () => {
  const fake = await start('n0');
  const link = new Link(fake.address, { tls: undefined, token: undefined });
  started.push({ stop: async () => link.close() });
  const limit = { deadlineMs: performance.now() + 600_000, signal: undefined, isMovable: true };
  const get = (options: object) =>
    link.call(cacheServiceV1.get, v1GetRequest(new Uint8Array(1), undefined), { ...limit, ...options });
  const listServers = () => link.call(cacheService.getServers, grpcEmpty(), limit);
  fake.onGet.push('silence', 'silence');
  const movable = get({ needsLeader: true }).catch(({ failure }) => failure.kind);
  const pinned = get({ isMovable: false }).catch(({ failure }) => failure.error.code);
  await until('the server has both calls', () => fake.gets === 2);
  await listServers();
  const { isWaiting, replies, progress } = link.activity();
  assert.deepEqual([isWaiting, replies, progress], [true, 1, 0]);

  const { moving } = link;
  link.moveCalls();
  assert.deepEqual([await movable, moving.aborted, link.moving.aborted], ['unknown', true, false]);
  await listServers();
  assert.equal(link.isDown, true);
  fake.onGet.push('precondition-failed');
  await assert.rejects(get({ needsLeader: true }));
  assert.equal(link.activity().progress, 2);
  await get({});
  assert.equal(link.isDown, false);
  link.close();
  assert.equal(await pinned, 'closed');
});
