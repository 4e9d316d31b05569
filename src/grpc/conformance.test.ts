import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clientPreface, Flag, FrameType, Setting } from './core/frame.ts';
import { ErrorCode } from './core/http2-error.ts';
import { frame, framesOf, hello, literal, start, u32 } from './test/connection.ts';

/*
 * Tests RFC 9113 section by section. Each case sends raw frames, and expects an error of the stream or of the
 * connection with a certain code, or none. Some cases depend on the state of the stream. They use either a server that
 * answers at once (`answers`) or one that is still processing the request.
 */

const { data, headers, priority, resetStream, settings, pushPromise, ping, goAway, windowUpdate, continuation } =
  FrameType;
const { endStream, endHeaders, padded, ack } = Flag;
const endAll = endStream | endHeaders;

type Outcome = 'fine' | readonly ['connection' | 'stream', code: number];
type Case = readonly [section: string, what: string, outcome: Outcome, ...frames: Buffer[]];

const protocol = ErrorCode.protocolError;
const size = ErrorCode.frameSizeError;
const closed = ErrorCode.streamClosed;
const flow = ErrorCode.flowControlError;

const block = (...fields: (readonly [name: string, value: string])[]): Buffer =>
  Buffer.concat(fields.map(([name, value]) => literal(name, value)));
const pseudo = [
  [':method', 'POST'],
  [':scheme', 'http'],
  [':path', '/x'],
] as const;
const authority = [':authority', 'h:1'] as const;
const post = block(...pseudo);
/** A request without a body, and one whose body follows. */
const whole = (id: number, list = post): Buffer => frame(headers, endAll, id, list);
const open = (id: number, list = post): Buffer => frame(headers, endHeaders, id, list);
const setting = (name: number, value: number): Buffer => hello([name, value]).subarray(clientPreface.length);
const dependsOn = (id: number): Buffer => Buffer.concat([u32(id), Buffer.from([15])]);

