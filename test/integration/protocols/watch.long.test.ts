/** Watches report every change once and in order, even if their node is killed. */

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, before, describe, test } from 'node:test';
import { type Change, Client } from '#client';
import { eventually, paceLoad, until } from '#testing';
import { Cluster, clientBin, http, Node } from '../support/harness.ts';

const textOf = ({ kind, key }: Change): string => `${kind} ${Buffer.from(key)}`;

describe('a watch', () => {
  let cluster: Cluster;
  const clients: Client[] = [];
  const connect = (...ports: readonly number[]): Client => {
    const client = new Client({ address: ports.map((port) => `127.0.0.1:${port}`) });
    clients.push(client);
    return client;
  };

  /** Starts a watch. Returns the array to which it adds the changes. */
  const watch = async (client: Client, options: Parameters<Client['watch']>[0]): Promise<Change[]> => {
    const told: Change[] = [];
    await new Promise<void>((resolve, reject) => {
      (async () => {
        for await (const change of client.watch({ ...options, onStart: () => resolve() })) told.push(change);
      })().catch(reject);
    });
    return told;
  };

  before(async () => {
    cluster = await Cluster.start(3, ['--remove-failed-after', '1h']);
  });

  afterEach(async () => {
    await Promise.all(clients.splice(0).map((client) => client.close()));
  });

  after(() => cluster.destroy());

  test('reports all changes of keys, whoever makes them', async () => {
    const client = connect(cluster.nodes[0]!.rpcPort);
    const told = await watch(client, { prefix: 'a:' });
    await client.set('a:1', 'x', { ttlMs: 60_000 });
    await client.set('b:1', 'x');
    await client.touch('a:1', 200);
    await until('it expires', () => told.some(({ kind }) => kind === 'expired'));
    await client.increment('a:n');
    await cluster.nodes[1]!.set('a:2', 'x');
    await client.delete('a:n');
    await until('all', () => told.length === 6);
    assert.deepEqual(told.map(textOf), ['set a:1', 'touch a:1', 'expired a:1', 'set a:n', 'set a:2', 'delete a:n']);
  });

  test('neither misses nor repeats a change while nodes are killed and clients write', async () => {
    const writer = connect(...cluster.nodes.map((node) => node.rpcPort));
    const watchers = await Promise.all(cluster.nodes.map((node) => watch(connect(node.rpcPort), { prefix: 'kill:' })));
    let isWriting = true;
    let written = 0;
    const writing = (async () => {
      for (; isWriting; await paceLoad()) await writer.set(`kill:${written++}`, 'x');
    })();
    for (const node of await cluster.nodesToRestart()) {
      const before = written;
      await until('writes go on', () => written > before + 100);
      await node.kill();
      const then = written;
      await until('writes go on without it', () => written > then + 100);
      node.start('--join', cluster.nodes.find((one) => one.isRunning && one !== node)!.serfAddress);
      await cluster.formed(3);
    }
    isWriting = false;
    await writing;
    const expected = Array.from({ length: written }, (_, i) => `set kill:${i}`);
    for (const told of watchers) {
      await until('the last write', () => told.at(-1) !== undefined && textOf(told.at(-1)!) === expected.at(-1));
      const compactions = told.filter(({ kind }) => kind === 'compacted').length;
      assert.equal(compactions, 0);
      assert.deepEqual(told.map(textOf), expected);
    }
  });

  test('can be continued by a browser on another node, and ends when its node stops', async () => {
    const [first, second] = cluster.nodes;
    const events = async (port: number, lastId?: string): Promise<{ text(): string; isOver(): boolean }> => {
      const answer = await fetch(`http://127.0.0.1:${port}/-/watch?prefix=sse:`, {
        headers: lastId === undefined ? {} : { 'last-event-id': lastId },
      });
      assert.equal(answer.headers.get('content-type'), 'text/event-stream; charset=utf-8');
      let text = '';
      let isOver = false;
      (async () => {
        for await (const part of answer.body!) text += Buffer.from(part).toString();
        isOver = true;
      })();
      return { text: () => text, isOver: () => isOver };
    };
    const one = await events(first!.rpcPort);
    await until('it has begun', () => one.text().includes('id: '));
    await first!.set('sse:1', 'x');
    await until('the change', () => one.text().includes('"sse:1"'));
    await second!.set('sse:2', 'x');
    const id = /id: (\S+)\ndata: \{"kind":"set","key":"sse:1"/.exec(one.text())![1];
    const two = await events(second!.rpcPort, id);
    await until('the change since', () => two.text().includes('"sse:2"'));
    assert.ok(!two.text().includes('"sse:1"'));
    await first!.stop();
    assert.ok(one.isOver());
    first!.start('--join', second!.serfAddress);
    await cluster.formed(3);
  });

  test('is printed by the command line, one change per line', async () => {
    const { rpcPort } = cluster.nodes[0]!;
    const child = spawn(process.execPath, [clientBin, '--addr', `127.0.0.1:${rpcPort}`, 'watch', 'cli:', '--json']);
    let text = '';
    child.stdout.on('data', (part: Buffer) => {
      text += part.toString();
    });
    let i = 0;
    await until('a change is printed', async () => {
      await cluster.nodes[1]!.set(`cli:${i++}`, 'x');
      return text.includes('\n');
    });
    child.kill('SIGINT');
    const signal = await new Promise((resolve) => child.once('close', (_, by) => resolve(by)));
    assert.equal(signal, 'SIGINT');
    const { kind, key, revision, position } = JSON.parse(text.split('\n')[0]!);
    assert.deepEqual([kind, key.slice(0, 4), typeof revision], ['set', 'cli:', 'number']);
    assert.match(position, /^[0-9a-f]{16}-\d+-\d+$/);
  });
});

test('a watch needs the right to read', async () => {
  const file = join(tmpdir(), `dcache-watch-${process.pid}`);
  writeFileSync(file, 'read reader-token-0123456789\nwriter-token-0123456789\n');
  const node = (await Node.create('guarded', ['--auth-token-file', file])).start('--bootstrap');
  const { rpcPort } = node;
  await eventually('it serves', async () => (await http(rpcPort, 'GET', '/-/ready')).status === 200);
  const address = `127.0.0.1:${rpcPort}`;
  const clients = [new Client({ address }), new Client({ address, token: 'reader-token-0123456789' })] as const;
  try {
    await assert.rejects(clients[0].watch().next(), { code: 'unauthenticated' });
    assert.equal((await http(rpcPort, 'GET', '/-/watch')).status, 401);
    await new Promise<string>((resolve, reject) => {
      clients[1].watch({ onStart: resolve }).next().catch(reject);
    });
  } finally {
    for (const client of clients) await client.close();
    await node.kill();
  }
});
