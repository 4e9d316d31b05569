import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { HandClock } from '#testing';
import { parseEngine } from '../address.ts';
import { EngineClient } from './client.ts';
import { EngineConnection } from './connection.ts';
import { EngineNode } from './node.ts';

test('an engine that does not reply is reported as a timeout', async (t) => {
  const server = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1');
  const abort = new AbortController();
  t.after(() => {
    abort.abort();
    server.close();
  });
  await once(server, 'listening');
  const clock = new HandClock();
  const connection = await EngineConnection.open(
    { host: '127.0.0.1', port: (server.address() as AddressInfo).port },
    { tls: undefined, username: undefined, password: undefined, timeoutMs: 5_000, clock, signal: abort.signal },
  );
  const reply = connection.send([['PING']]);
  assert.equal(connection.isBehind, false);
  clock.pass(5_001);
  assert.equal(connection.isBehind, true);
  clock.pass(5_000);
  await assert.rejects(reply, { message: /did not reply within 5000 ms/, wasSent: true });
});

test('a write that times out while its connection opens is never sent', async (t) => {
  const server = createServer((socket) => socket.on('error', () => {}).on('data', () => socket.write('+OK\r\n')));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const clock = new HandClock();
  const address = parseEngine(`redis://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const tls = { caFile: undefined, certFile: undefined, keyFile: undefined };
  const client = new EngineClient({ address, tls, replicas: 0, requestTimeoutMs: 5_000, clock, logger: silentLogger });
  t.after(() => {
    client.close();
    server.close();
  });
  const node = new EngineNode(address.nodes[0]!, client.connectionOptions, /* replicas */ 0, () => {});
  const reply = client.send(
    { key: undefined, isRead: false, commands: [['INCR', 'a']] },
    clock.monotonicMs() + 10,
    node,
  );
  clock.stand(11);
  await assert.rejects(reply, { message: 'the request timed out', wasSent: false });
});
