import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { test } from 'node:test';
import { freePort } from '#testing';
import { Server } from '../server.ts';

test('a start that finds ports in use names all of them and their flags', async () => {
  const [rpcPort, serfPort] = [await freePort(), await freePort()];
  const start = (): Promise<void> => {
    const server = new Server({ http: true, bootstrap: true, id: 'n', addr: `127.0.0.1:${serfPort}`, rpcPort });
    return server.start().finally(() => server.stop());
  };
  const tcp = createServer().listen(rpcPort, '127.0.0.1');
  await once(tcp, 'listening');
  const udp = createSocket('udp4').bind(serfPort, '127.0.0.1');
  await once(udp, 'listening');
  try {
    await assert.rejects(start(), {
      code: 'address-in-use',
      message: `127.0.0.1:${serfPort} (addr) and 127.0.0.1:${rpcPort} (rpcPort) are in use by another process; choose other ports, or stop that process`,
    });
    tcp.close();
    await once(tcp, 'close');
    await assert.rejects(start(), { message: new RegExp(`^127.0.0.1:${serfPort} \\(addr\\) is in use by another`) });
  } finally {
    tcp.close();
    udp.close();
  }
});
