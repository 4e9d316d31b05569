import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { ConditionType, defaultLimits, nullArray } from '#protocol/commands';
import { commands, type EngineUser, type QueuedCommand } from '#redis';
import type { EngineLink } from './engine-link.ts';
import { EngineResp } from './engine-resp.ts';
import { companionKey } from './names.ts';
import { FakeEngine, runLine } from './test/fake-engine.ts';
import { EngineError } from './wire/reply.ts';
import { textOf } from './wire/topology.ts';

test('KEYS and SCAN hide internal keys in a transaction, and other replies are unchanged', async () => {
  const key = utf8('key');
  const allKeys = [key, companionKey('type', key)];
  const cursor = utf8('0');
  const link = { isCluster: false, send: async () => [[allKeys, [cursor, allKeys], allKeys]] };
  const queue = ['keys *', 'scan 0', 'smembers set'].map((line) => {
    const words = line.split(' ');
    const command = { name: words[0], kind: 'read' };
    return { command, args: words.map((word) => utf8(word)), database: 0 } as unknown as QueuedCommand;
  });
  const replies = await new EngineResp(link as unknown as EngineLink, defaultLimits, { evictionPolicy: '' }).transact(
    queue,
    [],
    { writer: { version: 2 } } as EngineUser,
  );
  assert.deepEqual(replies, [[key], [cursor, [key]], allKeys]);
});

/** One Redis client of a node. */
function connect(link: EngineLink) {
  const resp = new EngineResp(link, defaultLimits, { evictionPolicy: '' });
  const client = { database: 0, writer: { version: 2 } } as EngineUser;
  const parse = (line: string): QueuedCommand => {
    const args = line.split(' ').map(utf8);
    return { command: commands.lookup(args[0]!)!, args, rawArgs: args, database: 0 };
  };
  const run = (line: string) => resp.run(parse(line).command, parse(line).args, client);
  return { resp, client, parse, run };
}

test('RENAME and COPY transfer the media type only if they succeed, also in a transaction', async (t) => {
  const link = await new FakeEngine(t).connectToData();
  const { resp, client, parse, run } = connect(link);
  const [a, b, c] = ['a', 'b', 'c'].map((name) => textOf(companionKey('type', utf8(name))));
  await runLine(link, `MSET a 1 ${a} A b 2 ${b} B plain 3`);
  for (const [line, types] of [
    ['RENAMENX a b', 'A B '],
    ['COPY a b', 'A B '],
    ['RENAME a a', 'A B '],
    ['COPY a c', 'A B A'],
    ['COPY b c REPLACE', 'A B B'],
    ['RENAME a b', ' A B'],
    ['RENAME plain c', ' A '],
  ] as const) {
    await run(line);
    assert.equal(await runLine(link, `MGET ${a} ${b} ${c}`), types, line);
  }
  await resp.transact([parse('RENAME b a')], [], client);
  assert.equal(await runLine(link, `MGET ${a} ${b} ${c}`), 'A  ');
});

test('in a cluster, a command with keys in several slots keeps its position among the commands for each key', async (t) => {
  const { run } = connect(await new FakeEngine(t).connectToData({ isCluster: true }));
  const lines = ['INCR a', 'EXISTS a b', 'INCR b', 'DEL a b', 'EXISTS a b', 'INCR a'];
  assert.deepEqual(await Promise.all(lines.map(run)), [1, 1, 1, 2, 0, 1]);
});

test('a rejected DEL of keys in several slots is not repeated after a later write of any of its keys', async (t) => {
  const engine = new FakeEngine(t);
  const [server] = engine.servers;
  engine.assignSlots([0, 16_383, server]);
  const { run } = connect(await engine.connect([server]));
  const rejected = new Set(['DEL {a}1 {a}2']);
  server.intercept = (line) => (rejected.delete(line) ? new EngineError('TRYAGAIN later') : undefined);
  await engine.settle(Promise.all([assert.rejects(run('DEL {a}1 {a}2 b'), { code: 'no-leader' }), run('INCR {a}2')]));
  assert.deepEqual(server.received, ['DEL {a}1 {a}2', 'INCR {a}2', 'DEL b']);
});

test('FLUSHALL and a new scan include a shard that was just added', async (t) => {
  for (const line of ['FLUSHALL', 'SCAN 0']) {
    const engine = new FakeEngine(t);
    const [first, added] = engine.servers;
    engine.assignSlots([0, 16_383, first]);
    const { run } = connect(await engine.connect([first]));
    engine.assignSlots([0, 99, added], [100, 16_383, first]);
    added.intercept = (received) => (received === 'SCAN 0' ? ['0', []] : undefined);
    await run(line);
    assert.deepEqual(added.received, [line]);
  }
});