/** Single frames, on a server that is still processing all requests. */
const frames: readonly Case[] = [
  ['4.1', 'a frame of an unknown type', 'fine', frame(0x16, 0, 0, Buffer.alloc(8))],
  ['4.1', 'flags that a type does not have', 'fine', frame(ping, 0xfe & ~ack, 0, Buffer.alloc(8))],
  ['4.1', 'the reserved bit of a stream', 'fine', frame(ping, 0, 0x8000_0000, Buffer.alloc(8))],
  ['4.2', 'DATA of the largest size', 'fine', open(1), frame(data, endStream, 1, Buffer.alloc(16_384))],
  ['4.2', 'DATA above the largest size', ['connection', size], open(1), frame(data, 0, 1, Buffer.alloc(16_385))],
  ['4.2', 'HEADERS above the largest size', ['connection', size], frame(headers, endAll, 1, Buffer.alloc(16_385))],
  ['4.3', 'a block that is none', ['connection', ErrorCode.compressionError], whole(1, Buffer.from([0x40]))],
  [
    '4.3',
    'a frame of another type inside a block',
    ['connection', protocol],
    frame(headers, endStream, 1, post),
    frame(priority, 0, 1, dependsOn(0)),
  ],
  ['4.3', 'HEADERS of another stream inside a block', ['connection', protocol], frame(headers, 0, 1, post), whole(3)],
  ['5.1', 'DATA on an idle stream', ['connection', protocol], frame(data, endStream, 1, Buffer.from('test'))],
  ['5.1', 'RST_STREAM on an idle stream', ['connection', protocol], frame(resetStream, 0, 1, u32(8))],
  ['5.1', 'WINDOW_UPDATE on an idle stream', ['connection', protocol], frame(windowUpdate, 0, 1, u32(100))],
  ['5.1', 'CONTINUATION on an idle stream', ['connection', protocol], frame(continuation, endHeaders, 1, post)],
  ['5.1', 'PRIORITY on an idle stream', 'fine', frame(priority, 0, 1, dependsOn(0)), whole(1)],
  ['5.1', 'DATA on a half-closed stream', ['stream', closed], whole(1), frame(data, endStream, 1, Buffer.from('test'))],
  ['5.1', 'HEADERS on a half-closed stream', ['stream', closed], whole(1), whole(1)],
  [
    '5.1',
    'CONTINUATION on a half-closed stream',
    ['connection', protocol],
    whole(1),
    frame(continuation, endHeaders, 1, post),
  ],
  ['5.1', 'WINDOW_UPDATE on a half-closed stream', 'fine', whole(1), frame(windowUpdate, 0, 1, u32(1))],
  ['5.1', 'PRIORITY on a half-closed stream', 'fine', whole(1), frame(priority, 0, 1, dependsOn(0))],
  ['5.1', 'RST_STREAM on a half-closed stream', 'fine', whole(1), frame(resetStream, 0, 1, u32(8))],
  [
    '5.1',
    'DATA after RST_STREAM',
    ['stream', closed],
    open(1),
    frame(resetStream, 0, 1, u32(8)),
    frame(data, endStream, 1, Buffer.from('test')),
  ],
  ['5.1', 'HEADERS after RST_STREAM', ['stream', closed], open(1), frame(resetStream, 0, 1, u32(8)), whole(1)],
  [
    '5.1',
    'CONTINUATION after RST_STREAM',
    ['connection', protocol],
    open(1),
    frame(resetStream, 0, 1, u32(8)),
    frame(continuation, endHeaders, 1, post),
  ],
  [
    '5.1',
    'PRIORITY after RST_STREAM',
    'fine',
    open(1),
    frame(resetStream, 0, 1, u32(8)),
    frame(priority, 0, 1, dependsOn(0)),
  ],
  ['5.1.1', 'a stream of an even number', ['connection', protocol], whole(2)],
  ['5.1.1', 'a stream below the last one that was never opened', ['connection', protocol], whole(5), whole(3)],
  ['5.1.1', 'DATA on a stream below the last one', ['connection', protocol], whole(5), frame(data, 0, 3)],
  [
    '5.3.1 of RFC 7540',
    'HEADERS that depend on themselves',
    ['stream', protocol],
    frame(headers, endAll | Flag.priority, 1, Buffer.concat([dependsOn(1), post])),
  ],
  [
    '5.3.1 of RFC 7540',
    'an open stream that depends on itself',
    ['stream', protocol],
    open(1),
    frame(priority, 0, 1, dependsOn(1)),
  ],
  [
    '5.3.1 of RFC 7540',
    'an idle stream that depends on itself',
    ['connection', protocol],
    frame(priority, 0, 1, dependsOn(1)),
  ],
  ['5.5', 'an unknown frame inside a block', ['connection', protocol], frame(headers, 0, 1, post), frame(0x16, 0, 0)],
  ['6.1', 'DATA on stream 0', ['connection', protocol], frame(data, endStream, 0, Buffer.from('test'))],
  ['6.1', 'DATA with padding', 'fine', open(1), frame(data, endStream | padded, 1, Buffer.from([2, 120, 0, 0]))],
  ['6.1', 'DATA that is all padding', 'fine', open(1), frame(data, endStream | padded, 1, Buffer.from([2, 0, 0]))],
  ['6.1', 'padding as long as DATA', ['connection', protocol], open(1), frame(data, padded, 1, Buffer.from([3, 0, 0]))],
  ['6.2', 'HEADERS on stream 0', ['connection', protocol], whole(0)],
  [
    '6.2',
    'HEADERS with padding',
    'fine',
    frame(headers, endAll | padded, 1, Buffer.concat([Buffer.from([2]), post, Buffer.alloc(2)])),
  ],
  [
    '6.2',
    'padding as long as HEADERS',
    ['connection', protocol],
    frame(headers, endAll | padded, 1, Buffer.from([3, 0, 0])),
  ],
  ['6.3', 'PRIORITY on stream 0', ['connection', protocol], frame(priority, 0, 0, dependsOn(1))],
  ['6.3', 'PRIORITY of four bytes', ['stream', size], open(1), frame(priority, 0, 1, Buffer.alloc(4))],
  ['6.4', 'RST_STREAM on stream 0', ['connection', protocol], frame(resetStream, 0, 0, u32(8))],
  ['6.4', 'RST_STREAM of three bytes', ['connection', size], open(1), frame(resetStream, 0, 1, Buffer.alloc(3))],
  ['6.5', 'SETTINGS on a stream', ['connection', protocol], frame(settings, 0, 1)],
  ['6.5', 'SETTINGS of three bytes', ['connection', size], frame(settings, 0, 0, Buffer.alloc(3))],
  ['6.5', 'an acknowledgement with settings', ['connection', size], frame(settings, ack, 0, Buffer.alloc(6))],
  ['6.5.2', 'ENABLE_PUSH 2', ['connection', protocol], setting(Setting.enablePush, 2)],
  ['6.5.2', 'INITIAL_WINDOW_SIZE 2^31', ['connection', flow], setting(Setting.initialWindowSize, 2 ** 31)],
  ['6.5.2', 'MAX_FRAME_SIZE 16,383', ['connection', protocol], setting(Setting.maxFrameSize, 16_383)],
  ['6.5.2', 'MAX_FRAME_SIZE 2^24', ['connection', protocol], setting(Setting.maxFrameSize, 2 ** 24)],
  ['6.5.2', 'a setting that is not known', 'fine', setting(0xff, 1)],
  ['6.6', 'PUSH_PROMISE', ['connection', protocol], open(1), frame(pushPromise, endHeaders, 1, u32(2))],
  ['6.7', 'PING on a stream', ['connection', protocol], frame(ping, 0, 1, Buffer.alloc(8))],
  ['6.7', 'PING of six bytes', ['connection', size], frame(ping, 0, 0, Buffer.alloc(6))],
  ['6.7', 'the answer to a PING that nobody sent', 'fine', frame(ping, ack, 0, Buffer.alloc(8))],
  ['6.8', 'GOAWAY on a stream', ['connection', protocol], frame(goAway, 0, 1, Buffer.alloc(8))],
  ['6.9', 'WINDOW_UPDATE of 0', ['connection', protocol], frame(windowUpdate, 0, 0, u32(0))],
  ['6.9', 'WINDOW_UPDATE of 0 on a stream', ['stream', protocol], open(1), frame(windowUpdate, 0, 1, u32(0))],
  ['6.9', 'WINDOW_UPDATE of three bytes', ['connection', size], frame(windowUpdate, 0, 0, Buffer.alloc(3))],
  [
    '6.9.1',
    'a window above 2^31 - 1',
    ['connection', flow],
    ...[1, 2].map(() => frame(windowUpdate, 0, 0, u32(2 ** 31 - 1))),
  ],
  [
    '6.9.1',
    'a window above 2^31 - 1 on a stream',
    ['stream', flow],
    open(1),
    ...[1, 2].map(() => frame(windowUpdate, 0, 1, u32(2 ** 31 - 1))),
  ],
  [
    '6.9.2',
    'a setting that takes the window of an open stream above 2^31 - 1',
    ['connection', flow],
    open(1),
    frame(windowUpdate, 0, 1, u32(2 ** 31 - 1 - 65_535)),
    setting(Setting.initialWindowSize, 65_536),
  ],
  [
    '6.10',
    'a block in three frames',
    'fine',
    frame(headers, endStream, 1, post.subarray(0, 3)),
    frame(continuation, 0, 1, post.subarray(3, 9)),
    frame(continuation, endHeaders, 1, post.subarray(9)),
  ],
  [
    '6.10',
    'CONTINUATION after the end of a block',
    ['connection', protocol],
    frame(headers, endStream, 1, post),
    frame(continuation, endHeaders, 1),
    frame(continuation, endHeaders, 1),
  ],
  [
    '6.10',
    'CONTINUATION on stream 0',
    ['connection', protocol],
    frame(headers, 0, 1, post),
    frame(continuation, endHeaders, 0),
  ],
  [
    '6.10',
    'CONTINUATION of another stream',
    ['connection', protocol],
    frame(headers, 0, 1, post),
    frame(continuation, endHeaders, 3),
  ],
  [
    '7',
    'GOAWAY and RST_STREAM with unknown codes',
    'fine',
    open(1),
    frame(resetStream, 0, 1, u32(255)),
    frame(goAway, 0, 0, Buffer.concat([u32(0), u32(255)])),
  ],
];

