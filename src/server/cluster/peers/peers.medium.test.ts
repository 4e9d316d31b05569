import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { afterEach, test } from 'node:test';
import { SeededRandom, silentLogger, systemClock, utf8 } from '#base';
import { Mux, preface } from '#mux';
import { type Message, MessageType, makeMessage } from '#raft';
import { HandClock, turn, until } from '#testing';
import { oldestLevel } from '../../log/feature-gate.ts';
import {
  decodeHelloResponse,
  encodeHello,
  encodeHelloResponse,
  encodeResponseFields,
  featureLevel,
  type HelloResponse,
  HelloStatus,
  peerPreface,
  splitHandshake,
} from './handshake.ts';
import { acceptPeer, dialPeer } from './peer-socket.ts';
import { Peers, type PeersOptions } from './peers.ts';

const cleanups: (() => unknown)[] = [];

afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

/** The peers of one node, which listens on its own port. */
class Host {
  readonly id: number;
  readonly mux: Mux;
  readonly peers: Peers;
  readonly heard: { from: number; message: Message }[] = [];
  readonly frames: { from: number; kind: number; text: string }[] = [];
  readonly events: string[] = [];
  cluster: string | undefined = 'c';
  port = 0;
  gossipPort = 0;
  /** Number of accepted connections from peers that have proved themselves. */
  proven = 0;
  onFrame: PeersOptions['onFrame'] = () => {};

  constructor(id: number, hosts: Map<number, Host>, more: Partial<PeersOptions> = {}) {
    this.id = id;
    this.peers = new Peers({
      identity: () => ({ id, name: `n${id}`, cluster: this.cluster, gossipPort: this.gossipPort }),
      addressOf: (to) => {
        const port = hosts.get(to)?.port;
        return port === undefined ? undefined : { host: '127.0.0.1', port };
      },
      onFrame: (from, kind, payload, reply) => {
        this.frames.push({ from, kind, text: Buffer.from(payload).toString() });
        this.onFrame(from, kind, payload, reply);
      },
      onLinkDown: (from) => void this.events.push(`down ${from}`),
      clock: systemClock,
      logger: silentLogger,
      ...more,
    });
    this.mux = new Mux({
      routes: [
        {
          name: 'peer',
          matcher: preface(peerPreface),
          accept: (socket) => this.peers.accept(socket, () => void this.proven++),
        },
      ],
    });
    hosts.set(id, this);
  }

  async start(): Promise<this> {
    this.port = (await this.mux.listen('127.0.0.1', this.port)).port;
    this.peers.start({
      onMessages: (from, messages) => {
        for (const message of messages) this.heard.push({ from, message });
      },
      onSnapshotPiece: () => {},
      onSnapshotAck: () => {},
      onConnect: (id) => void this.events.push(`connect ${id}`),
      onUnreachable: (id) => void this.events.push(`unreachable ${id}`),
    });
    cleanups.push(() => this.stop());
    return this;
  }

  async stop(): Promise<void> {
    await this.peers.stop();
    this.mux.close();
    this.mux.destroyConnections();
  }

  /** Sends a heartbeat, like a driver does at intervals. */
  beat(to: number, commit = 0): void {
    this.peers.send(to, [makeMessage(MessageType.heartbeat, to, { from: this.id, term: 1, commit })]);
  }

  /** Sends heartbeats until one has arrived. */
  async ensureConnected(to: Host): Promise<void> {
    const before = to.heard.length;
    await until(`${to.id} hears ${this.id}`, () => {
      this.beat(to.id);
      return to.heard.length > before;
    });
  }
}

async function pair(more: Partial<PeersOptions> = {}): Promise<[Host, Host, Map<number, Host>]> {
  const hosts = new Map<number, Host>();
  return [await new Host(1, hosts, more).start(), await new Host(2, hosts).start(), hosts];
}

test('a peer is dialed when there is a message for it, and one connection is used in both directions', async () => {
  const [a, b, hosts] = await pair();
  await a.ensureConnected(b);
  assert.ok(a.events.includes('connect 2') && b.events.includes('connect 1'));
  // From now on, the second node could not dial the first one.
  hosts.delete(1);
  await b.ensureConnected(a);
  assert.equal(b.heard[0]!.from, 1);
  assert.equal(a.heard[0]!.from, 2);
  assert.equal(a.mux.stats().open + b.mux.stats().open, 1);
  assert.deepEqual([a.proven, b.proven], [0, 1]);
});

