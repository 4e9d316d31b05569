import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { connect } from 'node:net';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { BytesError, SeededRandom, silentLogger, systemClock, systemRandom } from '#base';
import { until } from '#testing';
import { MemoryHub } from '../bus/memory-bus.ts';
import { decodeMessage, encodeMessage, MessageType, readBatch } from '../core/replication/message.ts';
import { CacheError } from '../errors.ts';
import { decodeLease, encodeLease, LeaseType, LeaseWait } from '../fill/lease.ts';
import { ownerOf } from '../locks/owner.ts';
import { listen, testBus } from '../test/bus-suite.ts';
import { createMessageReader, FrameCipher, frame, maxMessageBytes } from './frame.ts';
import { GossipBus } from './gossip-bus.ts';
import { type Identity, readHello, readProof, readReply, writeHello, writeReply } from './handshake.ts';
import { Link } from './link.ts';
import { Listener } from './listener.ts';
import { resolveNetwork } from './options.ts';

const address = '127.0.0.1:0';

function gossipBus(node: string, peers: readonly string[]): GossipBus {
  return new GossipBus({
    ...resolveNetwork({ cluster: 'test', peers, listen: address }, false),
    node,
    incarnation: '1',
    listen: address,
    maxQueueBytes: 16 * 1024 * 1024,
    logger: silentLogger,
    clock: systemClock,
    random: systemRandom,
  });
}

testBus('MemoryBus', async () => {
  const hub = new MemoryHub();
  return async (id) => hub.bus(id);
});

testBus('GossipBus', async () => {
  let first: GossipBus | undefined;
  return async (id) => {
    const bus = gossipBus(id, first === undefined ? [] : [first.members()[0]!.address]);
    first ??= bus;
    return bus;
  };
});

test('messages are the same, in whatever chunks the stream arrives', async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.uint8Array({ maxLength: 50 }), { maxLength: 8 }),
      fc.iterator(fc.integer({ min: 1, max: 20 }), { minLength: Number.POSITIVE_INFINITY }),
      (messages, sizes) => {
        const stream = Buffer.concat(messages.map((message) => frame(message)));
        const found: Uint8Array[] = [];
        const reader = createMessageReader(maxMessageBytes, (message) => void found.push(message));
        for (let at = 0; at < stream.length;) {
          const size = sizes.next().value!;
          reader.push(stream.subarray(at, at + size));
          at += size;
        }
        assert.deepEqual(found, messages);
      },
    ),
  );
});

test('messages with equal lengths from one chunk do not share memory', () => {
  const sent = Array.from({ length: 5 }, (_, i) => Uint8Array.of(i, i));
  const found: Uint8Array[] = [];
  const reader = createMessageReader(100, (message) => void found.push(message));
  reader.push(new Uint8Array(sent.flatMap((message) => [...frame(message)])));
  assert.deepEqual(found, sent);
});

test('a frame that is too large is refused before it has arrived', () => {
  const reader = createMessageReader(1000, () => assert.fail('no message is whole'));
  assert.throws(() => reader.push(Buffer.from([0x7f, 0xff, 0xff, 0xff])), CacheError);
});

test('encrypted frames can be decrypted only in order and unchanged', () => {
  const key = randomBytes(32);
  const [sealer, opener] = [new FrameCipher(key), new FrameCipher(key)];
  const sealed = ['one', 'two'].map((text) => sealer.seal(Buffer.from(text)));
  assert.equal(Buffer.from(opener.open(sealed[0]!)).toString(), 'one');
  assert.throws(() => opener.open(sealed[0]!), CacheError);
  const changed = new FrameCipher(key);
  sealed[0]![0]! ^= 1;
  assert.throws(() => changed.open(sealed[0]!), /failed to decrypt/);
  assert.throws(() => new FrameCipher(key).open(new Uint8Array(3)), CacheError);
});

const identity = (node: string, key?: Uint8Array, cluster = 'c'): Identity => ({
  cluster,
  node,
  incarnation: '1',
  keys: () => (key === undefined ? [] : [key]),
});

test('a peer with the key is accepted and gets the same stream key; proofs from another stream are refused', () => {
  const key = randomBytes(32);
  const [client, server] = [identity('a', key), identity('b', key)];
  const shake = (): { proof: Uint8Array; same: boolean; accept: (proof: Uint8Array) => unknown } => {
    const [clientNonce, serverNonce] = [randomBytes(16), randomBytes(16)];
    const hello = writeHello(client, clientNonce);
    const read = readHello(server, hello.bytes);
    const { proof, streamKey } = readReply(
      'b',
      { ...hello, nonce: clientNonce },
      writeReply(server, read, serverNonce),
    );
    const accept = (given: Uint8Array): Buffer | undefined => readProof(server, read, serverNonce, given);
    return { proof, accept, same: streamKey!.equals(accept(proof)!) };
  };
  const [one, other] = [shake(), shake()];
  assert.equal(one.same, true);
  assert.throws(() => one.accept(other.proof), /the peer failed to prove that it has the key/);
  assert.throws(() => one.accept(new Uint8Array(0)), /the peer failed to prove that it has the key/);
});

