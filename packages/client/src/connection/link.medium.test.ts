import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';
import { afterEach, test } from 'node:test';
import { cacheServiceV1, v1GetRequest } from '@dcache/protocol';
import { eventually, freePort } from '@dcache/testing';
import { FakeServer } from '#test/fake-server.js';
import { Client } from '../client.js';
import { Link } from './link.js';

const started: { stop(): Promise<void> }[] = [];

afterEach(async () => {
  for (const one of started.splice(0).reverse()) await one.stop();
});

async function start(name: string): Promise<FakeServer> {
  const fake = await new FakeServer(name).start();
  started.push(fake);
  return fake;
}

test('a link that is retired while it connects completes its waiting call, then closes', async () => {
  const fake = await start('n0');
  const connection = fake.nextConnection();
  const link = new Link(fake.address, { tls: undefined, token: undefined });
  const limit = { deadlineMs: performance.now() + 10_000, signal: undefined };
  const answer = link.call(cacheServiceV1.get, v1GetRequest(new Uint8Array(1), undefined), {
    ...limit,
    connectByMs: limit.deadlineMs,
  });
  link.retire();
  await answer;
  assert.equal(fake.gets, 1);
  const socket = await connection;
  if (!socket.closed) await once(socket, 'close');
});

test('a server that has left the cluster still returns the requested snapshot', async () => {
  const [first, gone] = [await start('n0'), await start('n1')];
  first.servers = [first.info(true), gone.info()];
  gone.servers = [first.info(true)];
  const client = new Client({ address: first.address });
  started.push({ stop: () => client.close() });
  await client.servers();
  first.onServers.push('stopping');
  // The fake server does not support snapshots. Its error shows that it received the request.
  await assert.rejects(
    async () => {
      for await (const _ of client.admin.saveSnapshot()) assert.fail('there is none');
    },
    { code: 'unsupported' },
  );
  assert.ok(gone.connections > 0);
});

test('an aborted attempt was not sent while connections fail, but may have been sent after that', async () => {
  const fake = await start('n0');
  const port = await freePort();
  const link = new Link(`127.0.0.1:${port}`, { tls: undefined, token: undefined });
  started.push({ stop: async () => link.close() });
  const get = (signal?: AbortSignal) =>
    link.call(cacheServiceV1.get, v1GetRequest(new Uint8Array(1), undefined), {
      deadlineMs: performance.now() + 10_000,
      signal,
    });
  const kindAfterAbort = () => {
    const aborting = new AbortController();
    const result = get(aborting.signal).catch(({ failure }) => `${failure.error.code}, ${failure.kind}`);
    // At this time, the link has the call, and has not reported its result.
    aborting.abort();
    return result;
  };
  await assert.rejects(get(), /ECONNREFUSED/);
  assert.equal(await kindAfterAbort(), 'aborted, undone');

  const proxy = createServer((socket) =>
    pipeline(socket, connect(Number(fake.address.split(':')[1]), '127.0.0.1'), socket, () => {}),
  );
  started.push({ stop: async () => void proxy.close() });
  proxy.listen(port, '127.0.0.1');
  await eventually('it connects', () => get().then(() => true));
  assert.equal(await kindAfterAbort(), 'aborted, unknown');
});
