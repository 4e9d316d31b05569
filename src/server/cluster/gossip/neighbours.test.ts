import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { mayHaveNeighbours, parseSockets } from './neighbours.ts';

const table = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   0: 0100007F:1F90 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1 1 0 100 0 0 10 0
   1: 0B00000A:1F91 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1 1 0 100 0 0 10 0
   2: 0100007F:1F92 0100007F:C350 01 00000000:00000000 00:00000000 00000000     0        0 1 1 0 100 0 0 10 0
   3: 00000000000000000000000001000000:1F93 00000000000000000000000000000000:0000 0A 0:0 00:0 0 0 0 1
   4: 00000000:1F94 00000000:0000 0A 00000000:00000000 00:00000000 00000000     0        0 1 1 0 100 0 0 10 0
`;

test('the tables of Linux show which ports other programs use on the loopback', () => {
  assert.deepEqual(parseSockets(table, true), [
    { port: 8_080, isLocal: true },
    { port: 8_081, isLocal: false },
    { port: 8_083, isLocal: true },
    { port: 8_084, isLocal: true },
  ]);
});

test('a port with TCP and UDP may be a gossip node, and so may anything outside of the loopback', async () => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const socket = createSocket('udp4').bind(port, '127.0.0.1');
  await once(socket, 'listening');
  try {
    assert.equal(await mayHaveNeighbours('127.0.0.1', 1), true);
    assert.equal(await mayHaveNeighbours('10.0.0.1', port), true);
  } finally {
    server.close();
    socket.close();
  }
});