/**
 * Header lists that make a request malformed. The stream ends with PROTOCOL_ERROR, and no handler is called (§8.1.1).
 */
const malformed: readonly (readonly [section: string, what: string, list: Buffer])[] = [
  ['8.2.1', 'a name in upper case', block(...pseudo, ['X-Test', 'ok'])],
  ['8.2.1', 'a name with a space', block(...pseudo, ['x test', 'ok'])],
  ['8.2.1', 'a name with a colon', block(...pseudo, ['x:test', 'ok'])],
  ['8.2.1', 'an empty name', block(...pseudo, ['', 'ok'])],
  ['8.2.1', 'a value with CR', block(...pseudo, ['x', 'a\rb'])],
  ['8.2.1', 'a value with LF', block(...pseudo, ['x', 'a\nb'])],
  ['8.2.1', 'a value with NUL', block(...pseudo, ['x', 'a\0b'])],
  ['8.2.1', 'a value that begins with a space', block(...pseudo, ['x', ' a'])],
  ['8.2.1', 'a value that ends with a tab', block(...pseudo, ['x', 'a\t'])],
  ['8.2.1', 'a path with LF', block(...pseudo.slice(0, 2), [':path', '/x\n'])],
  ['8.2.2', 'connection', block(...pseudo, ['connection', 'keep-alive'])],
  ['8.2.2', 'keep-alive', block(...pseudo, ['keep-alive', 'timeout=5'])],
  ['8.2.2', 'proxy-connection', block(...pseudo, ['proxy-connection', 'keep-alive'])],
  ['8.2.2', 'transfer-encoding', block(...pseudo, ['transfer-encoding', 'chunked'])],
  ['8.2.2', 'upgrade', block(...pseudo, ['upgrade', 'h2c'])],
  ['8.2.2', 'te with another value than trailers', block(...pseudo, ['te', 'trailers, deflate;q=0.5'])],
  ['8.3', 'a pseudo-header that does not exist', block(...pseudo, [':test', 'ok'])],
  ['8.3', 'a pseudo-header of responses', block(...pseudo, [':status', '200'])],
  ['8.3', 'a pseudo-header after others', block(...pseudo.slice(0, 2), ['x', 'ok'], pseudo[2])],
  ...pseudo.flatMap(
    (field) =>
      [
        ['8.3.1', `no ${field[0]}`, block(...pseudo.filter((one) => one !== field), authority)],
        ['8.3.1', `${field[0]} twice`, block(...pseudo, field)],
        ['8.3.1', `an empty ${field[0]}`, block(...pseudo.filter((one) => one !== field), [field[0], ''])],
      ] as const,
  ),
  ['8.3.1', ':authority twice', block(...pseudo, authority, authority)],
  ['8.3.1', ':authority with a user', block(...pseudo, [':authority', 'me@h:1'])],
  ['8.3.1', 'host that is not :authority', block(...pseudo, authority, ['host', 'other'])],
  ['8.3.1', 'a path without its slash', block(...pseudo.slice(0, 2), [':path', 'x'])],
  ['8.5', 'CONNECT with a path', block([':method', 'CONNECT'], authority, pseudo[2])],
];

