import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { after, before, test } from 'node:test';
import { crc32 } from 'node:zlib';
import { ByteWriter, SeededRandom, silentLogger, utf8 } from '#base';
import { CommandType, UpdateType } from '#protocol';
import { encodeRelayMessages, RelayTopic } from '#protocol/commands';
import { encodeMessages, type Message, MessageType, makeMessage } from '#raft';
import { until } from '#testing';
import { Server } from '../../node/server.ts';
import { encodeForwardRequest, encodeForwardResponse } from './forward-codec.ts';
import { ForwardFrame } from './forwarder.ts';
import { dialPeer } from './peer-socket.ts';

/** The Raft id of the peer that sends the frames. */
const peerId = 4_242;
const fatal: Error[] = [];
const errors: string[] = [];
const logger = {
  ...silentLogger,
  error: (_: object, message?: string) => void errors.push(message ?? ''),
};
const server = new Server(
  { id: 'node1', addr: '127.0.0.1:0', rpcPort: 0, bootstrap: true, resp: true },
  { logger, onFatal: (error) => void fatal.push(error) },
);
let selfId = 0;

before(async () => {
  await server.start();
  await until('the node leads', () => server.isReady);
  selfId = server.status().raftId;
});

after(() => server.stop());

/** Opens a connection as a peer of the same cluster. */
async function dial(): Promise<Socket> {
  const [host, port] = server.rpcAddr.split(':');
  const self = { id: peerId, name: 'peer', cluster: server.status().cluster };
  const { socket } = await dialPeer({ host: host!, port: Number(port) }, selfId, self);
  return socket.resume();
}

/** A frame as `net/frame.ts` of the Raft package defines it. */
function frame(kind: number, payload: Uint8Array): Uint8Array {
  return new ByteWriter()
    .u32(payload.length + 1)
    .u8(kind)
    .raw(payload)
    .copy();
}

function raft(type: MessageType, fields: Partial<Message> = {}): Uint8Array {
  return encodeMessages([makeMessage(type, selfId, { from: peerId, term: 1, ...fields })]);
}

/** A piece of a snapshot: version, type, transfer, sequence, checksum, body. */
function piece(type: number, sequence: number, body: Uint8Array): Uint8Array {
  return new ByteWriter().u8(1).u8(type).varint(7).varint(sequence).u32(crc32(body)).raw(body).copy();
}

const relayed = (topic: number, ...parts: string[]): Uint8Array =>
  encodeRelayMessages([{ topic, parts: parts.map(utf8) }]);

/** Each kind of frame with contents that a node sends. */
function validFrames(): readonly (readonly [kind: number, payload: Uint8Array])[] {
  const set = { type: CommandType.set, key: utf8('k'), value: utf8('v'), ttlMs: 0, flags: 0 } as const;
  return [
    ...[MessageType.preVote, MessageType.appendResponse, MessageType.heartbeatResponse, MessageType.readIndex].map(
      (type) => [1, raft(type, { context: 1 })] as const,
    ),
    [2, piece(1, 1, utf8('data'))],
    [3, new ByteWriter().u8(1).u8(0).varint(7).varint(1).copy()],
    [4, new Uint8Array()],
    [5, new Uint8Array()],
    [ForwardFrame.request, encodeForwardRequest(1, [{ command: set }])],
    [ForwardFrame.response, encodeForwardResponse({ batch: 1, outcomes: [] })],
    [ForwardFrame.leaveRequest, new Uint8Array()],
    [ForwardFrame.leaveResponse, Uint8Array.of(1)],
    [ForwardFrame.relay, relayed(RelayTopic.publish, 'channel', 'message')],
    [ForwardFrame.relay, relayed(RelayTopic.script, 'return 1')],
    [ForwardFrame.relay, relayed(RelayTopic.ask, '\x01', 'channel')],
  ];
}

/** Frames that can be decoded, with contents that no node accepts. */
function refusedFrames(): readonly (readonly [kind: number, payload: Uint8Array])[] {
  const huge = { type: UpdateType.setRange, offset: 2 ** 40, bytes: utf8('v'), maxBytes: 2 ** 50 } as const;
  const update = { type: CommandType.update, key: utf8('k'), update: huge } as const;
  return [
    [ForwardFrame.relay, relayed(RelayTopic.script, '#!lua flags=unknown\nreturn 1')],
    [ForwardFrame.relay, relayed(RelayTopic.notify, 'no such flags')],
    [ForwardFrame.relay, relayed(RelayTopic.ask, '\x01')],
    [ForwardFrame.relay, relayed(RelayTopic.ask, '\x01', 'no such kind')],
    [ForwardFrame.relay, relayed(RelayTopic.answer, '')],
    [ForwardFrame.relay, relayed(RelayTopic.publish)],
    [ForwardFrame.relay, relayed(200, 'a topic of a later version')],
    [ForwardFrame.request, encodeForwardRequest(1, [{ command: update }])],
    [
      ForwardFrame.request,
      encodeForwardRequest(1, [{ command: { type: CommandType.transaction, checks: [], writes: [update] } }]),
    ],
    [1, raft(MessageType.append, { from: 99 })],
    [1, raft(MessageType.vote, { term: 0 })],
    [1, raft(MessageType.heartbeat, { term: 2 ** 53 - 1 })],
    // Every node would apply it.
    [1, raft(MessageType.propose, { term: 0, entries: [{ index: 0, term: 0, type: 0, data: utf8('no entry') }] })],
  ];
}

/** The same bytes, cut, extended, or with some of them replaced. */
function damaged(payload: Uint8Array, random: SeededRandom): Uint8Array {
  const bytes = Buffer.concat([
    payload.subarray(0, random.below(payload.length + 1)),
    Buffer.alloc(random.below(4), 7),
  ]);
  for (let count = random.below(3); count > 0 && bytes.length > 0; count--)
    bytes[random.below(bytes.length)] = random.below(256);
  return bytes;
}

test('no frame of a peer stops the node or its writes, whatever the frame contains', async () => {
  const random = new SeededRandom(1);
  let isDone = false;
  let written = 0;
  const load = (async () => {
    while (!isDone) {
      const reply = await server.write({
        type: CommandType.set,
        key: utf8(`load ${written % 100}`),
        value: utf8('x'),
        ttlMs: 0,
        flags: 0,
      });
      assert.ok(reply.revision > 0);
      written++;
    }
  })();
  const valid = validFrames();
  // A valid frame leaves the connection open.
  const socket = await dial();
  for (const [kind, payload] of [...valid, ...refusedFrames()]) socket.write(frame(kind, payload));
  const before = written;
  await until('the node goes on', () => written > before + 10);
  assert.equal(socket.destroyed, false);
  assert.deepEqual(errors.slice(0, 1), [
    'failed to handle external input: ERR Unexpected flag in script shebang: unknown',
  ]);
  socket.destroy();
  // A frame that cannot be decoded closes its connection. Raft messages are excepted: any term is valid there.
  const others = [...valid.filter(([kind]) => kind !== 1), [1, Uint8Array.of(1, 9)] as const];
  for (let run = 0; run < 150; run++) {
    const broken = await dial();
    broken.on('error', () => {});
    const [kind, payload] = others[random.below(others.length)]!;
    broken.write(frame(random.below(5) === 0 ? 6 + random.below(250) : kind, damaged(payload, random)));
    broken.end();
    await once(broken, 'close');
  }
  isDone = true;
  await load;
  assert.deepEqual(fatal, []);
  assert.ok(server.isReady);
});
