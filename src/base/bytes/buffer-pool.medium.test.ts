import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { beforeEach, test } from 'node:test';
import { SocketWriter, writeAndReturn } from '../clients/socket-writer.ts';
import { emptyBufferPool, inParts, isLent, lendBuffer, returnBuffer, returnTied, tie } from './buffer-pool.ts';

beforeEach(emptyBufferPool);

test('a buffer is lent again after its return, and a second return has no effect', () => {
  const first = lendBuffer(100_000);
  returnBuffer(first.subarray(0));
  assert.notEqual(lendBuffer(100_000).buffer, first.buffer);
  returnBuffer(first);
  assert.equal(lendBuffer(99_000).buffer, first.buffer);
  returnBuffer(first);
  assert.notEqual(lendBuffer(100_000).buffer, first.buffer);
});

test('a free buffer serves a request of two thirds of its size, but no smaller or larger request', () => {
  const free = lendBuffer(98_304);
  returnBuffer(free);
  for (const length of [65_535, 98_305]) assert.notEqual(lendBuffer(length).buffer, free.buffer);
  const lent = lendBuffer(65_536);
  assert.deepEqual([lent.buffer === free.buffer, lent.length], [true, 65_536]);
});

test('only the last part returns a divided buffer, and only returnTied a tied one', () => {
  assert.deepEqual([...inParts(lendBuffer(20_001), 10_000)].map(isLent), [false, false, true]);
  const bytes = lendBuffer(20_000);
  const view = bytes.subarray(1);
  tie(view, bytes);
  returnBuffer(view);
  assert.ok(isLent(bytes));
  returnTied(view);
  assert.ok(!isLent(bytes));
});

test('the pool is limited, and a new size replaces an old one', () => {
  const all = Array.from({ length: 40 }, () => lendBuffer(2 ** 20));
  const other = lendBuffer(2 ** 21);
  for (const one of [...all, other]) returnBuffer(one);
  assert.equal(lendBuffer(2 ** 21).buffer, other.buffer);
  const old = new Set(all.map(({ buffer }) => buffer));
  assert.equal(all.filter(() => old.has(lendBuffer(2 ** 20).buffer)).length, 30);
});

test('a slow reader gets all bytes, although their buffers are used again', async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [socket] = (await once(server, 'connection')) as [Socket];
  const writer = new SocketWriter(socket);
  const [count, length] = [30, 1_000_000];
  const used = new Set<ArrayBufferLike>();
  const send = (number: number): void => {
    const bytes = lendBuffer(length).fill(number);
    used.add(bytes.buffer);
    writer.write([bytes]);
  };
  socket.on('drain', () => writer.flush());
  let [sent, received] = [0, 0];
  while (sent < 10) send(sent++);
  for await (const chunk of client as AsyncIterable<Buffer>) {
    for (let at = 0; at < chunk.length; at += 997) assert.equal(chunk[at], Math.floor((received + at) / length));
    received += chunk.length;
    while (sent < Math.min(count, received / length + 10)) send(sent++);
    if (received === count * length) break;
  }
  socket.destroy();
  assert.ok(used.size < count);
});

test('a stream within the process keeps its buffer', async () => {
  const stream = new PassThrough().resume();
  const bytes = lendBuffer(10_000);
  writeAndReturn(stream, bytes);
  await once(stream.end(), 'end');
  assert.ok(isLent(bytes));
});