const messages: readonly Case[] = [
  ...malformed.map(([section, what, list]): Case => [section, what, ['stream', protocol], whole(1, list)]),
  ['8.1', 'trailers', 'fine', open(1), frame(data, 0, 1, Buffer.from('test')), whole(1, literal('x-test', 'ok'))],
  [
    '8.1',
    'trailers that do not end the stream',
    ['stream', protocol],
    open(1),
    frame(data, 0, 1, Buffer.from('test')),
    open(1, literal('x-test', 'ok')),
  ],
  ['8.1', 'a pseudo-header in trailers', ['stream', protocol], open(1), whole(1, block(pseudo[0]))],
  ['8.2.1', 'a name in upper case in trailers', ['stream', protocol], open(1), whole(1, literal('X', 'ok'))],
  ['8.2.2', 'te: trailers', 'fine', whole(1, block(...pseudo, ['te', 'trailers']))],
  ['8.3.1', 'host that is :authority', 'fine', whole(1, block(...pseudo, authority, ['host', 'H:1']))],
  ['8.3.1', 'OPTIONS of *', 'fine', whole(1, block([':method', 'OPTIONS'], pseudo[1], [':path', '*']))],
  ['8.5', 'CONNECT', 'fine', whole(1, block([':method', 'CONNECT'], authority))],
  ...(
    [
      ['1', ['test'], ['stream', protocol]],
      ['1', ['te', 'st'], ['stream', protocol]],
      ['5', ['test'], ['stream', protocol]],
      ['4', ['test'], 'fine'],
      ['4', ['te', '', 'st'], 'fine'],
      ['0', [''], 'fine'],
      ['4x', ['test'], ['stream', protocol]],
      ['+4', ['test'], ['stream', protocol]],
    ] as const
  ).map(
    ([length, parts, outcome]): Case => [
      '8.1.1',
      `content-length ${length} with a body of ${parts.join('|')}`,
      outcome,
      open(1, block(...pseudo, ['content-length', length])),
      ...parts.map((part, i) => frame(data, i === parts.length - 1 ? endStream : 0, 1, Buffer.from(part))),
    ],
  ),
  ['8.1.1', 'a content-length and no body', ['stream', protocol], whole(1, block(...pseudo, ['content-length', '4']))],
  [
    '8.1.1',
    'a content-length twice',
    ['stream', protocol],
    whole(1, block(...pseudo, ['content-length', '0'], ['content-length', '0'])),
  ],
  [
    '8.1.1',
    'a body that trailers cut off',
    ['stream', protocol],
    open(1, block(...pseudo, ['content-length', '4'])),
    whole(1, literal('x', 'ok')),
  ],
  ['8.4', 'PUSH_PROMISE', ['connection', protocol], frame(pushPromise, endHeaders, 1, u32(2))],
];