test('at each dial, a node reports if the address of a member belongs to another cluster or to none, and the name there', async () => {
  const strangers: string[] = [];
  const faults: string[] = [];
  const logger = { ...silentLogger, warn: (fields: object) => void faults.push((fields as { fault: string }).fault) };
  const [a, b, hosts] = await pair({
    onForeignNode: (id, who) => void strangers.push(`${id} ${who && `${who.name} ${who.host}:${who.port}`}`),
    logger,
  });
  const beatsUntil = (what: string, isSo: () => boolean): Promise<true> =>
    until(what, () => {
      a.beat(2);
      return isSo();
    });
  b.cluster = 'another';
  await beatsUntil('told twice', () => strangers.length === 2);
  b.gossipPort = 9_000;
  b.cluster = undefined;
  await beatsUntil('told of one without a cluster', () => strangers.length === 3);
  b.cluster = 'c';
  hosts.set(3, b).delete(2);
  a.beat(3);
  await until('one that was started anew is no stranger', () =>
    faults.some((fault) => /restarted without its log/.test(fault)),
  );
  assert.deepEqual(strangers, ['2 undefined', '2 undefined', '2 n2 127.0.0.1:9000']);
});

test('ensureConnected dials a peer without a message, and both sides report the connection', async () => {
  const up: string[] = [];
  const hosts = new Map<number, Host>();
  const a = await new Host(1, hosts, { onLinkUp: (id) => void up.push(`1 to ${id}`) }).start();
  const b = await new Host(2, hosts, { onLinkUp: (id) => void up.push(`2 to ${id}`) }).start();
  assert.equal(a.peers.ensureConnected(2, 'n2'), false);
  await until('both are told', () => up.length === 2);
  assert.equal(a.peers.ensureConnected(2, 'n2'), true, 'dialled without certificates nobody proves a name');
  assert.equal(b.peers.ensureConnected(1, 'n1'), true);
  assert.equal(b.peers.ensureConnected(1, 'evil'), false, 'it came under a name of its own');
  assert.deepEqual(up.sort(), ['1 to 2', '2 to 1']);
});

test('a node counts as reached at an address only after dialing this address, whatever its other connections', async () => {
  const [a, b, hosts] = await pair();
  await b.ensureConnected(a);
  const there = `127.0.0.1:${b.port}`;
  assert.equal(a.peers.ensureConnected(2, 'n2'), true);
  assert.equal(a.peers.ensureConnected(2, 'n2', there), false, 'it has dialled itself, from wherever');
  await until('it is reached there', () => a.peers.ensureConnected(2, 'n2', there));
  const before = a.mux.stats().open + b.mux.stats().open;
  for (const odd of ['127.0.0.1:1', 'nowhere', '']) assert.equal(a.peers.ensureConnected(2, 'n2', odd), false, odd);
  assert.equal(
    a.peers.ensureConnected(2, 'n2', there.replace('127.0.0.1', '[127.0.0.1]')),
    true,
    'spelt in another way',
  );
  assert.deepEqual([a.peers.pendingDials, a.mux.stats().open + b.mux.stats().open], [0, before]);
  hosts.get(2)!.port = 1;
  assert.equal(a.peers.ensureConnected(2, 'n2', '127.0.0.1:1'), false);
  await until('nobody is there', () => a.peers.pendingDials === 0);
  assert.equal(a.peers.ensureConnected(2, 'n2', '127.0.0.1:1'), false);
});

test('a node with I/O threads is dialled where its main thread accepts, as soon as this is possible', async () => {
  const clock = new HandClock();
  const direct = { host: '127.0.0.1', port: 1 };
  const [a, b] = await pair({ clock, directAddressOf: () => direct });
  const acceptor = (): Mux => {
    const accept = (socket: Socket): void => b.peers.accept(socket);
    const mux = new Mux({ routes: [{ name: 'peer', matcher: preface(peerPreface), accept }] });
    cleanups.push(() => {
      mux.close();
      mux.destroyConnections();
    });
    return mux;
  };
  assert.equal(a.peers.ensureConnected(2, 'n2'), false);
  await until('it is reached through its threads', () => a.peers.ensureConnected(2, 'n2'));
  const main = acceptor();
  direct.port = (await main.listen('127.0.0.1', 0)).port;
  assert.equal(a.peers.ensureConnected(2, 'n2'), true);
  assert.equal(a.peers.pendingDials, 0, 'not at once: a firewall may be in the way');
  clock.stand(30_000);
  assert.equal(a.peers.ensureConnected(2, 'n2'), true);
  await until('there is a direct connection', () => main.stats().open === 1 && a.peers.pendingDials === 0);
  b.mux.destroyConnections();
  await a.ensureConnected(b);
  clock.stand(30_000);
  assert.equal(a.peers.ensureConnected(2, 'n2'), true);
  assert.deepEqual([a.peers.pendingDials, b.mux.stats().open, main.stats().open], [0, 0, 1]);
});