test('a subscription reports its gaps, and tells an outage from a rejection', async (t) => {
  const engine = new FakeEngine(t);
  const [server] = engine.servers;
  const { resp } = connect(await engine.connect([server]));
  const gaps: string[] = [];
  resp.onGap = (kind, name) => gaps.push(`${kind} ${name}`);
  await resp.listen('pattern', 'news*', /* isWanted */ true);
  const replies: Record<string, EngineError> = {
    'subscribe secret': new EngineError('NOPERM no access'),
    'subscribe late': new EngineError('LOADING the data'),
  };
  server.intercept = (line) => replies[line];
  await assert.rejects(resp.listen('channel', 'secret', /* isWanted */ true), { message: /^NOPERM/ });
  await assert.rejects(engine.settle(resp.listen('channel', 'late', /* isWanted */ true)), { code: 'no-leader' });
  server.crash();
  await engine.pass(50);
  assert.deepEqual(gaps, ['pattern news*']);
});

test("a script's own error is returned unchanged, but a script that the engine has rejected is repeated", async (t) => {
  const engine = new FakeEngine(t);
  const [server] = engine.servers;
  const { run } = connect(await engine.connect([server]));
  const failOnce = (line: string, message: string) => {
    server.received.length = 0;
    server.intercept = (received) =>
      received === line && server.received.length === 1 ? new EngineError(message) : undefined;
    return engine.settle(run(line));
  };
  for (const line of ['EVAL script 1 a', 'EVALSHA digest 1 a', 'FCALL name 1 a']) {
    for (const message of ['TRYAGAIN too many attempts', 'READONLY account', 'LOADING prices', 'MOVED 1 engine:2']) {
      await assert.rejects(failOnce(line, message), { message });
      assert.deepEqual([server.received, engine.servers[1].received], [[line], []]);
    }
    assert.equal(await failOnce(line, 'LOADING Valkey is loading the dataset in memory'), server.port);
  }
});

test("a script's own redirection to an address outside the cluster is returned, and opens no connection", async (t) => {
  const engine = new FakeEngine(t);
  const [server, outsider] = engine.servers;
  engine.assignSlots([0, 16_383, server]);
  const { run } = connect(await engine.connect([server]));
  const line = 'EVAL script 1 a';
  for (const message of ['MOVED 15495 engine:2', 'ASK 15495 engine:2'])
    for (const lines of [[line], [line, line]]) {
      server.received.length = 0;
      server.intercept = (received) => (received === line ? new EngineError(message) : undefined);
      await Promise.all(lines.map(() => assert.rejects(engine.settle(run(line)), { message })));
      assert.deepEqual([server.received, outsider.connections.size], [lines, 0]);
    }
});

test('pipelined transactions, messages and XREAD keep their order, and share the connection', async (t) => {
  const engine = new FakeEngine(t);
  const [server] = engine.servers;
  const { resp, client, parse, run } = connect(await engine.connect([server]));
  await Promise.all([resp.transact([parse('INCR a')], [], client), run('XREAD STREAMS s 0'), run('PUBLISH news text')]);
  assert.deepEqual(server.received, ['MULTI', 'INCR a', 'EXEC', 'XREAD STREAMS s 0', 'PUBLISH news text']);
  assert.equal(server.connections.size, 1);
});

test('a transaction runs only if its watched key is unchanged', async (t) => {
  const { resp, client, parse, run } = connect(await new FakeEngine(t).connectToData());
  const checks = [{ key: utf8('a'), condition: { type: ConditionType.absent, revision: 0 } }];
  assert.deepEqual(await resp.transact([parse('INCR a')], checks, client), [1]);
  assert.equal(await resp.transact([parse('INCR a')], checks, client), nullArray);
  assert.equal(await run('INCR a'), 2);
});

test('SPUBLISH goes to the shard of its channel', async (t) => {
  const engine = new FakeEngine(t);
  const [first, second] = engine.servers;
  engine.assignSlots([0, 8_191, first], [8_192, 16_383, second]);
  const { run } = connect(await engine.connect([first]));
  await Promise.all(['SPUBLISH a text', 'SPUBLISH b text'].map(run));
  assert.deepEqual([first.received, second.received], [['SPUBLISH b text'], ['SPUBLISH a text']]);
});
