import assert from 'node:assert/strict';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import type { Worker } from 'node:worker_threads';
import { SeededRandom, systemClock } from '#base';
import { temporaryDirectory, until } from '#testing';
import { firstRevisionOf } from '../../log/cluster-id.ts';
import { Server } from '../../node/server.ts';
import { RequestMetrics } from '../../observe/metrics-requests.ts';
import { command, noThreads, portOf, started, Wire } from '../../test/thread-node.ts';
import { IoThreads } from './io-threads.ts';
import { ThreadSlowLog } from './thread-slow-log.ts';

/** Headers that depend on the time, on the order of writes, and on the parser that a connection has reached. */
const ownHeaders = new Set(['date', 'etag', 'connection', 'keep-alive']);

/** Divides bytes at random positions. */
function divided(random: SeededRandom, bytes: Buffer): readonly Buffer[] {
  const parts: Buffer[] = [];
  for (let at = 0; at < bytes.length;) {
    const length = random.below(4) === 0 ? random.below(9) + 1 : random.below(4_000) + 1;
    parts.push(bytes.subarray(at, at + length));
    at += length;
  }
  return parts;
}

function randomCommand(random: SeededRandom): Buffer {
  const key = `key${random.below(6)}`;
  const value =
    'v'.repeat(random.below(20) === 0 ? 30_000 : random.below(100) === 0 ? 300_000 : random.below(50)) +
    random.below(1_000);
  const choices: (readonly string[])[] = [
    ...[
      ['GET', key],
      ['GET', key],
      ['GET', key],
      ['get', key],
      ['SET', key, value],
      ['SET', key, value],
    ],
    ...[
      ['SET', key, value, 'NX'],
      ['SET', key, value, 'EX', '100'],
      ['SET', key, value, 'NONSENSE'],
      ['GET'],
      ['SET', 'lasting', '1', 'EX', '1000'],
    ],
    ...[
      ['DEL', key],
      ['DEL', key, 'key1'],
      ['APPEND', key, 'x'],
      ['INCR', 'number'],
      ['GET', 'number'],
      ['MGET', key, 'key2'],
    ],
    ...[
      ['MGET', key, 'missing', key, 'number'],
      ['EXISTS', key, key, 'missing'],
      ['TYPE', key],
      ['TTL', 'missing'],
      ['GETRANGE', key, '1', '-2'],
      ['GETRANGE', key, 'x', '1'],
      ['STRLEN'],
      ['STRLEN', key],
      ['MSET', key, '1', 'key3', '2'],
      ['GETDEL', key],
      ['EXISTS', key],
      ['INCR', key],
      ['UNKNOWN', key],
    ],
    ...[
      ['MULTI'],
      ['EXEC'],
      ['DISCARD'],
      ['WATCH', key],
      ['SELECT', String(random.below(2))],
      ['SELECT', '0'],
      ['SELECT', '0'],
    ],
    ...[['EVAL', "return redis.call('GET', KEYS[1])", '1', key], ['HELLO', '2'], ['HELLO', '3'], ['RESET'], ['PING']],
    ...[
      ['CLIENT', 'REPLY', 'SKIP'],
      ['CLIENT', 'REPLY', 'OFF'],
      ['CLIENT', 'REPLY', 'ON'],
    ],
    ...[['SUBSCRIBE', 'news'], ['UNSUBSCRIBE'], ['SWAPDB', '0', '1'], ['FLUSHDB'], ['SET', key, '']],
  ];
  const chosen = choices[random.below(choices.length)]!;
  return random.below(50) === 0 ? Buffer.from(`${chosen.join(' ')}\r\n`) : command(...chosen);
}

describe('a node with I/O threads', { skip: noThreads }, testThreads);

