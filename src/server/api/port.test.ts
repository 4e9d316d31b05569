import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { test } from 'node:test';
import { silentLogger, systemClock } from '#base';
import { until } from '#testing';
import { peerPreface } from '../cluster/peers/handshake.ts';
import { InputGuard } from '../config/security/input-guard.ts';
import { clientLimit, LocalCount, makePort } from './port.ts';

const guard = new InputGuard(silentLogger, systemClock);

test('some connections are reserved for other nodes; a client above the limit gets an error', async () => {
  const taken = { http: [] as Socket[], grpc: [] as Socket[], peer: [] as Socket[] };
  const keep = (kind: keyof typeof taken) => (socket: Socket) => {
    taken[kind].push(socket);
    socket.on('error', () => {}).resume();
  };
  const mux = makePort({
    peers: keep('peer'),
    grpc: keep('grpc'),
    http: keep('http'),
    tls: undefined,
    guard,
    maxKeyBytes: 100,
    maxConnections: 10,
    logger: silentLogger,
  });
  const { port } = await mux.listen('127.0.0.1', 0);
  const open: Socket[] = [];
  const dial = (bytes: string | Uint8Array): { text: string; isClosed: boolean; socket: Socket } => {
    const socket = connect(port, '127.0.0.1');
    const state = { text: '', isClosed: false, socket };
    socket.on('data', (part) => {
      state.text += part.toString();
    });
    socket.on('close', () => {
      state.isClosed = true;
    });
    socket.on('error', () => {});
    socket.write(bytes);
    open.push(socket);
    return state;
  };
  const get = 'GET / HTTP/1.1\r\n\r\n';
  try {
    for (let i = 0; i < 9; i++) dial(i % 2 === 0 ? get : 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
    await until('nine clients', () => taken.http.length + taken.grpc.length === 9);
    const refused = dial(get);
    await until('the tenth is refused', () => refused.isClosed);
    assert.match(refused.text, /^HTTP\/1\.1 503 .*too many connections are open; try again in a moment\n$/s);
    assert.match(refused.text, /content-length: 53\r\n/);
    assert.equal(refused.text.split('\r\n\r\n')[1]?.length, 53);
    dial(peerPreface);
    await until('a peer gets in', () => taken.peer.length === 1);
    taken.http[0]!.destroy();
    await until('there is room for a client again', () => {
      if (taken.http.length === 6) return true;
      const next = dial(get);
      next.socket.once('data', () => next.socket.destroy());
      return false;
    });
  } finally {
    for (const socket of open) socket.destroy();
    mux.close();
    mux.destroyConnections();
  }
});

test('ports that share a count share the limit for clients', async () => {
  const counts = { all: new LocalCount(), clients: new LocalCount() };
  const sockets: Socket[] = [];
  const accept = (socket: Socket): void => void sockets.push(socket.on('error', () => {}).resume());
  const ports = [1, 2].map(() =>
    makePort({
      peers: accept,
      grpc: undefined,
      http: accept,
      counts,
      tls: undefined,
      guard,
      maxKeyBytes: 100,
      maxConnections: 5,
      logger: silentLogger,
    }),
  );
  const get = async (port: number): Promise<Socket> => {
    const socket = connect(port, '127.0.0.1').on('error', () => {});
    socket.write('GET / HTTP/1.1\r\n\r\n');
    return socket;
  };
  const [one, other] = await Promise.all(ports.map((mux) => mux.listen('127.0.0.1', 0)));
  const clients = [await get(one!.port), await get(one!.port), await get(other!.port), await get(other!.port)];
  await until('four clients', () => sockets.length === 4);
  const surplus = await get(other!.port);
  const [answer] = (await once(surplus, 'data')) as [Buffer];
  assert.match(answer.toString(), /^HTTP\/1\.1 503 /);
  for (const socket of [...clients, surplus]) socket.destroy();
  for (const mux of ports) mux.close();
});

test('connections that send nothing, or do not prove that they are nodes, do not keep clients and nodes out', async () => {
  const taken = { http: [] as Socket[], proven: [] as Socket[], claimed: 0 };
  const mux = makePort({
    peers: (socket, onProven) => {
      taken.claimed++;
      // After the preface, the test sends bytes that count as the proof.
      let bytes = 0;
      socket.on('error', () => {});
      socket.on('data', (part: Buffer) => {
        bytes += part.length;
        if (bytes === peerPreface.length) return;
        taken.proven.push(socket);
        onProven();
      });
      socket.resume();
    },
    grpc: undefined,
    http: (socket) => {
      taken.http.push(socket);
      socket.end('served');
    },
    tls: undefined,
    guard,
    maxKeyBytes: 100,
    maxConnections: 20,
    logger: silentLogger,
  });
  const { port } = await mux.listen('127.0.0.1', 0);
  const open: Socket[] = [];
  const dial = async (bytes: string | Uint8Array): Promise<Socket> => {
    const socket = connect(port, '127.0.0.1');
    socket.on('error', () => {}).resume();
    open.push(socket);
    await once(socket, 'connect');
    socket.write(bytes);
    return socket;
  };
  try {
    const peer = await dial(Buffer.concat([peerPreface, Buffer.from('proof')]));
    await until('the peer is in', () => taken.proven.length === 1);
    for (const bytes of ['', 'G', peerPreface]) {
      for (let i = 0; i < 60; i++) await dial(bytes);
      const served = taken.http.length;
      await dial('GET / HTTP/1.1\r\n\r\n');
      await until('a client gets in', () => taken.http.length === served + 1);
      const proven = taken.proven.length;
      await dial(Buffer.concat([peerPreface, Buffer.from('proof')]));
      await until('a peer gets in', () => taken.proven.length === proven + 1);
    }
    assert.ok(taken.claimed > 60);
    assert.equal(peer.destroyed, false, 'a peer that has proved itself stays');
    assert.ok(mux.stats().open <= 20);
  } finally {
    for (const socket of open) socket.destroy();
    mux.close();
    mux.destroyConnections();
  }
});

test('a probe is accepted at the limit for clients, also if earlier ones keep their connections', async (t) => {
  const lines: string[] = [];
  const http = (socket: Socket): void => {
    socket.on('error', () => {}).on('data', (bytes) => lines.push(String(bytes).split(' ')[1]!));
    socket.resume();
  };
  const maxConnections = 80;
  const counts = { all: new LocalCount(), clients: new LocalCount() };
  counts.all.total = counts.clients.total = clientLimit(maxConnections);
  const rest = { tls: undefined, guard, maxKeyBytes: 100, logger: silentLogger };
  const mux = makePort({ ...rest, peers: () => {}, http, maxConnections, counts });
  const { port } = await mux.listen('127.0.0.1', 0);
  t.after(() => {
    mux.close();
    mux.destroyConnections();
  });
  const get = (path: string): Socket => {
    const socket = connect(port, '127.0.0.1').on('error', () => {});
    socket.write(`GET ${path} HTTP/1.1\r\n\r\n`);
    return socket.resume();
  };
  assert.match(String(await once(get('/-/lively'), 'data')), /^HTTP\/1\.1 503/);
  const probes = ['/-/live', '/-/ready', '/-/metrics?a', '/-/live', '/-/live', '/-/live'];
  for (const [at, path] of probes.entries()) {
    get(path);
    await until(`${path} arrives`, () => lines.length > at);
  }
  assert.deepEqual(lines, probes);
});
