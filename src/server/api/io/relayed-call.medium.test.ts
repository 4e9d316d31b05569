/** Streams of gRPC, which an I/O thread relays to the main thread. */

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { connect } from 'node:net';
import { type TestContext, test } from 'node:test';
import { ClientSession, clientStreamCall, duplexCall, requestHeaders, serverStreamCall, unaryCall } from '#grpc/client';
import {
  adminService,
  cacheServiceV1,
  fromV1NearResponse,
  type GrpcMethod,
  v1GetNearRequest,
  v1NearRequest,
  v1SnapshotRestoreRequest,
  v1SnapshotSaveRequest,
  v1WatchRequest,
} from '#protocol';
import { until } from '#testing';
import { OpenWatch } from '../../replica/watch/watch-service.ts';
import { command, portOf, noThreads as skip, started, Wire } from '../../test/thread-node.ts';

/** A relay that stalls would otherwise wait for the time limit of the whole file. */
const options = { skip, timeout: 60_000 };

async function start(t: TestContext) {
  const server = await started({ ioThreads: 1 });
  const session = new ClientSession(connect(portOf(server), '127.0.0.1'));
  const wire = new Wire(portOf(server));
  t.after(() => {
    session.close();
    wire.close();
    return server.stop();
  });
  const callOf = <Request, Response>(method: GrpcMethod<Request, Response>) => ({
    session,
    method,
    headers: requestHeaders('localhost', false)(method.path),
  });
  return { wire, callOf };
}

test('a watch reports more changes than the relay holds, and is closed when its client cancels', options, async (t) => {
  const { wire, callOf } = await start(t);
  const watch = serverStreamCall(callOf(cacheServiceV1.watch), v1WatchRequest({ prefix: Buffer.from('w') }, ''));
  await watch.next();
  const close = t.mock.method(OpenWatch.prototype, 'close');
  for (let round = 0; round < 4; round++) {
    const keys = Array.from({ length: 100 }, (_, at) => `w${round}-${at}`.padEnd(1_000, '.'));
    await wire.send(...keys.map((key) => command('SET', key, 'v')));
    const told: string[] = [];
    while (told.length < keys.length)
      for (const { key } of (await watch.next()).value.changes) told.push(Buffer.from(key).toString());
    assert.deepEqual(told, keys);
  }
  assert.equal(close.mock.callCount(), 0);
  await watch.return(undefined);
  await until('the main thread has closed the watch', () => close.mock.callCount() > 0);
});

test('a near cache gets a lease, may keep an entry, and is told when it changes', options, async (t) => {
  const { wire, callOf } = await start(t);
  await wire.send(command('SET', 'k', 'old'));
  const news: ReturnType<typeof fromV1NearResponse>[] = [];
  const ended = duplexCall(callOf(cacheServiceV1.near), (send) => {
    send(v1NearRequest({ leaseRequestId: 1, acknowledgedId: 0 }));
    return (response) => {
      news.push(fromV1NearResponse(response));
      send(v1NearRequest({ leaseRequestId: news.length + 1, acknowledgedId: Number(response.number) }));
    };
  });
  // The call lasts until its connection is closed.
  ended.catch(() => {});
  await until('it has a lease', () => news.some(({ leaseMs }) => leaseMs > 0));
  const request = v1GetNearRequest(Buffer.from('k'), news[0]!.cacheId);
  const { entry } = await until('it may keep the entry', async () => {
    const response = await unaryCall(callOf(cacheServiceV1.getNear), request);
    return response.keep && response;
  });
  assert.equal(Buffer.from(entry!.value).toString(), 'old');
  await wire.send(command('SET', 'k', 'new'));
  await until('it is told', () => news.some(({ keys }) => keys.some((key) => Buffer.from(key).toString() === 'k')));
});

test('a snapshot that is larger than the relay holds is saved and restored', options, async (t) => {
  const { wire, callOf } = await start(t);
  const keys = ['a', 'b', 'c', 'd'];
  await wire.send(...keys.map((key) => command('SET', key, randomBytes(500_000))));
  const before = await wire.send(command('MGET', ...keys));
  const chunks: Uint8Array[] = [];
  for await (const { data } of serverStreamCall(callOf(adminService.snapshotSave), v1SnapshotSaveRequest(undefined)))
    chunks.push(data);
  await wire.send(command('FLUSHALL'));
  const file = Buffer.concat(chunks);
  async function* requests() {
    for (let at = 0; at < file.length; at += 50_000)
      yield v1SnapshotRestoreRequest(file.subarray(at, at + 50_000), at === 0);
  }
  const { restored } = await clientStreamCall(callOf(adminService.snapshotRestore), requests());
  assert.equal(Number(restored), keys.length);
  assert.ok((await wire.send(command('MGET', ...keys))) === before, 'the values are the same');
});