/** Frames that arrive after the server has answered. The stream is closed on both sides. */
const afterTheEnd: readonly Case[] = [
  ['5.1', 'DATA on a closed stream', ['connection', closed], whole(1), frame(data, endStream, 1, Buffer.from('test'))],
  ['5.1', 'HEADERS on a closed stream', ['connection', closed], whole(1), whole(1)],
  [
    '5.1',
    'CONTINUATION on a closed stream',
    ['connection', protocol],
    whole(1),
    frame(continuation, endHeaders, 1, post),
  ],
  ['5.1', 'PRIORITY on a closed stream', 'fine', whole(1), frame(priority, 0, 1, dependsOn(0))],
  ['5.1', 'WINDOW_UPDATE on a closed stream', 'fine', whole(1), frame(windowUpdate, 0, 1, u32(1))],
  ['5.1', 'RST_STREAM on a closed stream', 'fine', whole(1), frame(resetStream, 0, 1, u32(8))],
  [
    '5.1',
    'DATA after the end of what the server answered early',
    ['connection', closed],
    open(1),
    frame(data, endStream, 1, Buffer.from('test')),
    frame(data, endStream, 1, Buffer.from('test')),
  ],
];

for (const [name, cases, answers] of [
  ['a frame that breaks HTTP/2 ends its stream or the connection, with the code of RFC 9113', frames, false],
  ['a malformed request ends its stream with PROTOCOL_ERROR and is never served (RFC 9113 §8.1.1)', messages, false],
  ['a stream that has ended on both sides takes no more of a request (RFC 9113 §5.1)', afterTheEnd, true],
] as const)
  test(name, () => {
    for (const [section, what, outcome, ...sent] of cases) {
      const { connection, events } = start();
      for (const bytes of sent) {
        connection.receive(bytes);
        if (answers) for (const { stream } of events.requests) connection.respond(stream, 200, [], [], true);
      }
      const about = `§${section}: ${what}`;
      const written = framesOf(connection.takeOutput());
      const codes = (type: number, at: number): number[] =>
        written
          .filter((one) => one.type === type && one.payload.readUInt32BE(at) !== ErrorCode.noError)
          .map(({ payload }) => payload.readUInt32BE(at));
      const [kind, code] = outcome === 'fine' ? [undefined, undefined] : outcome;
      assert.deepEqual(codes(goAway, 4), kind === 'connection' ? [code] : [], about);
      assert.deepEqual(codes(resetStream, 0), kind === 'stream' ? [code] : [], about);
      assert.equal(connection.isClosed, kind === 'connection', about);
      if (cases === messages && kind === 'stream') {
        assert.deepEqual(events.ended, [], `${about}: its end is not told`);
        assert.equal(events.faults.length, 1, about);
      }
      if (kind === 'connection') continue;
      connection.receive(frame(ping, 0, 0, Buffer.from('and then')));
      assert.equal(framesOf(connection.takeOutput()).at(-1)?.payload.toString(), 'and then', about);
    }
  });

test('settings are applied in order, also to open streams (RFC 9113 §6.5.3, §6.9.2)', () => {
  const { connection, events } = start();
  connection.receive(
    Buffer.concat([
      hello([Setting.initialWindowSize, 100], [Setting.initialWindowSize, 1]).subarray(clientPreface.length),
      whole(1),
    ]),
  );
  const { stream } = events.requests[0]!;
  connection.respond(stream, 200, [], [], false);
  connection.send(stream, Buffer.from('hello'));
  connection.end(stream);
  const sent = (): string[] =>
    framesOf(connection.takeOutput())
      .filter(({ type }) => type === data)
      .map(({ payload, flags }) => `${payload}${flags === endStream ? '.' : ''}`);
  assert.deepEqual(sent(), ['h']);
  connection.receive(setting(Setting.initialWindowSize, 3));
  assert.deepEqual(sent(), ['el']);
  connection.receive(setting(Setting.initialWindowSize, 0));
  connection.receive(frame(windowUpdate, 0, 1, u32(4)));
  assert.deepEqual(sent(), ['l']);
  connection.receive(frame(windowUpdate, 0, 1, u32(1)));
  assert.deepEqual(sent(), ['o', '.']);
});