test('application frames arrive in order with their sender, and are answered on the same connection', async () => {
  const [a, b] = await pair();
  b.onFrame = (_from, kind, payload, reply) => {
    assert.equal(reply(kind + 1, utf8(`re ${Buffer.from(payload)}`)), true);
  };
  assert.equal(a.peers.sendFrame(2, 64, utf8('too early')), 'no-link');
  await a.ensureConnected(b);
  for (let i = 0; i < 20; i++) assert.equal(a.peers.sendFrame(2, 70, utf8(`${i}`)), 'sent');
  await until('all answers', () => a.frames.length === 20);
  assert.deepEqual(
    a.frames,
    Array.from({ length: 20 }, (_, i) => ({ from: 2, kind: 71, text: `re ${i}` })),
  );
});

test('a full connection refuses frames with busy, and accepts them again later', async () => {
  const hosts = new Map<number, Host>();
  const a = await new Host(1, hosts, { connection: { maxOutboundBytes: 100_000 } }).start();
  const b = await new Host(2, hosts).start();
  await a.ensureConnected(b);
  assert.equal(a.peers.sendFrame(2, 64, new Uint8Array(200_000)), 'busy', 'larger than all that may wait');
  const big = new Uint8Array(60_000);
  let sent = 0;
  // Until the buffers of the operating system are full, too.
  while (sent < 10_000 && a.peers.sendFrame(2, 64, big) === 'sent') sent++;
  assert.ok(sent > 0 && sent < 10_000);
  await until('room again', () => a.peers.sendFrame(2, 64, big) === 'sent');
  await until('all that was taken arrives', () => b.frames.length === sent + 1);
});

test('the end of a connection is reported once, and the next message opens another', async () => {
  const [a, b] = await pair();
  await a.ensureConnected(b);
  a.events.length = 0;
  b.mux.destroyConnections();
  await until('it is noticed', () => a.events.length >= 2);
  assert.deepEqual(a.events, ['down 2', 'unreachable 2']);
  await a.ensureConnected(b);
  assert.equal(a.events.filter((event) => event === 'connect 2').length, 1);
});

test('an unreachable peer is dialed again after increasing pauses, and the error is logged once', async () => {
  const clock = new HandClock();
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) };
  let dials = 0;
  const refusing = createServer((socket) => {
    dials++;
    socket.destroy();
  });
  await new Promise<void>((resolve) => refusing.listen(0, '127.0.0.1', resolve));
  cleanups.push(() => void refusing.close());
  const { port } = refusing.address() as { port: number };
  const a = await new Host(1, new Map(), { clock, logger, addressOf: () => ({ host: '127.0.0.1', port }) }).start();

  const pauses: number[] = [];
  for (let round = 0; round < 7; round++) {
    // In each round, measures the pause until the next dial, in steps of the clock.
    const before = dials;
    a.beat(2);
    await until('a dial that fails', () => dials > before && a.peers.pendingDials === 0);
    a.beat(2);
    assert.equal(a.peers.pendingDials, 0, 'not at once again');
    let pauseMs = 0;
    while (a.peers.pendingDials === 0 && pauseMs < 5_000) {
      clock.pass(10);
      pauseMs += 10;
      a.beat(2);
    }
    await until('it fails too', () => a.peers.pendingDials === 0);
    clock.pass(5_000);
    pauses.push(pauseMs);
  }
  assert.deepEqual(pauses.slice(0, 3), [50, 200, 400]);
  // Never longer than the shortest election timeout, 500 ms: each election of a lonely node is to dial.
  assert.ok(pauses.slice(3).every((pauseMs) => pauseMs === 400));
  assert.deepEqual(warnings, ['cannot reach a peer']);
});

