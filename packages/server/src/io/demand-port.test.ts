import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import fs, { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { syncBuiltinESMExports } from 'node:module';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, type TestContext, test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import type { Worker } from 'node:worker_threads';
import { SharedBudget, silentLogger } from '@dcache/base';
import { TestCa, until } from '@dcache/testing';
import { command, metricOf, noTransfer, portOf, SmallMachine, started, threadWire, Wire } from '#test/thread-node.js';
import type { ServerOptions } from '../settings/options.js';

const hasNoTls = spawnSync('openssl', ['version']).error !== undefined && 'openssl is not on the PATH';

/** A node with one I/O thread that does not serve yet. Everything ends with the test. */
async function quietNode(t: TestContext, options: Partial<ServerOptions> = {}) {
  const machine = new SmallMachine();
  machine.isSaturated = false;
  const workers: Worker[] = [];
  const collect = (worker: Worker): void => void workers.push(worker);
  process.on('worker', collect);
  const log: string[] = [];
  const note = (_: object, message: string): void => void log.push(message);
  const server = await started(
    { ioThreads: 1, ioThreadsMode: 'auto', ...options },
    { ...silentLogger, info: note, error: note },
  );
  t.after(async () => {
    machine.end();
    process.off('worker', collect);
    await server.stop();
  });
  return {
    ...{ machine, server, workers, log, port: portOf(server) },
    clients: () =>
      Promise.all(['main', '1'].map((thread) => metricOf(server, `dcache_thread_clients{thread="${thread}"}`))),
    serveWith: (threads: number): Promise<void> => {
      machine.isSaturated = threads > 0;
      return machine.serveWith(server, threads);
    },
  };
}

/** Resolves with the body of the answer. */
function ask(port: number, agent: Agent | false, method: string, path: string, body?: string): Promise<string> {
  return new Promise((resolve, reject) => {
    request({ host: '127.0.0.1', port, agent, method, path }, async (answer) =>
      resolve((await answer.toArray()).join('')),
    )
      .on('error', reject)
      .end(body);
  });
}

describe('a node on a machine with few cores', { skip: noTransfer }, () => {
  test('gives the main thread all memory for clients that no thread has, and starts no thread without memory', async (t) => {
    const mebibyte = 1_048_576;
    const opened = t.mock.method(SharedBudget.prototype, 'open');
    const { machine, workers, port, serveWith } = await quietNode(t, { clientMemory: 16 * mebibyte });
    const wire = new Wire(port);
    await wire.send();
    wire.close();
    const budgets = [...new Set(opened.mock.calls.map((call) => call.this as SharedBudget))];
    const limit = (): number => budgets.reduce((sum, { maxBytes }) => sum + maxBytes, 0) / mebibyte;
    assert.equal(limit(), 16);

    const share = budgets[0]!.open(() => {});
    share.hold(5 * mebibyte);
    machine.isSaturated = true;
    for (let second = 0; second < 10; second++) await machine.decide();
    assert.deepEqual([workers.length, limit()], [0, 16]);
    share.close();
    await serveWith(1);
    assert.equal(limit(), 8);
    await serveWith(0);
    await machine.decideUntil('the memory is back', () => limit() === 16);
    assert.equal(workers[0]!.threadId, -1, 'the thread has ended');
  });

  test('runs a thread only while it is wanted or has clients, and keeps its counts', async (t) => {
    const { machine, server, workers, log, port, clients, serveWith } = await quietNode(t);
    const first = new Wire(port);
    await first.send(command('SET', 'k', 'v'));
    assert.deepEqual([await clients(), workers.length], [[1, 0], 0]);
    await serveWith(1);
    const wires = Array.from({ length: 4 }, () => new Wire(port));
    for (const wire of wires) await wire.send();
    assert.deepEqual(await clients(), [3, 2]);
    await serveWith(0);
    wires.push(new Wire(port), new Wire(port));
    const before = machine.requests;
    for (const wire of wires) assert.equal(await wire.send(command('GET', 'k')), '$1\r\nv\r\n');
    assert.deepEqual(await clients(), [5, 2]);
    await machine.decideUntil('the requests of both threads count', () => machine.requests >= before + 12);
    assert.notEqual(workers[0]!.threadId, -1);
    for (const wire of [first, ...wires]) wire.close();
    await machine.decideUntil('the thread has ended', () => workers[0]!.threadId === -1);
    assert.equal(await metricOf(server, 'mux_connections_accepted_total{protocol="resp"}'), 7);
    assert.match(
      log.filter((line) => /I\/O/.test(line)).join('\n'),
      /^the main thread serves.*\none more .*\nfewer .*$/,
    );
  });

  test('loses no connection and no write while threads come and go', async (t) => {
    const { machine, port, workers, clients, serveWith } = await quietNode(t);
    const agent = new Agent({ keepAlive: true });
    let isOver = false;
    let increments = 0;
    const repeat = async (run: (round: number) => Promise<void>): Promise<void> => {
      for (let round = 0; !isOver; round++) await run(round);
    };
    const increment = async (): Promise<void> => {
      const socket = connect(port, '127.0.0.1').end(command('INCR', 'count'));
      assert.match((await socket.toArray()).join(''), /^:\d+\r\n$/);
      increments++;
    };
    const writeAndRead = (key: string, through: Agent | false) => async (round: number) => {
      await ask(port, through, 'PUT', key, `${round}`);
      assert.equal(await ask(port, through, 'GET', key), `${round}`);
    };
    const switches = async (): Promise<void> => {
      for (let round = 0; round < 2; round++) {
        await serveWith(1);
        await until('the thread has clients', async () => (await clients())[1]! > 0);
        // A thread that has helped several times comes back without a pause.
        for (let gains = 0; gains < 5; gains++) {
          await machine.decide();
        }
        await serveWith(0);
        await machine.decideUntil('the thread has ended', () => workers[round]!.threadId === -1);
      }
    };
    await Promise.all([
      ...[1, 2, 3, 4]
        .flatMap((at) => [increment, writeAndRead(`/new${at}`, false), writeAndRead(`/kept${at}`, agent)])
        .map(repeat),
      switches().finally(() => {
        isOver = true;
      }),
    ]);
    assert.equal(await ask(port, false, 'GET', '/count'), `${increments}`);
    agent.destroy();
  });

  test('moves HTTP clients to a thread and back, but not those that pipeline', async (t) => {
    const { port, clients, serveWith } = await quietNode(t);
    const agents = Array.from({ length: 6 }, () => new Agent({ keepAlive: true }));
    const pipelining = connect(port, '127.0.0.1');
    let text = '';
    pipelining.on('data', (chunk) => {
      text += chunk;
    });
    const send = async (count: number): Promise<void> => {
      text = '';
      pipelining.write('GET /k HTTP/1.1\r\nhost: localhost\r\n\r\n'.repeat(count));
      await until('all are answered', () => text.split('HTTP/1.1 404').length > count);
      assert.doesNotMatch(text, /connection: close/i);
    };
    const settleAt = (expected: readonly number[]): Promise<unknown> =>
      until(`the threads have ${expected} clients`, async () => {
        for (const agent of agents) await ask(port, agent, 'GET', '/k');
        await send(1);
        return (await clients()).join() === expected.join();
      });
    await send(2);
    await settleAt([7, 0]);
    await serveWith(1);
    await settleAt([4, 3]);
    await serveWith(0);
    await settleAt([7, 0]);
    for (const one of [pipelining, ...agents]) one.destroy();
  });

  test('goes on with the main thread if a thread cannot start', async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'dcache-demand-'));
    const authTokenFile = join(folder, 'tokens');
    writeFileSync(authTokenFile, 'staying-token-0123456789\n');
    const { machine, server, log, port } = await quietNode(t, { authTokenFile });
    rmSync(folder, { recursive: true });
    machine.isSaturated = true;
    await machine.decideUntil('the thread fails', () => log.some((line) => /thread has failed/.test(line)));
    assert.equal(await metricOf(server, 'dcache_io_threads_serving'), 0);
    for (const wire of [new Wire(port), new Wire(port)]) {
      assert.equal(await wire.send(command('AUTH', 'staying-token-0123456789')), '+OK\r\n');
      wire.close();
    }
  });

  test('serves a connection in the main thread if it cannot be given to the I/O thread', async (t) => {
    const { server, workers, port, clients, serveWith } = await quietNode(t);
    await serveWith(1);
    const worker = workers[0]!;
    const post = worker.postMessage.bind(worker);
    t.mock.method(worker, 'postMessage', (messages: unknown, transferred?: unknown) => {
      if (transferred) throw new Error('too many open files');
      post(messages);
    });
    const wires = [new Wire(port), new Wire(port)];
    for (const wire of wires) await wire.send();
    assert.deepEqual([await clients(), await metricOf(server, 'mux_connections')], [[2, 0], 2]);
    for (const wire of wires) wire.close();
  });

  test('lets the I/O thread do the TLS handshake', { skip: hasNoTls }, async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'dcache-demand-'));
    t.after(() => rmSync(folder, { recursive: true }));
    const ca = new TestCa(folder, 'nodes');
    const { cert, key } = ca.issue('node1');
    const { port, clients, serveWith } = await quietNode(t, {
      id: 'node1',
      serverTlsCertFile: cert,
      serverTlsKeyFile: key,
    });
    await serveWith(1);
    const sockets = [1, 2].map(() => connectTls({ host: '127.0.0.1', port, ca: fs.readFileSync(ca.cert) }));
    for (const socket of sockets) {
      socket.write(command('PING'));
      assert.equal(String(await once(socket, 'data')), '+PONG\r\n');
    }
    assert.deepEqual(await clients(), [1, 1]);
    for (const socket of sockets) socket.destroy();
  });

  test('limits the connections of all threads together, and replaces silent ones in any thread', async (t) => {
    // With 48 files, the port takes 20 connections, and 19 of them for clients.
    const { readFileSync } = fs;
    const read = t.mock.method(fs, 'readFileSync', (...args: Parameters<typeof readFileSync>) =>
      args[0] === '/proc/self/limits' ? 'Max open files 48' : readFileSync(...args),
    );
    syncBuiltinESMExports();
    const { server, port, clients, serveWith } = await quietNode(t);
    read.mock.restore();
    syncBuiltinESMExports();
    await serveWith(1);
    const wires = [await threadWire(server)];
    const open = (): Promise<number> => metricOf(server, 'mux_connections');
    await until('only this client is connected', async () => (await open()) === 1);
    const silent: Socket[] = [];
    // The connections go to the two threads in turn. So the main thread gets the clients, and the I/O thread the silent ones.
    while (wires.length + silent.length < 20) {
      if (wires.length > silent.length + 1) silent.push(connect(port, '127.0.0.1').on('error', () => {}));
      else await wires[wires.push(new Wire(port)) - 1]!.send();
      await until('it is counted', async () => (await open()) === wires.length + silent.length);
    }
    assert.deepEqual(await clients(), [10, 1]);
    while (wires.length < 19) {
      assert.equal(await wires[wires.push(new Wire(port)) - 1]!.send(command('PING')), '+PONG\r\n');
      assert.equal(await open(), 20);
    }
    const [refusal] = await once(connect(port, '127.0.0.1').end(command('PING')), 'data');
    assert.match(String(refusal), /max number of clients/);
    for (const wire of wires) wire.close();
    for (const socket of silent) socket.destroy();
  });
});
