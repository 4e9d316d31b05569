import assert from 'node:assert/strict';
import { getEventListeners } from 'node:events';
import { test } from 'node:test';
import { turn } from '#testing';
import { Flag, FrameType, maxStreamId, Setting } from '../core/frame.ts';
import { ErrorCode } from '../core/http2-error.ts';
import { statusHeaders } from '../status.ts';
import { type Frame, frame, literal, u32 } from '../test/connection.ts';
import {
  connected,
  grpcHead,
  head,
  prefixed,
  response,
  ScriptedServer,
  settings,
  trailers,
} from '../test/scripted-server.ts';
import { clientStreamCall, serverStreamCall } from './call-kinds.ts';
import { PingInterval } from './client-keepalive.ts';

const { data, headers, continuation, resetStream, goAway, ping, windowUpdate } = FrameType;
const idsOf = (frames: readonly Frame[], type: number): number[] =>
  frames.filter((one) => one.type === type).map(({ stream }) => stream);
const bytesOf = (frames: readonly Frame[]): number =>
  frames.reduce((sum, one) => sum + (one.type === data ? one.payload.length : 0), 0);
const goAwayFrame = (last: number, code: number = ErrorCode.noError, reason = ''): Buffer =>
  frame(goAway, 0, 0, Buffer.concat([u32(last), u32(code), Buffer.from(reason)]));

test('a small call is two frames, and keeps the process alive only until its response', async () => {
  const server = await connected();
  assert.equal(server.isReferenced, false);
  const { signal } = new AbortController();
  const result = server.call({ signal, deadlineMs: server.clock.monotonicMs() + 1_500 });
  assert.equal(server.isReferenced, true);
  const [first, second, ...rest] = await server.send();
  assert.match(first!.payload.toString('latin1'), /grpc-timeout.1500m$/s);
  assert.deepEqual([second!.flags, second!.payload, rest], [Flag.endStream, prefixed('request'), []]);
  assert.deepEqual(await server.send(response(1, 'ok')), []);
  assert.equal(await result, 'ok');
  assert.deepEqual([server.isReferenced, getEventListeners(signal, 'abort')], [false, []]);
});

test('padding, CONTINUATION, interim responses and any division into frames and reads are accepted', async () => {
  for (const [message, readBytes] of [
    ['', 1],
    ['some text', 1],
    ['some text', 40],
  ] as const) {
    const server = await connected();
    const result = server.call();
    const padded = (bytes: Buffer): Buffer => Buffer.concat([Buffer.of(3), bytes, Buffer.alloc(3)]);
    const bytes = Buffer.concat([
      head(1, literal(':status', '103')),
      frame(headers, Flag.padded, 1, padded(grpcHead.subarray(0, 5))),
      frame(continuation, Flag.endHeaders, 1, grpcHead.subarray(5)),
      frame(0xee, 0xff, 1, Buffer.alloc(5)),
      ...[...prefixed(message)].map((byte) => frame(data, Flag.padded, 1, padded(Buffer.of(byte)))),
      trailers(1),
    ]);
    for (let at = 0; at < bytes.length; at += readBytes) await server.send(bytes.subarray(at, at + readBytes));
    assert.equal(await result, message);
  }
});

test('calls above the limit of streams wait in order, and were not sent if they end there (RFC 9113 §5.1.2)', async () => {
  const server = await connected([Setting.maxConcurrentStreams, 1]);
  const aborting = new AbortController();
  const limits = [{}, { signal: aborting.signal }, { deadlineMs: server.clock.monotonicMs() + 100 }, {}, {}];
  const results = limits.map((limit) => server.call(limit));
  assert.deepEqual(idsOf(await server.send(), headers), [1]);
  aborting.abort();
  server.clock.pass(100);
  assert.match(await results[1]!, /^1 unprocessed/);
  assert.match(await results[2]!, /^4 unprocessed/);
  assert.deepEqual(idsOf(await server.send(response(1, 'a')), headers), [3]);
  assert.deepEqual(idsOf(await server.send(settings([Setting.maxConcurrentStreams, 2])), headers), [5]);
  await server.send(response(5, 'c'), response(3, 'b'));
  assert.deepEqual(await Promise.all([results[0], results[3], results[4]]), ['a', 'b', 'c']);
});

