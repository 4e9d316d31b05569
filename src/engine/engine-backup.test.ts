import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { silentLogger, utf8 } from '#base';
import type { Command } from '#protocol/commands';
import { EngineRestore } from '#server/test';
import { EngineBackup } from './engine-backup.ts';
import { EngineCache } from './engine-cache.ts';
import { companionKey } from './names.ts';
import { FakeEngine, runLine } from './test/fake-engine.ts';
import { textOf } from './wire/topology.ts';

async function setUp(t: TestContext, options?: { readonly isCluster: boolean }) {
  const engine = new FakeEngine(t);
  const { clock } = engine;
  const link = await engine.connectToData(options);
  return {
    engine,
    clock,
    link,
    backUp: () => engine.settle(new EngineBackup(link, clock, silentLogger, 2 ** 24).run()),
  };
}

test('a restore brings back all databases, and replaces keys of users only on request', async (t) => {
  const { clock, link, backUp } = await setUp(t);
  const cache = new EngineCache(link, clock, () => []);
  const context = { link, clock, maxValueBytes: 1_000, write: (command: Command) => cache.write(command) };
  const companion = textOf(companionKey('once:1', utf8('a')));
  await runLine(link, `MSET a 1 ${companion} reply`);
  await runLine(link, 'RPUSH list x y', /* database */ 3);
  const [first, second] = [await backUp(), await backUp()];
  await runLine(link, 'MSET a 2 b 2');
  await assert.rejects(new EngineRestore(context, first).run(/* replace */ false), { code: 'precondition-failed' });
  const { restored, replaced } = await new EngineRestore(context, first).run(/* replace */ true);
  assert.deepEqual([restored, replaced, await runLine(link, 'MGET a b')], [2, 4, '1 ']);

  await runLine(link, 'FLUSHALL');
  await runLine(link, `SET ${companion} reply`);
  assert.equal((await new EngineRestore(context, second).run(/* replace */ false)).replaced, 0);
  assert.deepEqual(
    [await runLine(link, `MGET a ${companion}`), await runLine(link, 'LRANGE list 0 -1', 3)],
    ['1 reply', 'x y'],
  );
});

test('a snapshot follows the cursor to its end, and scans again if keys have moved meanwhile', async (t) => {
  const { engine, link, backUp } = await setUp(t);
  const [server] = engine.servers;
  await runLine(link, 'MSET a 1 b 2 c 3');
  const pages = [
    ['7', []],
    ['0', ['a']],
    ['7', ['a', 'b']],
    ['0', ['c']],
  ];
  server.intercept = (line) => {
    if (!line.startsWith('SCAN')) return undefined;
    server.runId = 'restarted';
    return pages.shift();
  };
  const store = await backUp();
  assert.deepEqual(
    ['a', 'b', 'c'].map((name) => textOf(store.get(utf8(name))?.value)),
    ['1', '2', '3'],
  );
});

test('a snapshot fails while a slot keeps migrating', async (t) => {
  const { engine, backUp } = await setUp(t, { isCluster: true });
  engine.servers[0].intercept = (line) =>
    line === 'CLUSTER NODES' ? 'id host:1@2 myself,master - 0 0 1 connected 0-16383 [99->-id]' : undefined;
  await assert.rejects(backUp(), { code: 'busy' });
});
