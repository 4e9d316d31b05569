import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { ClientHttp2Session } from 'node:http2';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { SharedBudget, systemClock } from '#base';
import { until } from '#testing';
import type { StreamCall, UnaryCall } from './call.ts';
import { GrpcServer } from './server.ts';
import type { Answer } from './service.ts';
import { both, cleanups, client, echo, gather, http2, message, raw, same, spread, start } from './test/server.ts';

/** Starts a server without methods that lets `server` run all calls. Returns its port. */
async function startFront(server: GrpcServer): Promise<number> {
  const otherwise = (path: string, call: StreamCall): void => {
    const relayed = server.run(path, {
      headers: call.metadata.headers,
      deadlineMs: call.deadlineMs,
      peer: call.getPeer(),
      connection: call.connection,
      progress: 0,
      consume: () => {},
      send: (bytes) => call.write(bytes) || true,
      end: (error) => (error ? call.finish(error) : call.end()),
    });
    call.on('data', (bytes: Buffer) => relayed?.receive(bytes));
    call.on('end', () => call.cancelled || relayed?.receiveEnd());
    call.on('cancelled', () => relayed?.cancel());
  };
  const front = new GrpcServer({ otherwise });
  const listener = createServer((socket) => front.accept(socket));
  await once(listener.listen(0, '127.0.0.1'), 'listening');
  cleanups.push(() => {
    front.close(0);
    listener.close();
  });
  return (listener.address() as AddressInfo).port;
}

test('a relayed call gets the same response and the same trailers as a direct one', async () => {
  const { server, port } = await start();
  const sessions: readonly ClientHttp2Session[] = [http2(port), http2(await startFront(server))];
  const one = message(Buffer.from('one'));
  const sizes = Buffer.alloc(8);
  sizes.writeUInt32BE(3);
  sizes.writeUInt32BE(20_000, 4);
  const calls: readonly (readonly [path: string, body: Buffer])[] = [
    ...([
      [echo.path, one],
      [gather.path, Buffer.concat([one, one])],
      [gather.path, Buffer.alloc(0)],
    ] as const),
    ...([
      [spread.path, message(sizes)],
      [both.path, Buffer.concat([one, one, one])],
    ] as const),
    ...([
      ['/test.Echo/Fail', one],
      ['/test.Echo/Throws', one],
      ['/test.Echo/Missing', one],
    ] as const),
    // Too many messages, and too few.
    ...([
      [echo.path, Buffer.concat([one, one])],
      [echo.path, Buffer.alloc(0)],
    ] as const),
  ];
  for (const [path, body] of calls) {
    const [direct, relayed] = await Promise.all(
      sessions.map(async (session) => {
        const { response, trailers, body: answer } = await raw(session, { ':path': path, why: 'asked' }, body);
        const { date: _, ...headers } = { ...response, ...trailers };
        return { headers: { ...headers }, answer };
      }),
    );
    assert.deepEqual(relayed, direct, `${path} with ${body.length} bytes`);
  }
});

test('a relayed call is cancelled with its client', async () => {
  const { server, streams } = await start();
  const front = await startFront(server);
  const call = client(front).makeBidiStreamRequest(both.path, same, same);
  call.on('error', () => {});
  call.write(Buffer.from('x'));
  await once(call, 'data');
  call.cancel();
  await until('the handler knows it', () => streams[0]!.cancelled);
});

test('a relayed call waits for response memory until another client has accepted its response', async () => {
  const answers = new SharedBudget({ maxBytes: 150_000, stallMs: 600_000, clock: systemClock });
  const server = new GrpcServer({ answers });
  cleanups.push(() => server.close(0));
  const respond = (call: UnaryCall, answer: Answer): unknown => {
    try {
      call.admit(100_000);
    } catch (error) {
      return answer(error as Error);
    }
    return answer(null, Buffer.alloc(100_000));
  };
  server.addService({ echo }, { echo: respond });
  let sent = 0;
  const send = (): boolean => {
    sent++;
    return false;
  };
  const origin = {
    headers: [],
    deadlineMs: Infinity,
    peer: '',
    connection: {},
    progress: 0,
    consume() {},
    end() {},
    send,
  };
  const calls = [server.run(echo.path, origin)!, server.run(echo.path, origin)!];
  for (const call of calls) {
    call.receive(Buffer.of(1));
    call.receiveEnd();
  }
  assert.deepEqual([sent, answers.usedBytes], [1, 100_000]);
  calls[0]!.drained();
  await until('the second response is sent', () => sent === 2);
  calls[1]!.cancel();
  assert.equal(answers.usedBytes, 0);
});

test('an invalid message cancels the handler of a relayed stream, so that it can release its resources', () => {
  const server = new GrpcServer({});
  cleanups.push(() => server.close(0));
  const requestDeserialize = (): never => assert.fail('invalid message');
  let stream!: StreamCall;
  server.addService({ both: { ...both, requestDeserialize } }, { both: (call: StreamCall) => (stream = call) });
  const errors: unknown[] = [];
  const origin = { headers: [], deadlineMs: Infinity, connection: {}, end: (error: unknown) => errors.push(error) };
  server.run(both.path, origin as never)!.receive(Buffer.of(1));
  assert.match(JSON.stringify(errors), /invalid message/);
  assert.equal(stream.cancelled, true);
});