test('a deadline resets the stream, and its late response still updates the header table', async () => {
  const server = await connected();
  const late = server.call({ deadlineMs: server.clock.monotonicMs() + 100 });
  const next = server.call();
  server.clock.pass(100);
  assert.match(await late, /^4 unknown/);
  assert.deepEqual(idsOf(await server.send(), resetStream), [1]);
  const indexed = Buffer.concat([Buffer.of(0x40), literal('grpc-status', '0').subarray(1)]);
  const body = (id: number): Buffer => Buffer.concat([head(id), frame(data, 0, id, prefixed('ok'))]);
  await server.send(body(1), head(1, indexed, Flag.endStream), body(3), head(3, Buffer.of(0x80 + 62), Flag.endStream));
  assert.equal(await next, 'ok');
});

test('after a GOAWAY, accepted calls complete, and the others fail (RFC 9113 §6.8)', async () => {
  const server = await connected([Setting.maxConcurrentStreams, 2]);
  const [accepted, excluded, queued] = [server.call(), server.call(), server.call()];
  await server.send(goAwayFrame(maxStreamId));
  assert.equal(server.session.isUsable, false);
  await server.send(goAwayFrame(1));
  assert.match(await excluded, /^14 unknown: the server refused/);
  for (const result of [queued, server.call()]) assert.match(await result, /^14 unprocessed/);
  assert.deepEqual(idsOf(await server.send(response(1, 'ok')), goAway), [0]);
  assert.deepEqual([await accepted, server.socket.destroyed], ['ok', true]);
});

test('a sent call never counts as unprocessed, because a proxy may have forwarded it', async () => {
  const reset = (code: number): Buffer => frame(resetStream, 0, 1, u32(code));
  const cases: [Buffer[], RegExp][] = [
    [[reset(ErrorCode.refusedStream)], /^14 unknown/],
    [[head(1), reset(ErrorCode.refusedStream)], /^14 unknown/],
    [[head(1), goAwayFrame(0)], /^14 unknown/],
    [[reset(ErrorCode.cancel)], /^1 unknown/],
    [[reset(ErrorCode.enhanceYourCalm)], /^13 unknown: .* ENHANCE_YOUR_CALM$/],
    [[reset(ErrorCode.http11Required)], /^13 unknown: .* HTTP_1_1_REQUIRED$/],
    [[goAwayFrame(1, ErrorCode.internalError, 'why\n')], /^14 unknown: .* INTERNAL_ERROR: why\?$/],
    [[], /^14 unknown: the connection was closed$/],
  ];
  for (const [frames, expected] of cases) {
    const server = await connected();
    const result = server.call();
    await server.send(...frames);
    server.socket.push(null);
    assert.match(await result, expected);
  }
});

test('the connection closes after the call with the last stream id (RFC 9113 §5.1.1)', async () => {
  const server = new ScriptedServer({ firstStream: maxStreamId - 2 });
  await server.send(settings());
  const results = [server.call(), server.call()];
  assert.equal(server.session.isUsable, false);
  assert.match(await server.call(), /^14 unprocessed/);
  assert.deepEqual(idsOf(await server.send(), headers), [maxStreamId - 2, maxStreamId]);
  await server.send(response(maxStreamId, 'b'), response(maxStreamId - 2, 'a'));
  assert.deepEqual([await Promise.all(results), server.socket.destroyed], [['a', 'b'], true]);
});

test('a request stays within the windows, and an early response ends it (RFC 9113 §6.9.2, §8.1)', async () => {
  const server = await connected([Setting.initialWindowSize, 10]);
  const result = server.call({}, Buffer.alloc(200_000));
  assert.equal(bytesOf(await server.send()), 10);
  assert.equal(
    bytesOf(await server.send(settings([Setting.initialWindowSize, 0]), frame(windowUpdate, 0, 1, u32(15)))),
    5,
  );
  assert.equal(bytesOf(await server.send(frame(windowUpdate, 0, 1, u32(1_000_000)))), 65_535 - 15);
  assert.deepEqual(idsOf(await server.send(response(1, 'enough')), resetStream), [1]);
  assert.deepEqual([await result, server.session.connection.waitingBytes], ['enough', 0]);
});