function testThreads(): void {
  const folder = temporaryDirectory('dcache-io-');
  const tokenFile = join(folder, 'tokens');
  const workers = new Set<Worker>();
  const collect = (worker: Worker): void => void workers.add(worker);
  let server: Server;
  let plain: Server;

  before(async () => {
    writeFileSync(tokenFile, 'staying-token-0123456789\nrevoked-token-0123456789\n');
    plain = await started({});
    process.on('worker', collect);
    server = await started({ ioThreads: 2 });
    await until('both threads run', () => workers.size === 2);
  });

  after(async () => {
    process.off('worker', collect);
    await Promise.all([server.stop(), plain.stop()]);
  });

  for (const readConsistency of ['linearizable', 'local'] as const)
    test(`answers random pipelines as a node without threads, with ${readConsistency} reads`, async () => {
      const nodes = await Promise.all([started({ readConsistency }), started({ readConsistency, ioThreads: 2 })]);
      const wires = nodes.map((node) => new Wire(portOf(node)));
      for (let seed = 1; seed <= 60; seed++) {
        const random = new SeededRandom(seed);
        const bytes = Buffer.concat(Array.from({ length: 1 + random.below(60) }, () => randomCommand(random)));
        // MULTI and SELECT must not reach the next pipeline.
        const whole = Buffer.concat([bytes, command('RESET')]);
        const [expected, actual] = await Promise.all(wires.map((wire) => wire.send(...divided(random, whole))));
        const withoutId = (replies: string): string => replies.replaceAll(/(\r\nid\r\n:)\d+/g, '$1');
        assert.equal(withoutId(actual!), withoutId(expected!), `seed ${seed}`);
      }
      for (const wire of wires) wire.close();
      await Promise.all(nodes.map((node) => node.stop()));
    });

  test('answers HTTP requests as a node without threads', async () => {
    const large = 'x'.repeat(900_000);
    const requests: readonly [path: string, init?: RequestInit][] = [
      ['/k', { method: 'PUT', body: 'one' }],
      ['/k'],
      ['/k?consistency=local'],
      ['/k', { method: 'HEAD' }],
      ['/missing'],
      ['/k', { method: 'PUT', body: 'two', headers: { 'if-match': '"1000000"' } }],
      ['/k', { headers: { 'if-none-match': '*' } }],
      ['/json', { method: 'POST', body: '{}', headers: { 'content-type': 'application/json' } }],
      ['/json'],
      ['/large', { method: 'PUT', body: large }],
      ['/large'],
      ['/k?ttl=nonsense', { method: 'PUT', body: 'x' }],
      ['/-/keys?prefix=k'],
      ['/-/ready'],
      ['/-/nothing'],
      ['/k', { method: 'DELETE' }],
      ['/k', { method: 'DELETE' }],
      ['/k', { method: 'PATCH' }],
    ];
    for (const [path, init] of requests) {
      const answers = await Promise.all(
        [plain, server].map(async (node) => {
          const answer = await fetch(`http://127.0.0.1:${portOf(node)}${path}`, init);
          const headers = Object.fromEntries([...answer.headers].filter(([name]) => !ownHeaders.has(name)));
          const body = await answer.text();
          // Each cluster begins at its own revision.
          const first = firstRevisionOf(node.status().cluster!);
          const text = body.replace(/(?<=revision\D+)\d+/g, (revision) => String(Number(revision) - first));
          headers['content-length'] &&= String(Number(headers['content-length']) + text.length - body.length);
          return { status: answer.status, headers, hasTag: answer.headers.has('etag'), text };
        }),
      );
      assert.deepEqual(answers[1], answers[0], `${init?.method ?? 'GET'} ${path}`);
    }
  });

  test('sends a large reply completely before the replies to later commands', async () => {
    const wire = new Wire(portOf(server));
    await wire.send();
    const large = 'x'.repeat(900_000);
    await wire.send(command('SET', 'large', large), command('SET', 'small', 'tiny'));
    wire.socket.write(command('MGET', ...Array<string>(8).fill('large')));
    await once(wire.socket, 'data');
    const reply = await wire.send(command('GET', 'small'));
    assert.ok(reply === `*8\r\n${`$900000\r\n${large}\r\n`.repeat(8)}$4\r\ntiny\r\n`, `${reply.length} bytes`);
    wire.close();
  });

  test('counts the requests of all threads in its metrics, at once', async () => {
    const count = async (): Promise<number> => {
      const { text } = await server.metrics();
      const line = /^dcache_request_duration_seconds_count\{protocol="resp",verb="strlen"\} (\d+)$/m.exec(text);
      const gets = /^dcache_request_duration_seconds_count\{protocol="resp",verb="get"\} (\d+)$/m.exec(text);
      return Number(line?.[1] ?? 0) + Number(gets?.[1] ?? 0);
    };
    const before = await count();
    const wires = Array.from({ length: 10 }, () => new Wire(portOf(server)));
    for (const wire of wires) {
      await wire.send(command('GET', 'counted'), command('STRLEN', 'counted'));
      await wire.send(command('GET', 'counted'));
    }
    assert.equal((await count()) - before, 30);
    // A periodic report that was already on its way does not contain the last request.
    await wires[0]!.send(command('GET', 'counted'));
    const counted = count();
    const report = {
      requests: new RequestMetrics(new ThreadSlowLog(0, systemClock)).take(),
      ...{ slow: [], commands: 0, errors: [], reads: undefined, active: [], accepted: {} },
      ...{ refused: 0, timedOut: 0, dropped: 0, connections: 0 },
    };
    for (const worker of workers) worker.emit('message', [['report', report, false]]);
    assert.equal((await counted) - before, 31);
    for (const wire of wires) wire.close();
  });

  test('counts the reads of all threads for OBJECT FREQ', async (t) => {
    const node = await started({ ioThreads: 2 });
    const wire = new Wire(portOf(node));
    t.after(() => {
      wire.close();
      return node.stop();
    });
    await wire.send(command('SET', 'hot', 'v'), command('CONFIG', 'SET', 'track-key-frequency', 'yes'));
    await wire.send(command('GET', 'hot'));
    await (await fetch(`http://127.0.0.1:${portOf(node)}/hot`)).text();
    assert.equal(await wire.send(command('OBJECT', 'FREQ', 'hot')), ':2\r\n');
  });

  test('holds the commands of all clients while CLIENT PAUSE lasts', async () => {
    const wires = Array.from({ length: 8 }, () => new Wire(portOf(server)));
    for (const wire of wires) await wire.send(command('SET', 'paused', 'old'));
    await wires[0]!.send(command('CLIENT', 'PAUSE', '60000', 'WRITE'));
    let written = 0;
    const writes = wires.map((wire) => wire.send(command('SET', 'paused', 'new')).then(() => written++));
    assert.equal(await new Wire(portOf(server)).send(command('GET', 'paused')), '$3\r\nold\r\n');
    assert.equal(written, 0);
    await new Wire(portOf(server)).send(command('CLIENT', 'UNPAUSE'));
    await Promise.all(writes);
    for (const wire of wires) wire.close();
  });

  test('shows the clients of all threads, and can disconnect them', async () => {
    const wires = Array.from({ length: 8 }, () => new Wire(portOf(server)));
    for (const [index, wire] of wires.entries()) await wire.send(command('CLIENT', 'SETNAME', `client${index}`));
    const list = await wires[0]!.send(command('CLIENT', 'LIST'));
    for (const [index, { socket }] of wires.entries())
      assert.match(list, new RegExp(`addr=127\\.0\\.0\\.1:${socket.localPort} .*name=client${index} `));
    const closed = once(wires[3]!.socket, 'close');
    assert.equal(await wires[0]!.send(command('CLIENT', 'KILL', `127.0.0.1:${wires[3]!.socket.localPort}`)), '+OK\r\n');
    await closed;
    for (const wire of wires) wire.close();
  });

  test('reads tokens again in all threads', async () => {
    const node = await started({ ioThreads: 2, authTokenFile: tokenFile });
    const status = async (token: string): Promise<number> => {
      const headers = { authorization: `Bearer ${token}-token-0123456789`, connection: 'close' };
      return (await fetch(`http://127.0.0.1:${portOf(node)}/k`, { headers })).status;
    };
    const all = async (token: string): Promise<readonly number[]> => [
      ...new Set(await Promise.all(Array.from({ length: 12 }, () => status(token)))),
    ];
    assert.deepEqual(await all('revoked'), [404]);
    writeFileSync(tokenFile, 'staying-token-0123456789\n');
    node.reload();
    await until('no thread accepts the old token', async () => (await all('revoked')).join() === '401');
    assert.deepEqual(await all('staying'), [404]);
    await node.stop();
  });

  test('serves on while a thread that has failed is replaced', async () => {
    const threads = [...workers].filter(({ threadId }) => threadId !== -1).slice(0, 2);
    const wires = Array.from({ length: 12 }, () => new Wire(portOf(server)));
    for (const wire of wires) await wire.send(command('SET', 'failing', 'value'));
    const known = workers.size;
    await threads[0]!.terminate();
    await until('some clients are disconnected, and no others', () => wires.some(({ socket }) => socket.destroyed));
    const staying = wires.filter(({ socket }) => !socket.destroyed);
    assert.ok(staying.length > 0);
    for (const wire of staying) assert.equal(await wire.send(command('GET', 'failing')), '$5\r\nvalue\r\n');
    await until('there is a new thread', () => workers.size === known + 1);
    await until('new clients are served', async () => {
      const added = Array.from({ length: 12 }, () => new Wire(portOf(server)));
      const replies = await Promise.all(added.map((wire) => wire.send(command('GET', 'failing'))));
      for (const wire of added) wire.close();
      return replies.every((reply) => reply === '$5\r\nvalue\r\n');
    });
    for (const wire of wires) wire.close();
  });

  test('refuses a port that another node has, although it could share it', async () => {
    await assert.rejects(started({ rpcPort: portOf(server), ioThreads: 1 }), /is in use by another process/);
  });

  test('ends all connections when it stops, and frees its port', async () => {
    const node = await started({ ioThreads: 2 });
    const port = portOf(node);
    const wires = Array.from({ length: 6 }, () => new Wire(port));
    for (const wire of wires) await wire.send(command('SET', 'k', 'v'));
    const closed = wires.map(({ socket }) => once(socket, 'close'));
    await node.stop();
    await Promise.all(closed);
    const [error] = (await once(connect(port, '127.0.0.1'), 'error')) as [NodeJS.ErrnoException];
    assert.equal(error.code, 'ECONNREFUSED');
  });
}

