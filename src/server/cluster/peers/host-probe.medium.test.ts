import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { probeHost } from './host-probe.ts';

test('a host responds whether or not a process listens, and the probe closes its connection', async () => {
  const server = createServer((socket) => socket.resume()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
  assert.equal(await probeHost(address), true);
  await once(server.close(), 'close');
  assert.equal(await probeHost(address), true);
});