test('a reader that does not continue gives the server no more window', async () => {
  const server = await connected();
  const messages = serverStreamCall(server.setup(), Buffer.alloc(0));
  const first = messages.next();
  const frames = Array.from({ length: 60 }, () => frame(data, 0, 1, prefixed(Buffer.alloc(16_000))));
  assert.deepEqual(idsOf(await server.send(head(1), ...frames), windowUpdate), []);
  await first;
  for (let i = 1; i < frames.length; i++) await messages.next();
  const last = messages.next();
  assert.deepEqual(idsOf(await server.send(), windowUpdate), [1]);
  await server.send(trailers(1));
  assert.equal((await last).done, true);
});

test('the window of a stream grows only by the bytes that were read, however often the reader pauses', async () => {
  const server = await connected();
  const messages = serverStreamCall(server.setup(), Buffer.alloc(0));
  const message = prefixed(Buffer.alloc(16_000));
  let next = messages.next();
  await server.send(head(1));
  let grantedBytes = 0;
  for (let sent = 1; sent <= 80; sent++) {
    const frames = await server.send(frame(data, 0, 1, message));
    await next;
    next = messages.next();
    for (const { type, stream, payload } of [...frames, ...(await server.send())])
      if (type === windowUpdate && stream === 1) grantedBytes += payload.readUInt32BE(0);
    assert.ok(grantedBytes <= sent * message.length, `${grantedBytes} bytes after ${sent} messages`);
  }
  assert.ok(grantedBytes > 0);
  await server.send(trailers(1));
  assert.equal((await next).done, true);
});

test('while a server with large windows does not read, uploads and new calls wait', async () => {
  const server = await connected([Setting.initialWindowSize, 2 ** 30]);
  await server.send(frame(windowUpdate, 0, 0, u32(2 ** 30)));
  server.isReading = false;
  let taken = 0;
  const source = async function* (): AsyncGenerator<Buffer> {
    for (; taken < 20; taken++) yield Buffer.alloc(100_000);
  };
  const upload = clientStreamCall(server.setup(), source());
  await server.send();
  const waiting = server.call({ deadlineMs: server.clock.monotonicMs() + 100 });
  server.clock.pass(100);
  assert.match(await waiting, /^4 unprocessed/);
  assert.equal(taken, 0);
  server.resumeReading();
  while (taken < 20) await server.send();
  await server.send(response(1, 'ok'));
  assert.equal(String(await upload), 'ok');
});

test('a server that sends PINGs without reading the replies is disconnected', async () => {
  const server = await connected();
  const result = server.call();
  server.isReading = false;
  const pings = Buffer.concat(Array.from({ length: 4_000 }, () => frame(ping, 0, 0, Buffer.alloc(8))));
  for (let i = 0; i < 6; i++) await server.send(pings);
  assert.match(await result, /^14 unknown: .*with unread acknowledgements/);
});

test('a silent server gets a PING after 15 seconds, only during calls, and has 5 seconds to answer', async () => {
  const server = await connected();
  const pingsIn = async (seconds: number): Promise<number> => {
    let count = 0;
    for (let at = 0; at < seconds; at += 5) {
      server.clock.pass(5_000);
      count += idsOf(await server.send(), ping).length;
    }
    return count;
  };
  assert.equal(await pingsIn(60), 0);
  const result = server.call();
  assert.deepEqual(idsOf(await server.send(), ping), [0], 'the PING that was due');
  await server.send(frame(ping, Flag.ack, 0, Buffer.alloc(8)));
  assert.deepEqual([await pingsIn(10), await pingsIn(5), server.session.isUsable], [0, 1, true]);
  await pingsIn(5);
  assert.equal(await result, '14 unknown: the server did not respond to a PING');
  assert.equal(server.clock.pendingTimers, 0);
});

