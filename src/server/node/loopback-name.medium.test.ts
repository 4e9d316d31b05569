import assert from 'node:assert/strict';
import dns from 'node:dns/promises';
import { syncBuiltinESMExports } from 'node:module';
import { mock, test } from 'node:test';
import { freePort, until } from '#testing';
import { Server } from './server.ts';

test('a node with a loopback name listens on both address families, whatever the order in the hosts file', async () => {
  mock.method(dns, 'lookup', async () => [{ address: '::1' }, { address: '127.0.0.1' }]);
  syncBuiltinESMExports();
  const addr = `localhost:${await freePort()}`;
  const server = new Server({ id: 'n1', http: true, bootstrap: true, addr, rpcPort: 0 });
  try {
    await server.start();
    await until('it is ready', () => server.isReady);
    const port = server.rpcAddr.split(':').at(-1);
    for (const host of ['127.0.0.1', '[::1]', 'localhost']) {
      const response = await fetch(`http://${host}:${port}/-/live`);
      assert.equal(response.status, 200, host);
    }
  } finally {
    await server.stop();
    mock.restoreAll();
    syncBuiltinESMExports();
  }
});
