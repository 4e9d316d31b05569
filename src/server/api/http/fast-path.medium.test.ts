import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { afterEach, test } from 'node:test';
import { connect as connectTls, createServer as createTlsServer } from 'node:tls';
import { silentLogger } from '#base';
import { defaultLimits } from '#protocol';
import { TestCa, temporaryDirectory, turn, until } from '#testing';
import { FakeCache } from '../../test/fake-cache.ts';
import { Watched } from '../../test/watched.ts';
import { ClientResources } from '../client-resources.ts';
import { KeyPages } from '../key-pages.ts';
import type { HttpExchange } from './exchange.ts';
import { HttpFastPath } from './fast-path.ts';
import { HttpApi } from './http.ts';

const cleanups: (() => void)[] = [];

afterEach(() => {
  for (const cleanup of cleanups.splice(0).reverse()) cleanup();
});

async function listen(accept: (socket: Socket) => void, sockets: Set<Socket> = new Set()): Promise<number> {
  const server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => {
    sockets.add(socket);
    accept(socket);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  cleanups.push(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return (server.address() as AddressInfo).port;
}

/** A fast path alone. The test answers its exchanges, and records the connections that leave it. */
async function start() {
  const exchanges: { exchange: HttpExchange; done: () => void }[] = [];
  const transferred: Buffer[] = [];
  const cutOff: Socket[] = [];
  const fastPath = new HttpFastPath({
    resources: new ClientResources(),
    idleMs: 60_000,
    serve: (exchange) => new Promise((resolve) => exchanges.push({ exchange, done: resolve })),
    transferSocket: (socket) =>
      transferred.push((socket.read(socket.readableLength) as Buffer | null) ?? Buffer.alloc(0)),
    rejectTruncated: (socket) => {
      cutOff.push(socket);
      socket.destroy();
    },
    maxBodyBytes: 1_000,
  });
  cleanups.push(() => fastPath.close());
  const sockets = new Set<Socket>();
  const port = await listen((socket) => fastPath.accept(socket), sockets);
  const socket = connect(port, '127.0.0.1');
  cleanups.push(() => socket.destroy());
  let text = '';
  socket.on('data', (chunk: Buffer) => {
    text += chunk.toString('latin1');
  });
  return { exchanges, transferred, cutOff, socket, sockets, said: () => text, fastPath };
}

const get = 'GET /k HTTP/1.1\r\nHost: h\r\n\r\n';
const post = 'POST /k HTTP/1.1\r\nHost: h\r\nContent-Length: 4\r\n\r\nbody';

test('the fast path answers requests one after the other, however their bytes are divided', async () => {
  const { exchanges, transferred, socket, said } = await start();
  for (let cut = 1; cut < post.length; cut += 7) {
    socket.write(post.slice(0, cut));
    await turn(1);
    socket.write(post.slice(cut));
    await until('the request comes', () => exchanges.length === 1);
    const { exchange, done } = exchanges.pop()!;
    assert.equal(Buffer.from(await exchange.readBody(1_000)).toString(), 'body');
    exchange.respond(200, { etag: `"${cut}"`, 'content-length': 2 }, Buffer.from('ok'));
    done();
    await until('the answer comes', () => said().includes(`etag: "${cut}"`));
  }
  assert.match(
    said(),
    /^HTTP\/1\.1 200 OK\r\netag: "1"\r\ncontent-length: 2\r\ndate: \w{3}, \d\d \w{3} \d{4} \d\d:\d\d:\d\d GMT\r\n/,
  );
  assert.equal(transferred.length, 0);
});

test('a connection leaves the fast path with all its bytes if it sends several long reads, a rare request or a large body', async () => {
  const rare = 'POST /k HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n';
  const large = 'POST /k HTTP/1.1\r\nHost: h\r\nContent-Length: 1001\r\n\r\nthe first of it';
  for (const bytes of [get + get, rare, large]) {
    const { transferred, exchanges, socket } = await start();
    socket.write(bytes);
    await until('it leaves', () => transferred.length === 1);
    assert.equal(String(transferred[0]), bytes);
    assert.equal(exchanges.length, 0);
  }
});

test('bytes that arrive while a request is answered wait for the answer', async () => {
  const { transferred, exchanges, socket, said } = await start();
  socket.write(get);
  await until('the request comes', () => exchanges.length === 1);
  socket.write(post);
  await turn(5);
  assert.equal(exchanges.length, 1);
  exchanges[0]!.exchange.respond(404, { 'content-length': 0 });
  exchanges[0]!.done();
  await until('the next one comes', () => exchanges.length === 2);
  assert.equal(exchanges[1]!.exchange.method, 'POST');
  assert.equal(String(await exchanges[1]!.exchange.readBody(1_000)), 'body');
  assert.equal(transferred.length, 0);
  await until('the answer comes first', () => said().startsWith('HTTP/1.1 404 Not Found'));
});

test('an incomplete request leaves the fast path after a time; it is refused if the client ends the connection', async () => {
  const { transferred, socket } = await start();
  socket.write(post.slice(0, 30));
  await until('it leaves', () => transferred.length === 1);
  assert.equal(String(transferred[0]), post.slice(0, 30));
  const other = await start();
  other.socket.end(post.slice(0, 30));
  await until('it is cut off', () => other.cutOff.length === 1);
});

test('only a limited number of incomplete requests wait in the fast path', async () => {
  const { transferred, socket, fastPath } = await start();
  for (let i = 0; i < 256; i++) fastPath.waiting.set({ transferSocket: () => undefined }, Number.POSITIVE_INFINITY);
  socket.write(post.slice(0, 30));
  await until('it leaves immediately', () => transferred.length === 1);
  assert.equal(String(transferred[0]), post.slice(0, 30));
});

test('a client that ends its side gets its answer first; without a request, its connection is closed', async () => {
  const { exchanges, socket, said } = await start();
  socket.end(get);
  await until('the request comes', () => exchanges.length === 1);
  exchanges[0]!.exchange.respond(200, { 'content-length': 3 }, 'yes');
  exchanges[0]!.done();
  await once(socket, 'close');
  assert.ok(said().endsWith('\r\n\r\nyes'));
  const idle = await start();
  await once(idle.socket, 'connect');
  await until('the fast path has it', () => idle.fastPath.size === 1);
  idle.fastPath.close();
  await once(idle.socket, 'close');
});

test('a connection is closed after a minute without requests, but not while one is answered', async () => {
  const { exchanges, socket, sockets, said, fastPath } = await start();
  // One check every five seconds.
  const pass = (polls: number): void => {
    for (let poll = 0; poll < polls; poll++) fastPath.checkIdle();
  };
  socket.write(get);
  await until('the request comes', () => exchanges.length === 1);
  pass(100);
  exchanges[0]!.exchange.respond(200, { 'content-length': 3 }, 'yes');
  exchanges[0]!.done();
  await until('the answer comes', () => said().endsWith('yes'));
  await turn(1);
  pass(12);
  socket.write(get);
  await until('the next request comes', () => exchanges.length === 2);
  exchanges[1]!.done();
  await turn(1);
  pass(12);
  assert.equal([...sockets][0]!.writable, true);
  pass(1);
  await once(socket, 'close');
});

test('a header value with a line break throws an error and is not sent', async () => {
  const { exchanges, socket, said } = await start();
  socket.write(get);
  await until('the request comes', () => exchanges.length === 1);
  const { exchange } = exchanges[0]!;
  for (const value of ['a\r\nset-cookie: b', 'a\nb', 'a\0b', '\u0100'])
    assert.throws(() => exchange.respond(200, { 'content-type': value, 'content-length': 0 }), /cannot have the value/);
  assert.equal(exchange.hasResponded, false);
  exchange.respond(200, { 'content-type': 'text/plain', 'content-length': 0 });
  await until('the answer comes', () => said().includes('text/plain'));
  assert.ok(!said().includes('set-cookie'));
});

test('the server stops reading from a client that does not read its answers', async () => {
  const { exchanges, socket, sockets } = await start();
  socket.pause();
  let answered = 0;
  for (; answered < 100; answered++) {
    socket.write(get);
    const [server] = [...sockets];
    // The server continues until the buffers of the paused client are full.
    for (let still = 0, left = -1; exchanges.length === 0 && still < 500;) {
      await turn(1);
      if (server === undefined || !server.isPaused()) continue;
      still = server.writableLength === left ? still + 1 : 0;
      left = server.writableLength;
    }
    const next = exchanges.pop();
    if (next === undefined) break;
    next.exchange.respond(200, { 'content-length': 1_000_000 }, Buffer.alloc(1_000_000));
    next.done();
  }
  assert.ok(answered < 60, `${answered} answers of a megabyte were taken`);
  assert.ok([...sockets][0]!.isPaused());
});

test('a large answer is written in parts, so that the time limit of a slow TLS client restarts with each part', async () => {
  const folder = temporaryDirectory('dcache-fast-path-');
  const { cert, key } = new TestCa(folder, 'clients').issue('node');
  const accepted: Socket[] = [];
  const fastPath = new HttpFastPath({
    resources: new ClientResources(),
    idleMs: 60_000,
    serve: async (exchange) => exchange.respond(200, { 'content-length': 64_000_000 }, Buffer.alloc(64_000_000)),
    transferSocket: () => {},
    rejectTruncated: () => {},
    maxBodyBytes: 1_000,
  });
  cleanups.push(() => fastPath.close());
  const secure = createTlsServer({ cert: readFileSync(cert), key: readFileSync(key) }, (socket) => {
    accepted.push(socket);
    fastPath.accept(socket);
  });
  const port = await listen((socket) => secure.emit('connection', socket));
  const client = connectTls({ port, host: '127.0.0.1', rejectUnauthorized: false });
  cleanups.push(() => client.destroy());
  client.pause();
  client.write(get);
  await until('the answer waits for its reader', () => accepted[0]?.isPaused());
  const { timeout, writableLength } = accepted[0]!;
  assert.ok(writableLength > 0 && writableLength <= 300_000, `${writableLength} bytes`);
  assert.ok(timeout! >= 60_000 + writableLength / 64, `${timeout} ms`);
});

test('the fast path and node:http give the same status, headers and body for each kind of request', async () => {
  const cache = new FakeCache();
  const api = new HttpApi({
    handler: cache,
    pages: new KeyPages(cache),
    watches: new Watched().service,
    nowMs: () => 0,
    limits: { ...defaultLimits, maxValueBytes: 10_000 },
    internal: (path) => (path === '/-/live' ? { status: 200, body: { live: 'é' } } : undefined),
    logger: silentLogger,
  });
  cleanups.push(() => api.close());
  const port = await listen((socket) => api.accept(socket));
  const ask = async (request: string): Promise<string> => {
    const socket = connect({ port, host: '127.0.0.1', allowHalfOpen: true });
    let text = '';
    socket.on('data', (chunk: Buffer) => {
      text += chunk.toString('latin1');
    });
    socket.end(Buffer.from(request, 'latin1'));
    await once(socket, 'end');
    socket.end();
    const [head, ...body] = text.split('\r\n\r\n');
    const [status, ...headers] = head!.split('\r\n');
    const kept = headers.map((line) => line.toLowerCase()).filter((line) => !line.startsWith('date:'));
    return JSON.stringify({ status, headers: kept.sort(), body });
  };
  const requests = [
    'POST /k HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\n\r\nabc',
    'PUT /k HTTP/1.1\r\nHost: h\r\nContent-Length: 0\r\n\r\n',
    `POST /large HTTP/1.1\r\nHost: h\r\nContent-Length: 9000\r\n\r\n${'\xe4'.repeat(9_000)}`,
    'POST /typed HTTP/1.1\r\nHost: h\r\nContent-Type: text/html\r\nContent-Length: 1\r\n\r\n<',
    'GET /k HTTP/1.1\r\nHost: h\r\n\r\n',
    'GET /large HTTP/1.1\r\nHost: h\r\n\r\n',
    'GET /typed HTTP/1.1\r\nHost: h\r\n\r\n',
    'HEAD /large HTTP/1.1\r\nHost: h\r\n\r\n',
    'GET /k HTTP/1.1\r\nHost: h\r\nIf-None-Match: *\r\n\r\n',
    'GET /none HTTP/1.1\r\nHost: h\r\n\r\n',
    'HEAD /none HTTP/1.1\r\nHost: h\r\n\r\n',
    'GET / HTTP/1.1\r\nHost: h\r\n\r\n',
    'GET /%zz HTTP/1.1\r\nHost: h\r\n\r\n',
    'GET /k?consistency=wrong HTTP/1.1\r\nHost: h\r\n\r\n',
    'POST /k HTTP/1.1\r\nHost: h\r\nOrigin: http://evil\r\nContent-Length: 1\r\n\r\nx',
    'POST /k HTTP/1.1\r\nHost: h\r\nIf-Match: none\r\nContent-Length: 1\r\n\r\nx',
    'GET /-/live HTTP/1.1\r\nHost: h\r\n\r\n',
    'HEAD /-/live HTTP/1.1\r\nHost: h\r\n\r\n',
    'GET /-/none HTTP/1.1\r\nHost: h\r\n\r\n',
    'DELETE /-/live HTTP/1.1\r\nHost: h\r\n\r\n',
    'DELETE /missing HTTP/1.1\r\nHost: h\r\n\r\n',
  ];
  const normal = (answer: string): string => answer.replace(/\\"\d+\\"/g, 'REVISION');
  for (const request of requests) {
    const inLane = await ask(request);
    // The fast path hands over a request with this header.
    const byNode = await ask(request.replace('Host: h', 'Host: h\r\nTE: trailers'));
    assert.equal(normal(inLane), normal(byNode), request.slice(0, 80));
  }
});