test('a connection without calls closes within an hour', async () => {
  const server = await connected();
  await Promise.all([server.call(), server.send(response(1, 'ok'))]);
  server.clock.pass(1_800_000);
  assert.equal(server.session.isUsable, true);
  server.clock.pass(1_800_000);
  assert.equal(server.socket.destroyed, true);
});

test("after an idle time or a freeze, the server's own PINGs do not hide a lost connection", async () => {
  for (const idleMs of [15_000, 22_000, 58_000, 61_000]) {
    const server = await connected();
    const serverPing = frame(ping, 0, 0, Buffer.alloc(8));
    server.clock.pass(idleMs);
    await server.send(serverPing);
    const result = server.call();
    await server.send(serverPing);
    server.clock.pass(5_000);
    await server.send();
    assert.equal(server.session.isUsable, false);
    assert.match(await result, /did not respond to a PING/);
  }
});

test('a response may have spaces around a header value and a rewritten content type, and our server sends no such spaces', async () => {
  const server = await connected();
  const result = server.call();
  const block = Buffer.concat([Buffer.of(0x88), literal('content-type', 'text/plain'), literal('x', ' y; ')]);
  await server.send(
    head(1, block),
    frame(data, 0, 1, prefixed('ok')),
    head(1, literal('grpc-status', '0 '), Flag.endStream),
  );
  assert.equal(await result, 'ok');
  assert.equal(statusHeaders({ code: 5, details: ' a b ' })[3], '%20a b%20');
});

test('a small call starts while a large request keeps a slow socket full', async () => {
  const server = await connected([Setting.initialWindowSize, 2 ** 30], [Setting.maxFrameSize, 2 ** 24 - 1]);
  server.isReading = false;
  void server.call({}, Buffer.alloc(4_000_000));
  server.socket.emit('data', frame(windowUpdate, 0, 0, u32(2 ** 30)));
  await turn();
  void server.call();
  server.resumeReading();
  const frames = await server.send();
  const small = frames.findIndex(({ type, stream }) => type === data && stream === 3);
  assert.ok(small > 0 && bytesOf(frames.slice(0, small)) < 600_000);
  assert.ok(bytesOf(frames) > 4_000_000);
  server.session.close();
});

test('calls on a lost connection do not touch its socket', async () => {
  const server = await connected();
  server.session.close();
  server.isReferenced = true;
  await server.call({ signal: AbortSignal.abort() });
  assert.equal(server.isReferenced, true);
});

test('after too_many_pings, the next connection waits twice as long before a PING', async () => {
  const pingInterval = new PingInterval();
  for (const [silenceMs, reason] of [
    [15_000, 'overload'],
    [15_000, 'too_many_pings'],
    [30_000, 'too_many_pings'],
    [60_000, ''],
  ] as const) {
    const server = new ScriptedServer({ pingInterval });
    await server.send(settings());
    const pings = [];
    for (const ms of [silenceMs - 1, 1]) {
      server.clock.pass(ms);
      void server.call();
      pings.push(idsOf(await server.send(), ping).length);
    }
    assert.deepEqual(pings, [0, 1]);
    await server.send(goAwayFrame(0, ErrorCode.enhanceYourCalm, reason));
  }
});

test('a deadline in the past sets no negative timer, about which Node.js would warn', async (t) => {
  const server = await connected();
  const { mock } = t.mock.method(server.clock, 'after');
  void server.call({ deadlineMs: server.clock.monotonicMs() - 10 });
  assert.equal(Math.min(...mock.calls.map((call) => call.arguments[0])), 0);
});

test('a fast upload shortens the time that the next one may take, until one fails', async () => {
  const server = await connected();
  const upload = (): number => {
    void server.call({ isMovable: true, deadlineMs: server.clock.monotonicMs() + 1_000 }, Buffer.alloc(16_000));
    return server.session.uploadMs;
  };
  const initialMs = upload();
  server.clock.pass(10);
  await server.send(response(1, 'ok'));
  assert.deepEqual([initialMs, Math.round(upload())], [500, 30]);
  server.clock.pass(1_000);
  assert.equal(upload(), initialMs);
});
