import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { ReplyReader } from '#protocol';
import { type Access, ConnectionLostError } from '../../redis/wire.ts';
import { Shards } from './shards.ts';

test('after a pipeline without a reply, the next connection ends the old one before it writes', async (t) => {
  const received: string[] = [];
  let connections = 0;
  const server = createServer((socket) => {
    const id = ++connections;
    // A request is an array of strings, like some replies.
    const reader = new ReplyReader();
    socket.on('data', (chunk: Buffer) => {
      reader.push(chunk);
      for (let words = reader.next(); words !== undefined; words = reader.next()) {
        const line = (words as Uint8Array[]).map((word) => Buffer.from(word)).join(' ');
        if (/^(SET|CLIENT KILL)/.test(line)) received.push(line);
        // As a proxy does that loses its client, but still delivers the pipeline.
        if (line === 'SET key old') socket.destroy();
        else socket.write(line === 'CLIENT INFO' ? `+id=${id} addr=proxy:${id}\r\n` : '+OK\r\n');
      }
    });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  const shards = new Shards(address, { credentials: [], timeoutMs: 30_000 } as unknown as Access);
  t.after(() => {
    shards.close();
    server.close();
  });
  await assert.rejects(shards.send(address, 0, [['SET', 'key', 'old']]), ConnectionLostError);
  await shards.send(address, 0, [['SET', 'key', 'new']]);
  assert.deepEqual(received, ['SET key old', 'CLIENT KILL ID 1 ADDR proxy:1', 'SET key new']);
});