test('another cluster, another key, no key, the same id and invalid messages are refused, each with its reason', async () => {
  const key = randomBytes(32);
  const hello = (own: Identity): Uint8Array => writeHello(own, randomBytes(16)).bytes;
  const server = identity('b', key);
  assert.throws(
    () => readHello(server, hello(identity('a', key, 'other'))),
    /cluster 'other', but this node belongs to 'c'/,
  );
  assert.throws(() => readHello(server, hello(identity('a', randomBytes(32)))), /a different key/);
  assert.throws(() => readHello(server, hello(identity('a'))), /has no key/);
  assert.throws(() => readHello(identity('b'), hello(identity('a', key))), /this node has none/);
  assert.throws(() => readHello(server, hello(identity('b', key))), { code: 'duplicate-id' });
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
      assert.throws(
        () => readHello(server, bytes),
        (error) => error instanceof BytesError || error instanceof CacheError,
      );
    }),
  );
});

test('an invalid message is a BytesError, whatever its bytes', async () => {
  const known = [
    encodeMessage({ type: MessageType.pull, origin: 'a/1', from: 1, to: 9 }),
    encodeMessage({
      type: MessageType.positions,
      wantsReply: true,
      nowMs: 5,
      echoMs: 0,
      entries: [{ origin: 'a/1', seen: 3, dot: 9, reach: 1 }],
    }),
    encodeLease({ type: LeaseType.ask, id: 1, space: '', key: 'k', leaseMs: 5, wait: LeaseWait.yes }),
  ].map((bytes) => bytes.slice());
  const bytes = fc.oneof(
    fc.uint8Array({ maxLength: 100 }),
    fc.constantFrom(...known).chain((one) =>
      fc.tuple(fc.nat(one.length - 1), fc.nat(255)).map(([at, value]) => {
        const changed = one.slice();
        changed[at] = value;
        return changed;
      }),
    ),
  );
  await fc.assert(
    fc.property(bytes, (message) => {
      for (const decode of [decodeMessage, readBatch, decodeLease]) {
        try {
          decode(message);
        } catch (error) {
          assert.ok(error instanceof BytesError, `${decode.name}: ${String(error)}`);
        }
      }
    }),
    { numRuns: 2000 },
  );
});

test('peers that send invalid messages are disconnected and counted, before and after the handshake', {
  timeout: 20_000,
}, async () => {
  const errors: Error[] = [];
  const listener = new Listener({
    identity: identity('b'),
    tls: undefined,
    clock: systemClock,
    onMessage: (_, message) => {
      if (message[0] === 99) throw new BytesError('unknown message type 99');
    },
    onError: (error) => errors.push(error),
  });
  const port = await listener.listen('127.0.0.1', 0);
  const stranger = connect(port, '127.0.0.1', () => stranger.write('GET / HTTP/1.1\r\n\r\n'));
  stranger.on('error', () => {});
  stranger.resume();
  await new Promise((resolve) => stranger.once('close', resolve));
  let opened = 0;
  const random = new SeededRandom(1);
  const link = new Link({
    identity: identity('a'),
    peer: 'b',
    host: '127.0.0.1',
    port,
    tls: undefined,
    clock: systemClock,
    random: () => random.next(),
    maxQueueBytes: 1000,
    onOpen: () => opened++,
    onError: () => {},
  });
  await until('it is open', () => opened === 1);
  link.send(new Uint8Array([99]));
  await until('it was dropped, and has dialled again', () => opened >= 2);
  assert.equal(listener.refusals, 2);
  assert.ok(
    errors.every((error) => error instanceof CacheError && error.code === 'nonsense'),
    String(errors),
  );
  link.close();
  await listener.close();
});

test('if a peer does not read, messages for it are dropped, and the queue stays limited', {
  timeout: 20_000,
}, async () => {
  const a = await listen(gossipBus('a', []));
  const slow = new Listener({
    identity: identity('s'),
    tls: undefined,
    clock: systemClock,
    onMessage: () => {},
    onError: () => {},
  });
  const port = await slow.listen('127.0.0.1', 0);
  let isOpen = false;
  const link = new Link({
    identity: identity('a'),
    peer: 's',
    host: '127.0.0.1',
    port,
    tls: undefined,
    clock: systemClock,
    random: () => 0,
    maxQueueBytes: 1_000_000,
    onOpen: () => {
      isOpen = true;
    },
    onError: () => {},
  });
  await until('it is open', () => isOpen);
  const message = new Uint8Array(100_000);
  // In one turn, so that the socket can send nothing in between.
  for (let i = 0; i < 1000; i++) link.send(message);
  assert.ok(link.queuedBytes <= 1_200_000, `${link.queuedBytes} bytes wait`);
  assert.ok(link.overflows > 900);
  link.close();
  await Promise.all([slow.close(), a.bus.stop(500)]);
});

test('a key moves to another coordinator only if its own one leaves', () => {
  const members = Array.from({ length: 10 }, (_, i) => `n${i}`);
  const owners = Array.from({ length: 2000 }, (_, i) => ownerOf('', `key${i}`, members));
  const counts = members.map((member) => owners.filter((owner) => owner === member).length);
  assert.ok(
    counts.every((count) => count > 120 && count < 290),
    String(counts),
  );
  const fewer = members.slice(1);
  owners.forEach((owner, i) => {
    if (owner !== 'n0') assert.equal(ownerOf('', `key${i}`, fewer), owner);
  });
  assert.equal(ownerOf('', 'k', [...members].reverse()), ownerOf('', 'k', members));
});
