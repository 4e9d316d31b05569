import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { defaultLimits } from '#protocol';
import { HandClock, seedCount, turn, until } from '#testing';
import { Client, get, start } from '../../test/http.ts';
import { ClientResources } from '../client-resources.ts';
import { HttpService } from './service.ts';

const megabyte = 1_000_000;
const firstSeed = Number(process.env['PROPERTY_SEED'] ?? 1);

/** Starts a cache with a large value, and clients that do not read until the test tells them. */
async function visit(maxBytes: number) {
  const clock = new HandClock();
  const resources = new ClientResources({ maxBytes, clock });
  const { cache, mux, port } = await start({ resources, limits: defaultLimits });
  const found = { revision: 1, expiresAtMs: 0, flags: 0 };
  cache.values.set('large', { ...found, value: new Uint8Array(megabyte).fill(120) });
  cache.values.set('small', { ...found, value: Buffer.from('x') });
  const silent = (request: string): Client => {
    const client = new Client(port);
    client.socket.pause();
    return client.send(request);
  };
  const isFull = (): boolean => {
    clock.pass(1);
    return !resources.responses.open(() => {}).fits(megabyte);
  };
  /** The clock must run, because a paused connection notices the disconnect only when it gets memory and writes. */
  const isEmpty = (): boolean => {
    clock.pass(1);
    return resources.responses.usedBytes === 0;
  };
  /** The server's end of each connection, by the client's port. */
  const accepted = new Map<number | undefined, Socket>();
  const responseShareOf = resources.responseShareOf.bind(resources);
  resources.responseShareOf = (socket) => {
    accepted.set(socket.remotePort, socket);
    return responseShareOf(socket);
  };
  /** Reads in every second turn while the clock runs, until the client has received `count` large values. */
  const readSlowly = (client: Client, count: number): Promise<boolean> => {
    let receivedBytes = 0;
    return until('all of it has arrived', () => {
      const { socket, text } = client;
      if (text.length > count * megabyte && text.endsWith('x'.repeat(megabyte))) return true;
      assert.equal(client.isClosed, false, `disconnected after ${text.length} bytes`);
      if (socket.isPaused()) socket.resume();
      else socket.pause();
      // TCP's delays are in real time, so they must not count as this client's stall.
      if (text.length > receivedBytes || !accepted.get(socket.localPort)?.writableLength) clock.pass(100);
      receivedBytes = text.length;
      return false;
    });
  };
  return { accepted, cache, clock, isEmpty, isFull, mux, port, readSlowly, resources, silent };
}

test('unread answers of many connections have a common limit, while other clients are served', async () => {
  const { isEmpty, isFull, port, resources, silent } = await visit(20 * megabyte);
  const clients = Array.from({ length: 60 }, () => silent(get('large').repeat(20)));
  await until('the limit is reached', isFull);
  for (let i = 0; i < 100; i++) {
    isFull();
    await turn(1);
  }
  // Two clients may exceed the limit.
  assert.ok(resources.responses.usedBytes <= 23 * megabyte, `${resources.responses.usedBytes} bytes`);
  const other = new Client(port).send(get('small'));
  await other.answers(1);
  assert.deepEqual(other.statuses, [200]);
  for (const { socket } of clients) socket.destroy();
  await until('everything is given back', isEmpty);
});

test('a slow client gets its complete answers while others read nothing, and these are disconnected', async () => {
  const { clock, isFull, port, readSlowly, silent } = await visit(10 * megabyte);
  const stalled = Array.from({ length: 30 }, () => silent(get('large').repeat(20)));
  await until('the limit is reached', isFull);
  const slow = new Client(port).send(get('large').repeat(20));
  await readSlowly(slow, 20);
  await until('the others are disconnected', () => {
    clock.pass(1_000);
    return stalled.some(({ socket }) => socket.resume() && socket.destroyed);
  });
});

for (let seed = firstSeed; seed < firstSeed + seedCount(40, 4); seed++)
  test(`a busy node that reorders pipelined reads answers all of them, seed ${seed}`, async () => {
    const random = new SeededRandom(seed);
    const { accepted, port, readSlowly, resources, silent } = await visit((2 + random.below(6)) * megabyte);
    resources.slices.checkTimeLeft = () => random.next() < 0.6;
    for (let count = seed % 2 === 0 ? 0 : 5; count > 0; count--) silent(get('large').repeat(20));
    const client = new Client(port).send(get('large').repeat(20));
    if (seed % 4 === 0) client.socket.end();
    await readSlowly(client, 20);
    const listenerCount = accepted.get(client.socket.localPort)?.listenerCount('close') ?? 0;
    assert.ok(listenerCount < 10, `${listenerCount} listeners remain`);
  });

test('pipelined reads that wait for earlier responses end with their connection, and cause no warning', async (t) => {
  const serve = t.mock.method(HttpService.prototype, 'serve');
  const warn = t.mock.method(process, 'emitWarning', () => {});
  const { cache, clock, isEmpty, resources, silent } = await visit(4 * megabyte);
  let reads = 0;
  cache.onRead = () => void reads++;
  const { socket } = silent(get('large').repeat(60));
  await until('the reads overlap', () => {
    clock.pass(1);
    return reads >= 16 && resources.responses.usedBytes > 0;
  });
  socket.destroy();
  await until('everything is given back', isEmpty);
  const results = Promise.all(serve.mock.calls.map(({ result }) => result));
  let hasEnded = false;
  void results.then(() => (hasEnded = true));
  await until('all requests have ended', () => hasEnded);
  assert.equal(warn.mock.callCount(), 0);
});

test('clients that have disconnected hold no memory for their answers', async () => {
  const { cache, clock, mux, resources, silent } = await visit(100 * megabyte);
  const keys = Array.from({ length: 20 }, () => 'key=large').join('&');
  let open = (): void => {};
  cache.gate = new Promise<void>((resolve) => {
    open = resolve;
  });
  const clients = Array.from({ length: 20 }, () => silent(get(`-/values?${keys}`)));
  let reads = 0;
  cache.onRead = () => void reads++;
  await until('all requests are there', () => reads === 400);
  for (const { socket } of clients) socket.destroy();
  open();
  // The server notices a closed connection when it sends the first part.
  await until('the server has noticed it', () => {
    clock.pass(1);
    return mux.stats().open === 0;
  });
  assert.equal(resources.responses.usedBytes, 0);
});

test('large answers are created in parts, and other clients are served in between', async () => {
  const { cache, port } = await visit(1_000 * megabyte);
  const keys = Array.from({ length: 20 }, () => 'key=large').join('&');
  const clients = Array.from({ length: 5 }, () => new Client(port).send(get(`-/values?${keys}`)));
  let reads = 0;
  cache.onRead = () => void reads++;
  await until('they have begun', () => reads > 0);
  const other = new Client(port).send(get('small'));
  await other.answers(1);
  const isComplete = ({ text }: Client): boolean => text.endsWith(']}\n');
  assert.ok(!clients.every(isComplete), 'the small answer overtakes large ones');
  await Promise.all(clients.map((client) => client.answers(1)));
  await until('they are complete', () => clients.every(isComplete));
  const [, body] = clients[0]!.text.split('\r\n\r\n');
  const { values } = JSON.parse(body!) as { values: { key: string; value: string }[] };
  assert.equal(values.length, 20);
  assert.equal(Buffer.from(values[19]!.value, 'base64').length, megabyte);
});