test('a message to a peer without a connection or an address is reported as unreachable, and is not an error', async () => {
  const a = await new Host(1, new Map()).start();
  a.beat(9);
  assert.deepEqual(a.events, ['unreachable 9']);
});

const nonce = new Uint8Array(16);

/** Connects, sends a hello like a peer, and returns the answer. */
async function greet(port: number, hello: Partial<Parameters<typeof encodeHello>[0]>) {
  const socket = connect(port, '127.0.0.1');
  socket.write(
    encodeHello({
      protocolMin: 1,
      protocolMax: 2,
      feature: oldestLevel,
      cluster: 'c',
      from: 8,
      to: 1,
      name: 'x',
      nonce,
      ...hello,
    }),
  );
  let bytes = Buffer.alloc(0);
  for await (const chunk of socket) {
    bytes = Buffer.concat([bytes, chunk as Buffer]);
    const taken = splitHandshake(bytes, 0);
    if (taken) return { answer: decodeHelloResponse(taken.body).answer, socket };
  }
  return { answer: undefined, socket };
}

test('another cluster, a wrong node id and another protocol are refused with the reason, and no connection stays open', async () => {
  const a = await new Host(1, new Map()).start();
  for (const [hello, status] of [
    [{ cluster: 'other' }, HelloStatus.foreignCluster],
    [{ to: 5 }, HelloStatus.otherNode],
    [{ protocolMin: 9, protocolMax: 9 }, HelloStatus.protocol],
  ] as const) {
    const { answer } = await greet(a.port, hello);
    assert.equal(answer?.status, status);
  }
  a.cluster = undefined;
  assert.equal((await greet(a.port, {})).answer?.status, HelloStatus.noCluster);
  await until('every refused connection is gone', () => a.mux.stats().open === 0);
  assert.deepEqual(a.events, []);
});

test('a node of a version that cannot read the log is refused, whichever side dials, and both sides log the reason', async () => {
  const faults: Record<string, string[]> = { new: [], old: [] };
  const loggerOf = (side: string): PeersOptions['logger'] => ({
    ...silentLogger,
    warn: (fields) => void faults[side]!.push((fields as { fault: string }).fault),
  });
  const hosts = new Map<number, Host>();
  const identity = (id: number, level: number) => () => ({ id, name: `n${id}`, cluster: 'c', level });
  // The log contains commands that only a later version knows.
  const ahead = await new Host(1, hosts, { identity: identity(1, featureLevel + 1), logger: loggerOf('new') }).start();
  const old = await new Host(2, hosts, { identity: identity(2, 1), logger: loggerOf('old') }).start();
  await until('the old node is refused', () => {
    old.beat(1);
    return faults['old']!.length > 0 && faults['new']!.length > 0;
  });
  assert.match(faults['old']![0]!, /refused: n2 runs an earlier version, which cannot read commands/);
  assert.match(faults['new']![0]!, /n2 runs an earlier version, which cannot read commands/);
  await until('the old node is not kept when it is dialled', () => {
    ahead.beat(2);
    return faults['new']!.some((fault) => fault.startsWith('that node runs an earlier version'));
  });
  assert.deepEqual([ahead.heard, old.heard], [[], []]);
  await until('no connection remains', () => ahead.mux.stats().open + old.mux.stats().open === 0);
});

test('a refused peer is logged once with its name and the reason, even if it tries repeatedly', async () => {
  const warnings: unknown[] = [];
  const logger = { ...silentLogger, warn: (fields: object) => void warnings.push(fields) };
  const a = await new Host(1, new Map(), { logger }).start();
  for (let i = 0; i < 3; i++) await greet(a.port, { cluster: 'other', name: 'lost' });
  await greet(a.port, { to: 5, name: 'late' });
  await until('all are gone', () => a.mux.stats().open === 0);
  assert.deepEqual(warnings, [
    { from: '127.0.0.1', fault: 'lost: this node does not belong to cluster other' },
    {
      from: '127.0.0.1',
      fault:
        'late: this node has another Raft id: the member that was dialed has moved, or was restarted without its log',
    },
  ]);
});

