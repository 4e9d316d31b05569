import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { defaultLimits } from '#protocol';
import { turn } from '#testing';
import { FakeCache } from '../../test/fake-cache.ts';
import { HttpApi, type HttpApiOptions } from './http.ts';

test('when node:http takes a connection over, it receives the buffered bytes before newer ones', async (t) => {
  const cache = new FakeCache();
  const options = { handler: cache, nowMs: () => 0, limits: defaultLimits, logger: silentLogger };
  const api = new HttpApi(options as unknown as HttpApiOptions);
  t.after(() => api.close());
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() });
  api.accept(Object.assign(socket, { setTimeout() {}, setNoDelay() {} }) as unknown as Socket);
  socket.pause();
  for (const text of ['1\r\nb\r\n', '1\r\nc\r\n']) socket.push(text);
  // The fast path does not handle chunked bodies.
  socket.emit('data', Buffer.from('PUT /key HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n'));
  // On a real socket, the next bytes bypass the buffer of the stream.
  socket.emit('data', Buffer.from('1\r\nd\r\n0\r\n\r\n'));
  await turn(5);
  socket.destroy();
  assert.deepEqual(
    cache.commands.map((command) => 'value' in command && Buffer.from(command.value).toString()),
    ['abcd'],
  );
});
