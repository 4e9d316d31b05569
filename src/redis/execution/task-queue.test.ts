import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { CommandType, DcacheError, NotAppendedError } from '#protocol/commands';
import { turn } from '#testing';
import type { LeaderTask } from '../command/leader-task.ts';
import { HandNode, shown } from '../test/hand-node.ts';
import { TaskQueue } from './task-queue.ts';

function make(node = new HandNode()) {
  const queue = new TaskQueue(() => node.server);
  const results: string[] = [];
  const run = (given: LeaderTask | string): void => {
    const at = results.push('?') - 1;
    void queue.run(typeof given === 'string' ? node.task(given) : given).then((result) => {
      results[at] = result instanceof DcacheError ? shown(result) : result.outcomes.map(shown).join(' ') || 'not run';
    });
  };
  return { node, queue, results, run };
}

const publish = "EVAL redis.call('INCR','n')\treturn\tredis.call('PUBLISH','c','m') 0";

test('tasks of one turn share an entry, and have results and send messages only after it is applied', async () => {
  const { node, results, run } = make();
  for (const line of ['INCR n', publish, 'INCR n']) run(line);
  await turn(3);
  assert.deepEqual([results, node.relayed, node.pending.length], [['?', '?', '?'], [], 1]);
  await node.commit();
  assert.deepEqual([results, node.relayed], [[':1', ':0', ':3'], ['m']]);
});

test('a task is given back only if its entry was not appended, and never runs again after an unknown outcome', async () => {
  for (const [error, result] of [
    [new NotAppendedError('another node leads'), 'not run'],
    [new DcacheError('unknown-outcome', 'late'), '-unknown-outcome'],
  ] as const) {
    const { node, results, run } = make();
    run(publish);
    await turn();
    await node.fail(error);
    assert.deepEqual([results, node.entries, node.relayed], [[result], 1, []]);
  }
});

test('a task runs again on the new state if its own entry evicts a key that it has read', async () => {
  const { node, results, run } = make();
  node.apply({ type: CommandType.set, key: utf8('a'), value: new Uint8Array(2_000), ttlMs: 0, flags: 0 });
  node.machine.store.setMaxBytes(1_000, 0);
  run("EVAL return\tredis.call('SET','length',redis.call('STRLEN','a'),'GET') 0");
  await turn(3);
  await node.commitAll();
  assert.deepEqual([results, node.entries, shown(node.find(utf8('length'))!.value)], [['$-1'], 2, '0']);
});

test('if a full cache refuses a batch, each task gets its own transaction', async () => {
  const { node, results, run } = make(new HandNode({ maxBytes: 10_000, eviction: 'none' }));
  const value = 'x'.repeat(4_000);
  run(node.task(`SET old ${value}`, 'SET small 1', `SET older ${value}`));
  await node.commitAll();
  for (const line of [`SET a ${value}`, 'DEL small', `SET b ${value}`]) run(line);
  await node.commitAll();
  assert.deepEqual(results.slice(1), ['-OOM', ':1', '-OOM']);
});

test('a script that a full cache refuses does not tell the stream that its messages are complete', async (t) => {
  const { node, results, run } = make(new HandNode({ maxBytes: 10_000, eviction: 'none' }));
  const { publisher, relay } = node.server;
  Object.assign(relay, { stream: { receipt: utf8('m') } });
  t.mock.getter(publisher, 'usesStream', () => true);
  const commit = t.mock.method(publisher, 'commit', () => {});
  for (const key of ['a', 'b', 'c']) {
    run(`EVAL redis.call('SET','${key}',ARGV[1])\treturn\tredis.call('PUBLISH','c','m') 0 ${'x'.repeat(4_000)}`);
    await node.commitAll();
  }
  assert.deepEqual([results, commit.mock.callCount()], [[':0', ':0', '-OOM'], 2]);
});

test('tasks that wait get items in the order of their arrival, and one that is stopped gets none', async () => {
  const { node, results, run } = make();
  const stopped = node.task('BLPOP q 0');
  for (const task of [stopped, 'BLPOP q 0', 'BLPOP q 0', 'BLPOP q 0']) run(task);
  await turn(3);
  stopped.stop!.stop();
  await turn(3);
  run('RPUSH q a b');
  await node.commitAll();
  assert.deepEqual(results, ['*-1', '*2 q a', '*2 q b', '?', ':2']);
});

test('at a change of the leader, a task that waits is given back, but not one whose item is in the log', async () => {
  const { node, queue, results, run } = make();
  for (const line of ['BLPOP q 0', 'BLPOP q 0', 'RPUSH q a']) run(line);
  await turn(3);
  queue.releaseParked();
  await node.commit();
  assert.deepEqual(results, ['*2 q a', 'not run', ':1']);
});

test('a task that has waited too long for a slow log does not begin', async () => {
  const { node, results, run } = make();
  run('INCR n');
  await turn(3);
  run('INCR n');
  node.clock.pass(20_001);
  run('INCR n');
  await node.commitAll();
  assert.deepEqual(results, [':1', '-busy', ':2']);
});