test('the connection of a refused peer is closed, even if the peer neither reads nor closes it', async () => {
  const a = await new Host(1, new Map()).start();
  const socket = connect({ port: a.port, host: '127.0.0.1', allowHalfOpen: true });
  socket.pause();
  socket.write(
    encodeHello({
      protocolMin: 1,
      protocolMax: 2,
      feature: oldestLevel,
      cluster: 'other',
      from: 8,
      to: 1,
      name: 'x',
      nonce,
    }),
  );
  cleanups.push(() => void socket.destroy());
  await until('it came', () => a.mux.stats().accepted['peer'] === 1);
  await until('it is gone', () => a.mux.stats().open === 0);
});

test('a peer that resets its connection during the handshake causes no harm', async () => {
  const [a, b] = await pair();
  const hello = encodeHello({
    protocolMin: 1,
    protocolMax: 2,
    feature: oldestLevel,
    cluster: 'other',
    from: 8,
    to: 1,
    name: 'x',
    nonce,
  });
  for (let length = 1; length <= hello.length; length += 3) {
    const socket = connect(a.port, '127.0.0.1');
    socket.on('error', () => {});
    await once(socket, 'connect');
    socket.write(length + 3 > hello.length ? hello : hello.subarray(0, length));
    await turn(1);
    socket.resetAndDestroy();
  }
  await until('every connection is gone', () => a.mux.stats().open === 0);
  await a.ensureConnected(b);
});

test('an incomplete handshake ends at once when the connection closes', async () => {
  const a = await new Host(1, new Map()).start();
  const socket = connect({ port: a.port, host: '127.0.0.1', allowHalfOpen: true });
  socket.end(peerPreface);
  socket.on('error', () => {});
  socket.resume();
  await once(socket, 'close');
  assert.equal(a.mux.stats().open, 0);
});

test('a peer that sends invalid data after its hello is disconnected, and others are not affected', async () => {
  const [a, b] = await pair();
  await b.ensureConnected(a);
  const random = new SeededRandom(7);
  for (let round = 0; round < 30; round++) {
    const socket = connect(a.port, '127.0.0.1');
    socket.on('error', () => {});
    const garbage = Uint8Array.from({ length: 1 + random.below(400) }, () => random.below(256));
    // An invalid frame length, so that the connection closes at once and not after a timeout.
    if (round % 2 === 0) garbage.set([0xff, 0xff, 0xff, 0xff].slice(0, garbage.length));
    socket.write(
      encodeHello({
        protocolMin: 1,
        protocolMax: 2,
        feature: oldestLevel,
        cluster: 'c',
        from: 8,
        to: 1,
        name: 'x',
        nonce,
      }),
    );
    socket.end(garbage);
    socket.resume();
    await once(socket, 'close');
  }
  await until('all of them are gone', () => a.mux.stats().open === 1);
  await a.ensureConnected(b);
  await b.ensureConnected(a);
});

test('one peer has at most four connections', async () => {
  const a = await new Host(1, new Map()).start();
  const sockets: Socket[] = [];
  for (let i = 0; i < 10; i++) sockets.push((await greetAndStay(a.port)).socket);
  await until('the oldest were closed', () => a.mux.stats().open === 4);
  for (const socket of sockets) socket.destroy();
  await until('all are gone', () => a.mux.stats().open === 0);
  assert.equal(a.events.filter((event) => event === 'down 8').length, 10);
  assert.equal(a.events.filter((event) => event === 'unreachable 8').length, 1);
});

/** Completes a handshake and keeps the connection open. */
async function greetAndStay(port: number): Promise<{ socket: Socket }> {
  const { socket } = await dialPeer({ host: '127.0.0.1', port }, 1, { id: 8, name: 'x', cluster: 'c' });
  socket.resume();
  cleanups.push(() => void socket.destroy());
  return { socket };
}

