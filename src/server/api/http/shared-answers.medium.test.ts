import assert from 'node:assert/strict';
import { test } from 'node:test';
import { defaultLimits } from '#protocol';
import { HandClock, turn, until } from '#testing';
import { Client, get, start } from '../../test/http.ts';
import { ClientResources } from '../client-resources.ts';

const megabyte = 1_000_000;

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
  return { cache, clock, isFull, mux, port, resources, silent };
}

test('unread answers of many connections have a common limit, while other clients are served', async () => {
  const { isFull, port, resources, silent } = await visit(20 * megabyte);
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
  await until('everything is given back', () => resources.responses.usedBytes === 0);
});

test('a slow client gets its complete answers while others read nothing, and these are disconnected', async () => {
  const { clock, isFull, port, silent } = await visit(10 * megabyte);
  const stalled = Array.from({ length: 30 }, () => silent(get('large').repeat(20)));
  await until('the limit is reached', isFull);
  const slow = new Client(port).send(get('large').repeat(20));
  await until('all of it has arrived', () => {
    // The client reads in every second turn.
    if (slow.socket.isPaused()) slow.socket.resume();
    else slow.socket.pause();
    clock.pass(20);
    return slow.text.length > 20 * megabyte && slow.text.endsWith('x'.repeat(1_000));
  });
  assert.equal(slow.isClosed, false);
  await until('the others are disconnected', () => {
    clock.pass(1_000);
    return stalled.some(({ socket }) => socket.resume() && socket.destroyed);
  });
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
