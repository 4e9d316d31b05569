import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer as createWebServer } from 'node:http';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { type TestContext, test } from 'node:test';
import { until } from '#testing';
import { shareReadBuffer } from './shared-reads.ts';

/** Returns a client, and the server's side of its connection. */
async function pair(context: TestContext): Promise<[Socket, Socket]> {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect((server.address() as AddressInfo).port, '127.0.0.1');
  const [socket] = (await once(server, 'connection')) as [Socket];
  server.close();
  for (const one of [client, socket]) context.after(() => void one.destroy());
  shareReadBuffer(socket);
  return [client, socket];
}

test('this version of Node.js has the fields that the shared buffer needs', async (context) => {
  const [client, socket] = await pair(context);
  let pushes = 0;
  socket.push = () => ++pushes > 0;
  const received = once(socket.resume(), 'data');
  client.write('abc');
  assert.equal(String((await received)[0]), 'abc');
  assert.equal(pushes, 0);
});

test('connections get their own bytes in order, and chunks can be kept, while they pause and resume', async (context) => {
  const exchange = async (seed: number): Promise<void> => {
    const [client, socket] = await pair(context);
    const sent = Buffer.from(Array.from({ length: 1_000_000 }, (_, at) => (at * seed) % 251));
    const chunks: Buffer[] = [];
    socket.on('data', (chunk: Buffer) => {
      if (chunks.length % 3 === 0 && chunk.length > 1) {
        socket.pause().unshift(chunk.subarray(1));
        chunks.push(chunk.subarray(0, 1));
        setImmediate(() => socket.resume());
      } else chunks.push(chunk);
    });
    const ended = once(socket, 'end');
    for (let at = 0, size = 1; at < sent.length; at += size, size = ((size * 7) % 100_003) + 1)
      await new Promise((written) => client.write(sent.subarray(at, at + size), written));
    client.end();
    await ended;
    assert.ok(Buffer.concat(chunks).equals(sent));
  };
  await Promise.all([1, 2, 3].map(exchange));
});

test('chunks that are kept do not keep the memory of other connections', async (context) => {
  const [quiet, busy] = [await pair(context), await pair(context)];
  const read = async ([client, socket]: [Socket, Socket], bytes: number): Promise<Buffer> => {
    const received = once(socket.resume(), 'data');
    client.write(Buffer.alloc(bytes));
    return (await received)[0];
  };
  const kept = new Set<ArrayBufferLike>();
  for (let count = 0; count < 100; count++) {
    kept.add((await read(quiet, 20)).buffer);
    await read(busy, 1_000);
  }
  assert.deepEqual(
    [...kept].map(({ byteLength }) => byteLength),
    [4_096],
  );
});

test('a paused socket reads little, but notices that its client has gone', async (context) => {
  const [flooding, full] = await pair(context);
  flooding.on('error', () => {}).write(Buffer.alloc(50_000_000));
  await until('the buffer is full', () => full.readableLength >= full.readableHighWaterMark);
  const [client, socket] = await pair(context);
  socket.on('data', () => {}).pause();
  const failed = once(socket, 'error');
  client.resetAndDestroy();
  assert.equal((await failed)[0].code, 'ECONNRESET');
  assert.ok(full.readableLength <= full.readableHighWaterMark + 65_536, `${full.readableLength} bytes`);
});

test('node:http can take the socket over', async (context) => {
  const [client, socket] = await pair(context);
  client.write('POST / HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: 4\r\n\r\nab');
  await until('the beginning has arrived', () => socket.readableLength > 0);
  createWebServer((request, response) => {
    request.pipe(response);
    client.write('cd');
  }).emit('connection', socket);
  assert.match(String(Buffer.concat(await client.toArray())), /^HTTP\/1\.1 200 .*ab.*cd/s);
});

test('other streams stay as they are', () => {
  const stream = new PassThrough();
  shareReadBuffer(stream);
  assert.ok(!Object.hasOwn(stream, 'pause'));
});