test('a node that stops still serves a connection that its thread has not reported yet', {
  skip: noThreads,
}, async (t) => {
  const server = await started({ ioThreads: 1 });
  const socket = connect(portOf(server), '127.0.0.1').on('error', () => {});
  t.after(() => socket.destroy());
  let text = '';
  socket.on('data', (part) => (text += part));
  const get = 'GET /k HTTP/1.1\r\nHost: localhost\r\n\r\n';
  socket.write(get);
  await until('the first request is answered', () => text !== '');
  const stopped = server.stop();
  await until('the node asks the client to leave', async () => {
    text = '';
    socket.write(get);
    await until('it is answered', () => text !== '' || socket.destroyed);
    assert.match(text, /^HTTP\/1.1 404/);
    return /connection: close/i.test(text);
  });
  await stopped;
});

test('a node that stops does not wait for an idle Redis client that leaves its side open', {
  skip: noThreads,
}, async (t) => {
  const server = await started({ ioThreads: 1 });
  const socket = connect({ port: portOf(server), host: '127.0.0.1', allowHalfOpen: true }).on('error', () => {});
  t.after(() => socket.destroy());
  socket.write(command('PING'));
  await once(socket, 'data');
  const counts = t.mock.getter(IoThreads.prototype, 'connections');
  await server.stop();
  assert.equal(counts.mock.calls.at(-1)?.result, 0, 'the wait has ended at its time limit');
});

test('macOS and Windows refuse I/O threads with a message that says what to do', (t) => {
  const { platform } = process;
  t.after(() => Object.defineProperty(process, 'platform', { value: platform }));
  for (const value of ['darwin', 'win32']) {
    Object.defineProperty(process, 'platform', { value });
    assert.throws(
      () => new Server({ resp: true, ioThreads: 2 }),
      /ioThreads does not work on macOS and Windows.*start without/,
    );
  }
});
