import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { until } from '#testing';
import { Client, get, post, start } from '../../test/http.ts';
import { RelayedSocket } from '../io/relayed-socket.ts';

/** The fast path hands over a request with this header. */
const byNode = 'TE: trailers\r\n';

test('after leave, the next answer on an open connection contains Connection: close, and the connection ends', async () => {
  const { api, port } = await start();
  const clients = ['', byNode].map((more) => ({ more, client: new Client(port).send(post('k', 'v', more)) }));
  for (const { client } of clients) {
    await client.answers(1);
    assert.match(client.text, /\r\nconnection: keep-alive\r\n/i);
  }
  api.leave();
  for (const { client, more } of clients) {
    client.send(get('k', more));
    await client.closed();
    assert.deepEqual(client.statuses, [200, 200]);
    assert.equal(client.text.match(/\r\nconnection: close\r\n/gi)?.length, 1);
    assert.ok(client.text.endsWith('v'));
  }
  await until('nobody is left', () => api.connections === 0);
});

test('requests that are pending when the node leaves are answered, including pipelined ones', async () => {
  const { api, cache, port } = await start();
  let open: () => void = () => {};
  cache.gate = new Promise<void>((resolve) => {
    open = resolve;
  });
  const one = new Client(port).send(post('a', 'v'));
  const many = new Client(port).send(post('b', 'v') + post('c', 'v') + get('b'));
  await until('they are under way', () => cache.commands.length === 2);
  api.leave();
  api.closeIdle();
  open();
  await Promise.all([one.closed(), many.closed()]);
  assert.deepEqual([one.statuses, many.statuses], [[200], [200, 200, 200]]);
  assert.equal(many.text.match(/\r\nconnection: close\r\n/gi)?.length, 1, 'the last one alone');
});

test('idle connections are closed after their timeout', async () => {
  const { api, port } = await start();
  const silent = [new Client(port).send(get('k')), new Client(port).send(get('k', byNode))];
  for (const client of silent) await client.answers(1);
  api.leave();
  api.closeIdle();
  for (const client of silent) {
    await client.closed();
    assert.equal(client.error, undefined);
  }
});

test('a large last answer does not keep a connection open whose client has sent another request', async () => {
  const { api, cache, port } = await start();
  cache.values.set('k', { value: Buffer.alloc(20_000_000), revision: 1, expiresAtMs: 0, flags: 0 });
  const client = new Client(port);
  await client.send(get('none')).answers(1);
  api.leave();
  await client.send(get('k')).answers(2);
  client.send(get('k'));
  await client.closed();
  assert.deepEqual([client.statuses, client.error], [[404, 200], undefined]);
  await until('it is gone', () => api.connections === 0);
});

test('a connection whose response is still being sent is not idle', async () => {
  const { api, cache, port } = await start();
  const value = Buffer.alloc(20_000, 'v');
  cache.values.set('k', { value, revision: 1, expiresAtMs: 0, flags: 0 });
  // Above and below the number of bytes that an I/O thread takes without a confirmation.
  for (const key of ['k', 'missing']) {
    let unreadBytes = 0;
    const socket = new RelayedSocket(
      1,
      { protocol: 'http', address: '127.0.0.1', port, certificate: undefined },
      (message) => {
        if (message[0] === 'data') unreadBytes += message[2].length;
      },
    );
    api.accept(socket as unknown as Socket);
    socket.receive(Buffer.from(get(key, byNode)));
    await until('the response is written', () => unreadBytes > 0);
    await setImmediate();
    api.closeIdle();
    await setImmediate();
    assert.equal(socket.destroyed, false, key);
    await until('the connection closes when the client has read everything', () => {
      const bytes = unreadBytes;
      unreadBytes = 0;
      socket.onAcknowledged(bytes);
      api.closeIdle();
      return socket.destroyed;
    });
  }
});
