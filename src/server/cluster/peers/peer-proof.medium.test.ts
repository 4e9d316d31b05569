import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { after, test } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { oldestLevel } from '../../log/feature-gate.ts';
import { busyProtocol, decodeHelloResponse, encodeHello, HelloStatus, splitHandshake } from './handshake.ts';
import { newNonce, prove, verifyProof } from './peer-proof.ts';
import { acceptPeer, dialPeer, type PeerSecurity } from './peer-socket.ts';

const [k1, k2] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
const self = { id: 1, name: 'a', cluster: 'c' };
const other = { id: 2, name: 'b', cluster: 'c' };
const open: { destroy(): void }[] = [];
after(() => {
  for (const one of open) one.destroy();
});

/** A node that accepts peers with these keys, its address, and the result of the next handshake. */
async function host(security: PeerSecurity) {
  const ends: Promise<string>[] = [];
  const server = createServer((socket) => {
    open.push(socket);
    ends.push(
      acceptPeer(socket, other, security).then(
        ({ hello, refusal }) => (refusal === undefined ? hello.name : 'refused'),
        (error: Error) => error.message,
      ),
    );
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  open.push({ destroy: () => void server.close() });
  return { address: { host: '127.0.0.1', port: (server.address() as { port: number }).port }, ends };
}

const keyed = (...keys: Uint8Array[]): PeerSecurity => ({ keys: () => keys });

async function dial(address: { host: string; port: number }, security: PeerSecurity): Promise<Socket> {
  const { socket } = await dialPeer(address, 2, self, undefined, security);
  open.push(socket);
  return socket;
}

test('a proof is valid only for its key, direction, nonces and data', () => {
  const [a, b, said] = [newNonce(), newNonce(), new Uint8Array([1, 2])];
  const proof = prove(k1!, 'dial', a, b, said);
  assert.ok(verifyProof(proof, [k2, k1], 'dial', a, b, said));
  assert.ok(!verifyProof(proof, [k2], 'dial', a, b, said));
  assert.ok(!verifyProof(proof, [k1], 'answer', a, b, said));
  assert.ok(!verifyProof(proof, [k1], 'dial', b, a, said));
  assert.ok(!verifyProof(proof, [k1], 'dial', a, b, new Uint8Array([1])));
  assert.ok(!verifyProof(new Uint8Array(), [k1], 'dial', a, b, said));
});

test('peers with a common key accept each other, also while keys are being changed', async () => {
  for (const [mine, theirs] of [
    [keyed(k1), keyed(k1)],
    [keyed(k1, k2), keyed(k2, k1)],
  ] as const) {
    const { address, ends } = await host(theirs);
    await dial(address, mine);
    assert.equal(await ends[0], 'a');
  }
});

test('a peer with another key, or without one, is refused, on either side', async () => {
  const { address, ends } = await host(keyed(k1));
  await assert.rejects(dial(address, keyed(k2)), /does not have this node's Serf key/);
  assert.match(await ends[0]!, /closed during the handshake/);
  await assert.rejects(dial(address, {}), /the peer has a Serf key and this node has none; set --encrypt/);
  assert.match(await ends[1]!, /closed during the handshake/);
  const without = await host({});
  await assert.rejects(dial(without.address, keyed(k1)), /does not have this node's Serf key/);
});

test('a recorded proof is invalid for another connection', async () => {
  const { address, ends } = await host(keyed(k1));
  const sent: Buffer[] = [];
  // A proxy between the two nodes that records the dialing node's messages.
  const relay = createServer((socket) => {
    const onward = connect(address.port, address.host);
    open.push(socket, onward);
    socket.on('data', (part: Buffer) => {
      sent.push(part);
      onward.write(part);
    });
    onward.pipe(socket);
  });
  await new Promise<void>((resolve) => relay.listen(0, '127.0.0.1', resolve));
  open.push({ destroy: () => void relay.close() });
  await dial({ host: '127.0.0.1', port: (relay.address() as { port: number }).port }, keyed(k1));
  assert.equal(await ends[0], 'a');
  const replayed = connect(address.port, address.host);
  open.push(replayed);
  replayed.on('error', () => {});
  replayed.resume();
  replayed.write(Buffer.concat(sent));
  await once(replayed, 'close');
  assert.match(await ends[1]!, /a does not have this node's Serf key/);
});

/** A node whose tokens give these keys. It refuses peers without one of them. */
const tokens = (...tokenKeys: Uint8Array[]): PeerSecurity => ({
  tokenKeys: () => tokenKeys,
  nameOf: (id) => `node${id}`,
  refusalOf: (name) => `${name} has no proof`,
});

test('nodes with a common token accept each other, even if they also have others', async () => {
  const many = Array.from({ length: 7 }, (_, at) => new Uint8Array(32).fill(10 + at));
  for (const [mine, theirs] of [
    [tokens(k1), tokens(k1)],
    [tokens(...many, k1), tokens(k1, k2)],
    [tokens(k2, k1), tokens(...many, k1)],
  ] as const) {
    const { address, ends } = await host(theirs);
    const { isProven } = await dialPeer(address, 2, self, undefined, mine);
    assert.deepEqual([isProven, await ends[0]], [true, 'a']);
  }
});

test('without a common token, both sides refuse with the reason, even if only one has none', async () => {
  const { address, ends } = await host(tokens(k1));
  for (const mine of [tokens(k2), tokens(), {}])
    await assert.rejects(dial(address, mine), /^Error: refused: node1 has no proof$/);
  assert.deepEqual(await Promise.all(ends), ['refused', 'refused', 'refused']);
  const without = await host({});
  await assert.rejects(dial(without.address, tokens(k1)), /not accepted: node2 has no proof/);
});

test('a refused node learns the reason, but not the cluster id or the Raft id', async () => {
  const answers: Buffer[] = [];
  for (const [cluster, to, feature] of [
    ['c', 2, oldestLevel - 1],
    ['x', 2, oldestLevel],
    ['c', 1, oldestLevel],
  ] as const) {
    const { address } = await host(tokens(k1));
    const socket = connect(address.port, address.host);
    open.push(socket);
    const hello = { protocolMin: 1, protocolMax: 2, feature, cluster, from: 1, to, name: 'a', nonce: newNonce() };
    socket.write(encodeHello(hello));
    const [answer] = (await once(socket, 'data')) as [Buffer];
    answers.push(answer);
  }
  const told = answers.map((answer) => decodeHelloResponse(splitHandshake(answer, 0)!.body).answer);
  assert.deepEqual(
    told.map(({ status, from }) => [status, from]),
    [
      [HelloStatus.protocol, 0],
      [HelloStatus.foreignCluster, 0],
      [HelloStatus.otherNode, 0],
    ],
  );
  assert.match(told[0]!.message, /^a runs a version before 0\.14\.0; upgrade every node to 0\.14\.0 first/);
  assert.equal(told[1]!.message, 'this node does not belong to cluster x');
});

test('peers with a key use TLS 1.3, and refuse the protocol without it', async () => {
  const { address } = await host(keyed(k1));
  assert.equal(((await dial(address, keyed(k1))) as TLSSocket).getProtocol(), 'TLSv1.3');
  await assert.rejects(dialPeer(address, 2, self, undefined, keyed(k1), { min: 1, max: 1 }), /versions 1 to 1/);
});

test('a relay without the key cannot force a plain connection', async () => {
  const { address, ends } = await host(keyed(k1));
  const protocolMinOffset = 10;
  const relay = createServer((socket) => {
    const onward = connect(address.port, address.host);
    open.push(socket, onward);
    socket.once('data', (hello: Buffer) => {
      hello[protocolMinOffset] = busyProtocol;
      onward.write(hello);
      socket.pipe(onward).pipe(socket);
    });
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  open.push({ destroy: () => void relay.close() });
  const { port } = relay.address() as { port: number };
  await assert.rejects(dial({ host: '127.0.0.1', port }, keyed(k1)), /does not have this node's Serf key/);
  assert.match(await ends[0]!, /closed during the handshake/);
});
