import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import type { Owner } from '#base/data-directory';
import { connectToOwner } from './owner-link.ts';

test('a process uses the node of its host also while that has no leader, but not while it starts', async () => {
  for (const [answer, isLinked] of [
    ['+PONG', true],
    ['-CLUSTERDOWN no leader', true],
    ['-LOADING starts', false],
  ] as const) {
    const server = createServer((socket) =>
      socket.on('error', () => {}).once('data', () => socket.end(`${answer}\r\n`)),
    );
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const link = await connectToOwner(
      { address: `127.0.0.1:${(server.address() as AddressInfo).port}` } as Owner,
      undefined,
    );
    link?.close();
    server.close();
    assert.equal(link !== undefined, isLinked, answer);
  }
});
