import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import { isFullRun } from '#testing';
import { Flag, FrameType, Setting } from '../core/frame.ts';
import { frame, literal, u32 } from '../test/connection.ts';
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
import { ResponseReader } from './response-reader.ts';

const { data, headers, continuation, goAway, pushPromise, resetStream, windowUpdate } = FrameType;
const body = (bytes: Buffer, flags = 0): Buffer => frame(data, flags, 1, bytes);
const withHeader = (name: string, value: string): Buffer => Buffer.concat([grpcHead, literal(name, value)]);

test('an invalid response fails its call with a description, and other calls continue', async () => {
  const large = Buffer.concat([
    Buffer.of(0x88, 0x40),
    literal('x', 'y'.repeat(100)).subarray(1),
    Buffer.alloc(600, 0xbe),
  ]);
  const cases: [Buffer[], RegExp][] = [
    [[body(prefixed('x'))], /DATA before the headers/],
    [[head(1, literal('a', 'b'))], /:status is missing/],
    [[head(1, literal(':status', '101'))], /:status is missing or invalid/],
    [[head(1, Buffer.of(0x88, 0x84))], /pseudo-headers other than/],
    [[head(1, withHeader('Upper', 'x'))], /not a valid lowercase header name/],
    [[head(1, literal(':status', '100'), Flag.endStream)], /interim response must not end/],
    [[head(1, large)], /header list exceeds 65536 bytes/],
    [[head(1), head(1, literal('a', 'b'))], /must end the stream/],
    [[head(1), head(1, Buffer.of(0x88), Flag.endStream)], /":status" is not a valid lowercase header name/],
    [[head(1, withHeader('content-length', '2')), body(prefixed('x'))], /differs from its content-length/],
    [[head(1), body(Buffer.from('<html>'))], /neither 0 nor 1/],
    [[head(1), body(Buffer.of(1, 0, 0, 0, 0))], /compressed/],
    [[head(1), body(Buffer.of(0, 255, 255, 255, 255))], /larger than 4194304 bytes/],
    [[head(1), body(prefixed('abc').subarray(0, 6)), trailers(1)], /in the middle of a message/],
    [[head(1), body(prefixed('a')), body(prefixed('b'))], /more than one message/],
    [[head(1), trailers(1)], /no message/],
    [[head(1), body(prefixed('a'), Flag.endStream)], /HTTP status 200 and no gRPC status/],
    [[head(1, literal(':status', '503'))], /^14 .*HTTP status 503/],
    [[head(1, withHeader('grpc-status', '0x0'), Flag.endStream)], /^2 /],
    [[frame(windowUpdate, 0, 1, u32(2 ** 31 - 1))], /window exceeds/],
  ];
  for (const [frames, expected] of cases) {
    const server = await connected();
    const [broken, other] = [server.call(), server.call()];
    await server.send(...frames, response(3, 'ok'));
    assert.match(await broken, /^\d+ unknown: /);
    assert.match(await broken, expected);
    assert.deepEqual([await other, server.session.connection.size], ['ok', 0]);
  }
});

test('a connection error fails all calls with a description, and the server gets a GOAWAY (RFC 9113 §5.4.1)', async () => {
  const cases: [Buffer[], RegExp][] = [
    [[Buffer.from('HTTP/1.1 400 Bad Request\r\n\r\n')], /frame is \d+ bytes/],
    [[frame(pushPromise, Flag.endHeaders, 1, u32(2))], /push is disabled/],
    [[settings([Setting.enablePush, 1])], /SETTINGS_ENABLE_PUSH/],
    [[head(2)], /HEADERS on stream 2/],
    [[head(5)], /never opened/],
    [[frame(data, 0, 2)], /never opened/],
    [[frame(resetStream, 0, 2, u32(0))], /never opened/],
    [[head(1, Buffer.of(0xff, 0x10))], /invalid header block/],
    [[frame(headers, 0, 1), ...Array.from({ length: 70 }, () => frame(continuation, 0, 1))], /64 frames/],
  ];
  for (const [frames, expected] of cases) {
    const server = await connected();
    const results = [server.call(), server.call()];
    await server.send();
    const last = (await server.send(...frames)).at(-1)!;
    assert.deepEqual([last.type, last.payload.readUInt32BE(0), server.socket.destroyed], [goAway, 0, true]);
    for (const result of await Promise.all(results)) {
      assert.match(result, /^14 unknown: the server violated the HTTP\/2 protocol: /);
      assert.match(result, expected);
    }
  }
});

test('no call is sent before the settings of the server', async () => {
  const server = new ScriptedServer();
  const result = server.call();
  await server.send(frame(FrameType.settings, Flag.ack, 0));
  assert.match(await result, /^14 unprocessed: the server violated/);
});

test('a false length reserves little memory', (t) => {
  const allocate = t.mock.method(Buffer, 'allocUnsafe');
  const start = Buffer.concat([Buffer.of(0), u32(2 ** 28), Buffer.alloc(100)]);
  assert.deepEqual(new ResponseReader(2 ** 28).read(start), []);
  assert.ok(allocate.mock.calls.every(({ arguments: [bytes] }) => bytes <= 65_536));
});

test('random input never causes an exception, ends every call, and gives no call the response of another', async () => {
  let answered = 0;
  for (let seed = 0; seed < (isFullRun ? 5_000 : 300); seed++) {
    const random = new SeededRandom(seed);
    const server = await connected([Setting.maxConcurrentStreams, 8], [Setting.initialWindowSize, random.below(200)]);
    const results: Promise<string>[] = [];
    for (let i = 0; i < 30 && !server.socket.destroyed; i++) {
      results.push(server.call({}, Buffer.alloc(random.below(100))));
      const id = 1 + 2 * random.below(Math.min(results.length, 8));
      const noise = Array.from({ length: [0, 4, 5, 6, 8, random.below(60)][random.below(6)]! }, () =>
        random.below(256),
      );
      const choices = [
        () => frame(random.below(11), random.below(256), random.below(3) === 0 ? 0 : id, Buffer.from(noise)),
        () => response(id, `${id}`),
        () => head(id),
        () => trailers(id),
        () => frame(windowUpdate, 0, id, u32(random.below(100))),
        () => frame(resetStream, 0, id, u32(random.below(15))),
        () => settings([1 + random.below(4), random.below(2) * random.below(5_000)]),
      ];
      const bytes = choices[random.below(choices.length)]!();
      // The first bytes of a frame are damaged, never the text of a response.
      if (random.below(20) === 0) bytes[random.below(5)] = random.below(256);
      const cut = random.below(bytes.length);
      await server.send(bytes.subarray(0, cut), bytes.subarray(cut));
      assert.ok(server.session.connection.size <= results.length);
    }
    server.socket.push(null);
    for (const [at, result] of (await Promise.all(results)).entries()) {
      if (result === `${1 + 2 * at}`) answered++;
      else assert.match(result, /^\d+ (unknown|unprocessed): /, `seed ${seed}`);
    }
    assert.deepEqual([server.session.connection.waitingBytes, server.isReferenced], [0, false]);
  }
  assert.ok(answered > 100);
});
