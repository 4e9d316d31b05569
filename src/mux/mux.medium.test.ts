import assert from 'node:assert/strict';
import { once } from 'node:events';
import http from 'node:http';
import http2client from 'node:http2';
import { connect, type Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { afterEach, test } from 'node:test';
import { type Clock, silentLogger, systemClock } from '#base';
import { HandClock, turn, until } from '#testing';
import { firstByte, http1, http2, preface } from './matchers.ts';
import { Mux, type MuxOptions } from './mux.ts';

const peerPreface = Buffer.from('\u00dcPEER', 'latin1');
const open: Mux[] = [];

afterEach(() => {
  for (const mux of open.splice(0)) {
    mux.destroyConnections();
    mux.close();
  }
});

async function start(options: Partial<MuxOptions> = {}): Promise<{ mux: Mux; port: number; peers: Socket[] }> {
  const web = http.createServer((request, response) => {
    const parts: Buffer[] = [];
    request.on('data', (part: Buffer) => parts.push(part));
    request.on('end', () => response.end(`${request.method} ${request.url} ${Buffer.concat(parts)}`));
  });
  const h2 = http2client.createServer();
  h2.on('stream', (stream: http2client.ServerHttp2Stream) => {
    stream.respond({ ':status': 200 });
    stream.end('over http2');
  });
  const peers: Socket[] = [];
  const mux = new Mux({
    routes: [
      {
        name: 'peer',
        matcher: preface(peerPreface),
        accept: (socket) => {
          peers.push(socket);
          socket.pipe(socket);
        },
      },
      { name: 'http2', matcher: http2, accept: (socket) => void h2.emit('connection', socket) },
      {
        name: 'http',
        matcher: http1,
        accept: (socket) => {
          web.emit('connection', socket);
          socket.resume();
        },
      },
    ],
    ...options,
  });
  open.push(mux);
  const { port } = await mux.listen('127.0.0.1', 0);
  return { mux, port, peers };
}

/** Sends `text` in separate packets of `size` bytes, and returns the complete response. */
async function talk(port: number, text: string, size: number): Promise<string> {
  const socket = connect(port, '127.0.0.1');
  socket.setNoDelay(true);
  const parts: Buffer[] = [];
  socket.on('data', (part: Buffer) => parts.push(part));
  const bytes = Buffer.from(text, 'latin1');
  for (let at = 0; at < bytes.length; at += size) {
    await new Promise<void>((resolve) => socket.write(bytes.subarray(at, at + size), () => resolve()));
    await turn(1);
  }
  socket.end();
  await once(socket, 'close');
  return Buffer.concat(parts).toString('latin1');
}

test('one port serves HTTP/1 and peers, however the first bytes are split', async () => {
  const { mux, port } = await start();
  for (const size of [1, 2, 7, 1000]) {
    const answer = await talk(
      port,
      'POST /k HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: 3\r\n\r\nabc',
      size,
    );
    assert.match(answer, /200 OK[\s\S]*POST \/k abc/);
    assert.equal(await talk(port, '\u00dcPEERhello', size), '\u00dcPEERhello');
  }
  assert.deepEqual(mux.stats().accepted, { peer: 4, http2: 0, http: 4 });
});

test('one port serves HTTP/2 with prior knowledge', async () => {
  const { port } = await start();
  const session = http2client.connect(`http://127.0.0.1:${port}`);
  const request = session.request({ ':path': '/' });
  request.setEncoding('utf8');
  let body = '';
  for await (const part of request) body += part;
  assert.equal(body, 'over http2');
  session.close();
});

test('an unknown protocol is refused at once, and a silent or endless start after its limits', async () => {
  const clock = new HandClock();
  const { mux, port } = await start({ maxSniffBytes: 64, sniffTimeoutMs: 50, refusal: Buffer.from('no'), clock });
  assert.equal(await talk(port, '\x00\x01\x02', 1000), 'no');
  assert.equal(await talk(port, `GET /${'x'.repeat(100)}`, 1000), 'no');
  assert.equal(mux.stats().refused, 2);
  await until('both are closed', () => mux.stats().open === 0);
  const silent = connect(port, '127.0.0.1');
  await until('it is accepted', () => mux.stats().open === 1);
  clock.pass(50);
  await once(silent, 'close');
  assert.equal(mux.stats().timedOut, 1);
});

test('a connection may be silent before its first byte if that is allowed, but must then identify itself in time', async () => {
  const clock = new HandClock();
  const { mux, port } = await start({ sniffTimeoutMs: 1_000, allowsSilence: true, clock });
  const pooled = connect(port, '127.0.0.1');
  await until('it is accepted', () => mux.stats().open === 1);
  clock.pass(3_600_000);
  assert.equal(mux.stats().open, 1);
  pooled.write('GE');
  await until('the time runs', () => clock.pendingTimers === 1);
  clock.pass(1_000);
  await until('it is closed', () => mux.stats().open === 0);
  assert.equal(mux.stats().timedOut, 1);
});

test('an error names the address that is in use', async () => {
  const { port } = await start();
  const second = new Mux({ routes: [] });
  await assert.rejects(second.listen('127.0.0.1', port), {
    code: 'address-in-use',
    message: new RegExp(`127.0.0.1:${port} is in use`),
  });
});

test('a connection that breaks while its first bytes are read is removed', async () => {
  const { mux, port } = await start();
  const socket = connect(port, '127.0.0.1');
  await once(socket, 'connect');
  socket.write('GE');
  socket.resetAndDestroy();
  await until('nothing is open', () => mux.stats().open === 0);
  assert.equal(mux.stats().refused, 0);
});

/** A client that records when the server closes its connection. */
class Visitor {
  readonly socket: Socket;
  isClosed = false;
  text = '';

  constructor(port: number) {
    this.socket = connect(port, '127.0.0.1');
    this.socket.on('error', () => {});
    this.socket.on('close', () => {
      this.isClosed = true;
    });
    this.socket.on('data', (part) => {
      this.text += part.toString('latin1');
    });
    visitors.push(this);
  }
}

const visitors: Visitor[] = [];

afterEach(() => {
  for (const { socket } of visitors.splice(0)) socket.destroy();
});

/** Opens connections one after the other, so that the server accepts them in this order. */
async function visit(port: number, count: number): Promise<Visitor[]> {
  const many: Visitor[] = [];
  for (let i = 0; i < count; i++) {
    const visitor = new Visitor(port);
    many.push(visitor);
    await once(visitor.socket, 'connect');
  }
  return many;
}

const closed = (many: readonly Visitor[]): number => many.filter((one) => one.isClosed).length;

test('on a full port, a new connection replaces the oldest one that has sent nothing, and no other', async () => {
  const { mux, port, peers } = await start({ maxConnections: 10 });
  const talkers = await visit(port, 4);
  for (const { socket } of talkers) socket.write(peerPreface);
  await until('the four are known', () => peers.length === 4);
  const silent = await visit(port, 30);
  await until('the oldest gave way', () => closed(silent) === 24);
  assert.deepEqual(
    silent.map((one) => one.isClosed),
    silent.map((_, i) => i < 24),
  );
  assert.equal(closed(talkers), 0);
  const [late] = await visit(port, 1);
  late!.socket.write('GET /k HTTP/1.1\r\nHost: h\r\n\r\n');
  await until('who comes last is answered', () => late!.text.includes('GET /k'));
  for (const { socket } of talkers) socket.write('still here');
  await until('and who came first still is', () => talkers.every((one) => one.text.endsWith('still here')));
  const { open: openNow, dropped, timedOut } = mux.stats();
  assert.deepEqual({ openNow, dropped, timedOut }, { openNow: 10, dropped: 25, timedOut: 0 });
});

test('if all connections of a full port are identified, a new one is closed, until one of them ends', async () => {
  const told: string[] = [];
  const logger = { ...silentLogger, debug: (_: unknown, text?: string) => void told.push(String(text)) };
  const { mux, port, peers } = await start({ maxConnections: 3, logger });
  const talkers = await visit(port, 3);
  for (const { socket } of talkers) socket.write(peerPreface);
  await until('all are known', () => peers.length === 3);
  const [surplus] = await visit(port, 1);
  await until('one too many', () => surplus!.isClosed);
  assert.match(told.join(), /the newest connection, because all others have a known protocol/);
  assert.equal(closed(talkers), 0);
  talkers[0]!.socket.destroy();
  await until('it is gone', () => mux.stats().open === 2);
  const [next] = await visit(port, 1);
  next!.socket.write(peerPreface);
  await until('there is room', () => peers.length === 4);
});

test('muxes that share a count have one limit together', async () => {
  let total = 0;
  const count = {
    change(by: 1 | -1) {
      total += by;
    },
    get total() {
      return total;
    },
  };
  const [one, other] = [await start({ maxConnections: 3, count }), await start({ maxConnections: 3, count })];
  const talkers = [...(await visit(one.port, 2)), ...(await visit(other.port, 1))];
  for (const { socket } of talkers) socket.write(peerPreface);
  await until('all are known', () => one.peers.length + other.peers.length === 3);
  const [surplus] = await visit(other.port, 1);
  await until('one too many', () => surplus!.isClosed);
  talkers[0]!.socket.destroy();
  await until('it is gone', () => total === 2);
  const [next] = await visit(other.port, 1);
  next!.socket.write(peerPreface);
  await until('there is room', () => other.peers.length === 2);
});

test('a connection of a provisional route can also be replaced, until it or a stream within it is settled', async () => {
  const wrapped: Duplex[] = [];
  const taken: Socket[] = [];
  const { mux, port, peers } = await start({
    maxConnections: 6,
    routes: [
      { name: 'claims', matcher: firstByte(0x43), accept: (socket) => void taken.push(socket), isProvisional: true },
      {
        name: 'wraps',
        matcher: firstByte(0x57),
        isProvisional: true,
        accept: (socket) => {
          // Another stream with the same addresses, as with TLS.
          const inside = new Duplex({ read: () => {}, write: (_part, _encoding, done) => done() });
          wrapped.push(Object.assign(inside, { remoteAddress: socket.remoteAddress, remotePort: socket.remotePort }));
        },
      },
    ],
  });
  const inner = [{ name: 'peer', matcher: preface(peerPreface), accept: (socket: Socket) => void peers.push(socket) }];
  const claimants = await visit(port, 2);
  for (const { socket } of claimants) socket.write('C');
  const wrappers = await visit(port, 2);
  for (const { socket } of wrappers) socket.write('W');
  await until('all are taken over', () => taken.length + wrapped.length === 4);
  mux.settle(taken[1]!);
  for (const inside of wrapped) mux.route(inside as Socket, inner);
  wrapped[1]!.push(peerPreface);
  await until('one is known from within', () => peers.length === 1);
  const silent = await visit(port, 6);
  await until('those that were not settled gave way', () => closed(silent) === 2);
  const settled = [taken[1]!.remotePort, (wrapped[1] as unknown as Socket).remotePort];
  for (const one of [...claimants, ...wrappers])
    assert.equal(one.isClosed, !settled.includes(one.socket.localPort), `port ${one.socket.localPort}`);
  for (const inside of wrapped) inside.destroy();
});

test('the limit also holds if all connections arrive at once, and each replaced one is counted once', async () => {
  const timers = new Set<() => void>();
  const clock: Clock = {
    ...systemClock,
    after: (_ms, run) => {
      timers.add(run);
      return () => timers.delete(run);
    },
  };
  const { mux, port } = await start({ maxConnections: 10, clock });
  const silent = Array.from({ length: 60 }, () => new Visitor(port));
  await until('fifty gave way', () => closed(silent) >= 50 && mux.stats().dropped >= 50);
  assert.equal(mux.stats().open, 10);
  await until('those that gave way wait for no time', () => timers.size === 10);
  for (const run of [...timers]) run();
  await until('the others were too late', () => mux.stats().open === 0);
  const { dropped, timedOut } = mux.stats();
  assert.deepEqual({ dropped, timedOut }, { dropped: 50, timedOut: 10 });
});

test('the matchers do not read a long line again for each byte', async () => {
  let readBytes = 0;
  const route = {
    name: 'http',
    matcher: (prefix: Uint8Array) => {
      readBytes += prefix.length;
      return http1(prefix);
    },
    accept: (socket: Socket) => void socket.end('accepted'),
  };
  const mux = new Mux({ routes: [route], maxSniffBytes: 100_000 });
  open.push(mux);
  const { port } = await mux.listen('127.0.0.1', 0);
  const socket = connect(port, '127.0.0.1');
  socket.setNoDelay(true);
  const line = `GET /${'x'.repeat(20_000)} HTTP/1.1\r\n`;
  for (let at = 0; at < line.length; at += 10) {
    socket.write(line.slice(at, at + 10));
    await turn(1);
  }
  const [answer] = await once(socket, 'data');
  assert.equal(String(answer), 'accepted');
  // At most 1,024 bytes in parts of ten, then once for each doubling of the length.
  assert.ok(readBytes < 150_000, `${readBytes} bytes were read`);
});

test('first bytes that are buffered in several chunks are matched together, and reach the route in order', async () => {
  const stream = new Duplex({ read() {}, write() {} });
  for (const part of ['G', 'ET /a HT', 'TP/1.1\r\n', 'rest']) stream.push(part);
  let received = '';
  const accept = (socket: Socket): void => void socket.on('data', (part) => (received += part)).resume();
  const routes = [{ name: 'http', matcher: http1, accept }];
  new Mux({ routes }).route(stream as Socket, routes);
  await until('the route has all bytes', () => received.endsWith('rest'));
  assert.equal(received, 'GET /a HTTP/1.1\r\nrest');
});
