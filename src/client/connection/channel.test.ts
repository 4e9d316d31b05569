import assert from 'node:assert/strict';
import { getEventListeners, once } from 'node:events';
import { createServer as createHttp2Server } from 'node:http2';
import { type AddressInfo, createServer, type Server, Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { realClock, realTimers } from '#base';
import { requestHeaders } from '#grpc/client';
import { turn, until } from '#testing';
import { type ConnectError, wantsTls } from '../errors/connect-fault.ts';
import { Channel } from './channel.ts';
import { dial } from './dial.ts';
import { Resolver } from './resolver.ts';

async function channelTo(t: TestContext, server: Server): Promise<Channel> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const channel = new Channel(`127.0.0.1:${(server.address() as AddressInfo).port}`, undefined);
  t.after(() => {
    channel.close();
    server.close();
  });
  return channel;
}

const connect = (channel: Channel) => channel.connect(Number.POSITIVE_INFINITY, undefined);

test('after a GOAWAY, new calls get a new connection, and close also ends the calls of the old one', async (t) => {
  const server = createHttp2Server().on('stream', (stream) => stream.on('error', () => {}).session!.goaway());
  const channel = await channelTo(t, server);
  const old = await connect(channel);
  const ends: (string | undefined)[] = [];
  const call = old.start(
    requestHeaders('h:1', false)('/s/m'),
    {},
    { message: () => {}, end: (error) => void ends.push(error?.details) },
  );
  t.after(() => call.cancel());
  await until('the GOAWAY has arrived', () => channel.session === undefined);
  assert.notEqual(await connect(channel), old);
  assert.equal(ends.length, 0);
  channel.close();
  assert.deepEqual(ends, ['the client closed the connection']);
});

test('calls during the pause after a failed connection open no new one', async (t) => {
  let connections = 0;
  const server = createServer((socket) => {
    connections++;
    socket.on('error', () => {}).once('data', () => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n'));
  });
  const channel = await channelTo(t, server);
  const startMs = performance.now();
  for (let i = 0; i < 100; i++) await assert.rejects(connect(channel), /does not speak gRPC/);
  // The shortest pause is 80 ms. A slow machine only allows more connections.
  assert.ok(connections <= 1 + (performance.now() - startMs) / 80, `${connections} connections`);
});

test('the reason of a failed connection is kept while the next one has no answer, and not after a success', async (t) => {
  const http2 = createHttp2Server();
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    if (sockets.push(socket.on('error', () => {})) === 1)
      socket.once('data', () => socket.end('HTTP/1.1 400 Bad Request\r\n\r\n'));
  });
  t.after(() => {
    for (const socket of sockets) socket.destroy();
  });
  const channel = await channelTo(t, server);
  const reasonNow = () =>
    channel.connect(0, undefined).then(
      () => 'connected',
      ({ fault }: ConnectError) => fault.reason,
    );
  await assert.rejects(connect(channel), /does not speak gRPC/);
  await until('the second connection is open', async () => {
    assert.equal(await reasonNow(), 'not-grpc');
    return sockets.length === 2;
  });
  assert.equal(await reasonNow(), 'not-grpc');
  http2.emit('connection', sockets[1]);
  (await connect(channel)).close();
  assert.equal(await reasonNow(), 'no-answer');
});

test('a channel does not keep its closed connections', async (t) => {
  const channel = await channelTo(t, createHttp2Server());
  const old = await connect(channel);
  old.close();
  const current = await connect(channel);
  const close = t.mock.method(old, 'close');
  channel.close();
  assert.deepEqual([close.mock.callCount(), current.isUsable], [0, false]);
});

test('a connection attempt leaves no listener at the signal of its channel', async (t) => {
  const server = createHttp2Server();
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const target = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
  const { signal } = new AbortController();
  const attempt = () =>
    dial({ target, proxy: undefined, tls: undefined, resolver: new Resolver(target.host) }, signal, {
      isAwaited: () => true,
      onClose: () => {},
    });
  (await attempt()).close();
  server.close();
  await assert.rejects(attempt(), /refused the connection:/);
  assert.deepEqual(getEventListeners(signal, 'abort'), []);
});

test('a pending TCP connection is given up when no call waits for it, because it keeps the process alive', async (t) => {
  const channel = await channelTo(t, createServer());
  const pending = t.mock.method(Socket.prototype, 'connect', function (this: Socket) {
    return this;
  });
  const timers = t.mock.method(realTimers, 'setInterval');
  const aborting = new AbortController();
  const waiting = channel.connect(Number.POSITIVE_INFINITY, aborting.signal);
  const isDestroyedByCheck = async (): Promise<boolean> => {
    (timers.mock.calls[0]!.arguments[0] as () => void)();
    await turn();
    return (pending.mock.calls[0]!.this as Socket).destroyed;
  };
  assert.equal(await isDestroyedByCheck(), false);
  aborting.abort();
  await assert.rejects(waiting);
  assert.equal(await isDestroyedByCheck(), true);
});

test('a call whose deadline has passed does not start a TLS probe with a negative timeout', async (t) => {
  const server = createServer((socket) => socket.on('error', () => {}).once('data', () => socket.end()));
  const channel = await channelTo(t, server);
  const { mock } = t.mock.method(realTimers, 'setTimeout');
  for (let hasFailed = false; !hasFailed;) {
    const { fault } = (await channel.connect(0, undefined).catch((error) => error)) as ConnectError;
    hasFailed = Boolean(fault.isGuess);
  }
  const negativeDelays = mock.calls.map((call) => Number(call.arguments[1])).filter((ms) => ms < 0);
  assert.deepEqual(negativeDelays, []);
});

for (const ending of ['is aborted', 'reaches its deadline'])
  test(`a call that ${ending} during the TLS probe does not hide the result from later calls`, async (t) => {
    // Control the clock, so that the channel keeps backing off and no deadline passes before the probe starts.
    let nowMs = 0;
    t.mock.method(realClock, 'monotonicMs', () => nowMs);
    const firstDeadlineMs = 60_000;
    const aborting = new AbortController();
    const server = createServer((socket) => {
      socket.on('error', () => {});
      socket.once('data', async (bytes: Buffer) => {
        // The first call reaches its deadline when its connection fails, so it starts no probe.
        nowMs = firstDeadlineMs;
        const isProbe = bytes[0] === 0x16;
        if (!isProbe) return void socket.end();
        if (ending === 'is aborted') aborting.abort();
        await interruptedCall;
        const handshakeFailureAlert = Buffer.of(0x15, 3, 3, 0, 2, 2, 40);
        socket.end(handshakeFailureAlert);
      });
    });
    const channel = await channelTo(t, server);
    await assert.rejects(channel.connect(firstDeadlineMs, undefined));
    const deadlineMs = ending === 'is aborted' ? Number.POSITIVE_INFINITY : nowMs + 1;
    const interruptedCall = assert.rejects(channel.connect(deadlineMs, aborting.signal));
    await interruptedCall;
    await assert.rejects(connect(channel), { fault: wantsTls });
  });
