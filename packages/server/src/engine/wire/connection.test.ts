import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { HandClock } from '@dcache/testing';
import { EngineConnection } from './connection.js';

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
