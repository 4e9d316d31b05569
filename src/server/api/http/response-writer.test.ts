import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { test } from 'node:test';
import { isLent, lendBuffer } from '#base';
import { HandClock, until } from '#testing';
import { ClientResources } from '../client-resources.ts';
import { ResponseWriter } from './response-writer.ts';

test('a part of a response is reused only after the socket has sent it', async () => {
  const stream = new Duplex({ read: () => {}, write: (_chunk, _encoding, done) => done() });
  // Only a socket of the operating system has a handle.
  const socket = Object.assign(stream, { _handle: {} }) as unknown as Socket;
  const writer = new ResponseWriter(socket, new ClientResources({ maxBytes: 1_000_000, clock: new HandClock() }));
  const part = lendBuffer(10_000);
  socket.cork();
  writer.send('HTTP/1.1 200 OK\r\n\r\n', { length: part.length, parts: Iterator.from([part]) });
  assert.ok(isLent(part));
  socket.uncork();
  await until('the part is in the pool', () => !isLent(part));
});