test('the dialing node learns why it was refused, however the answer is split, and bytes after an answer are kept', async () => {
  let answer: Uint8Array = new Uint8Array();
  const server = createServer((socket) => {
    socket.on('error', () => {});
    for (const byte of answer) socket.write(Uint8Array.of(byte));
    socket.write('frames');
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  cleanups.push(() => void server.close());
  const address = { host: '127.0.0.1', port: (server.address() as { port: number }).port };
  const self = { id: 1, name: 'n', cluster: 'c' };

  const say = (said: Omit<HelloResponse, 'nonce'>) =>
    encodeHelloResponse(encodeResponseFields({ ...said, nonce: new Uint8Array() }), new Uint8Array());
  answer = say({ status: 2, protocol: 0, feature: oldestLevel, from: 5, message: 'it was started anew' });
  await assert.rejects(dialPeer(address, 4, self), /refused: it was started anew/);
  answer = say({ status: 0, protocol: 2, feature: oldestLevel, from: 4, message: '' });
  const { socket } = await dialPeer(address, 4, self);
  let rest = '';
  socket.on('data', (chunk) => {
    rest += chunk;
  });
  await until('what follows', () => rest === 'frames');
  socket.destroy();
  await assert.rejects(dialPeer(address, 4, { ...self, cluster: undefined }), /not joined a cluster/);
});

test('stop cancels a dial in progress, and no connection is opened afterwards', {
  timeout: 20_000,
}, async (context) => {
  const held: Socket[] = [];
  const silent = createServer((socket) => void held.push(socket));
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
  cleanups.push(() => {
    for (const socket of held) socket.destroy();
    silent.close();
  });
  const { port } = silent.address() as { port: number };
  const a = await new Host(1, new Map(), { addressOf: () => ({ host: '127.0.0.1', port }) }).start();
  // So that the timeout of the handshake cannot end it.
  context.mock.timers.enable({ apis: ['setTimeout'] });
  a.beat(2);
  if (held.length === 0) await once(silent, 'connection');
  const ended = once(held[0]!.resume(), 'close');
  await a.peers.stop();
  await ended;
  assert.equal(a.peers.pendingDials, 0);
  a.beat(2);
  assert.equal(a.peers.pendingDials, 0);
});

test('an accepted peer is identified by its hello, and data right after it is processed', async () => {
  const accepted: Promise<string>[] = [];
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    accepted.push(
      acceptPeer(socket, { id: 6, name: 'n6', cluster: 'c' }).then(async ({ hello }) => {
        const [chunk] = await once(socket.resume(), 'data');
        socket.destroy();
        return `${hello.from} ${hello.name} ${chunk}`;
      }),
    );
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  cleanups.push(() => void server.close());
  const socket = connect((server.address() as { port: number }).port, '127.0.0.1');
  socket.on('error', () => {});
  const hello = encodeHello({
    protocolMin: 1,
    protocolMax: 4,
    feature: oldestLevel,
    cluster: 'c',
    from: 9,
    to: 6,
    name: 'n9',
    nonce,
  });
  socket.write(Buffer.concat([hello, Buffer.from('first frame')]));
  await until('it was accepted', () => accepted.length === 1);
  assert.equal(await accepted[0], '9 n9 first frame');
});

test('a peer has exited if it closes its connection, until it connects again', async () => {
  const [a, b, hosts] = await pair();
  await a.ensureConnected(b);
  assert.equal(a.peers.hasExited(2), false);
  await b.stop();
  await until('the peer has exited', () => a.peers.hasExited(2));
  await a.ensureConnected(await new Host(2, hosts).start());
  assert.equal(a.peers.hasExited(2), false);
});

test('a peer that is disconnected for its silence has not exited, until it refuses a connection', async () => {
  const clock = new HandClock();
  const hosts = new Map<number, Host>();
  const a = await new Host(1, hosts, { clock }).start();
  // This clock stands still, so the peer sends no pings.
  const b = await new Host(2, hosts, { clock: new HandClock() }).start();
  await a.ensureConnected(b);
  for (let second = 0; second < 6; second++) clock.pass(1_000);
  await until('the connection is closed', () => a.events.includes('down 2'));
  assert.equal(a.peers.hasExited(2), false);
  await b.stop();
  await until('the peer has exited', () => {
    a.beat(2);
    return a.peers.hasExited(2);
  });
});

test('one line reports that an unreachable peer is back, even if that peer has dialed', async () => {
  const lines: string[] = [];
  const log = (_: object, message: string): void => void lines.push(message);
  const hosts = new Map<number, Host>();
  const a = await new Host(1, hosts, { logger: { ...silentLogger, info: log, warn: log } }).start();
  await (await new Host(2, hosts).start()).stop();
  await until('the peer refuses a connection', () => {
    a.beat(2);
    return a.peers.hasExited(2);
  });
  await (await new Host(2, hosts).start()).ensureConnected(a);
  assert.deepEqual(lines, ['cannot reach a peer', 'reached a peer again']);
});
