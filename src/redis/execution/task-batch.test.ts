import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fromUtf8, utf8 } from '#base';
import { type Command, CommandType, decodeJobResults } from '#protocol/commands';
import type { LeaderTask } from '../command/leader-task.ts';
import { HandNode, shown } from '../test/hand-node.ts';
import { Stream } from '../types/stream-data.ts';
import { ParkedTasks } from './parked-tasks.ts';
import { TaskBatch } from './task-batch.ts';

/** Computes one batch. `outcomes` has those of each task, in the order of the tasks. */
function compute(node: HandNode, tasks: readonly LeaderTask[], isSingle = false) {
  const parked = new ParkedTasks(
    () => node.server,
    () => {},
  );
  const fresh = { settle: () => {}, queuedAtMs: 0, plan: undefined, isParked: false, isTaken: false, failures: 0 };
  const queued = tasks.map((task) => ({ ...fresh, task }));
  const batch = new TaskBatch(node.server, parked, queued, isSingle);
  const write = batch.compute(node.find, 1);
  const outcomes = queued.map((one) =>
    batch.takenTasks
      .find((run) => run.queued === one)
      ?.outcomes.map(shown)
      .join(' '),
  );
  return { batch, write, outcomes, queued };
}

test('each step sees the writes before it, and the store sees none of them', () => {
  const node = new HandNode();
  const { write, outcomes } = compute(node, [node.task('INCR n', 'GET n'), node.task('INCR n')]);
  assert.deepEqual([outcomes, node.find(utf8('n'))], [[':1 1', ':2'], undefined]);
  node.apply(write as Command);
  assert.equal(shown(node.find(utf8('n'))!.value), '2');
});

test('a batch of reads needs no entry, and one whose tasks all wait has read nothing', () => {
  const node = new HandNode();
  assert.equal(compute(node, [node.task('GET a')]).write, 'read');
  const { write, queued } = compute(node, [node.task('BLPOP q 0')]);
  assert.deepEqual([write, queued[0]!.isParked], ['nothing', true]);
});

test('a task that waits gets its item before the next step runs', () => {
  const node = new HandNode();
  const { outcomes } = compute(node, [node.task('BLPOP q 0'), node.task('RPUSH q x', 'LLEN q')]);
  assert.deepEqual(outcomes, ['*2 q x', ':1 :0']);
});

test('a step that fails without a write has its error, and the batch goes on', () => {
  const node = new HandNode();
  const { outcomes } = compute(node, [node.task('SET a x', 'INCR a', 'GET a')]);
  assert.deepEqual(outcomes, ['+OK -ERR x']);
});

test('a step whose reply has no memory is undone with its messages, and the earlier steps stay', () => {
  const node = new HandNode();
  const script = "EVAL redis.call('SET','a','1')\tredis.call('PUBLISH','c','m')\treturn\tstring.rep('x',5000) 0";
  const tight = { ...node.task(script), tryReserve: (bytes: number) => bytes < 1_000 };
  const { batch, write, outcomes } = compute(node, [
    node.task('BLPOP q 0'),
    node.task('RPUSH q x'),
    tight,
    node.task('INCR n'),
  ]);
  assert.deepEqual(outcomes, ['*2 q x', ':1', '', undefined]);
  assert.ok(batch.takenTasks.at(-1)!.neededBytes! >= 5_000);
  node.apply(write as Command);
  assert.deepEqual([node.machine.keyCount, batch.effects.length], [0, 0]);
});

test('a batch ends at its limit, and a large step waits for the beginning of the next one', () => {
  const node = new HandNode();
  const large = node.task(`SET a ${'x'.repeat(600_000)}`);
  assert.deepEqual(compute(node, [node.task('INCR n'), large]).outcomes, [':1', undefined]);
  assert.deepEqual(compute(node, [large, node.task('INCR n')]).outcomes, ['+OK', undefined]);
  assert.deepEqual(compute(node, [node.task('INCR n', 'INCR n')], true).outcomes, [':1']);
});

test('a task of another node has a receipt if it has an effect, and does not run in another term', () => {
  const node = new HandNode();
  Object.assign(node.server.cache, { tasks: { term: 3 } });
  const guest = (line: string, at: number, term = 3): LeaderTask => ({
    ...node.task(line),
    stop: { isStopped: false } as never,
    guest: { request: { nonce: 1, number: 1, term }, at },
  });
  const { write, outcomes } = compute(node, [guest('GET n', 0), guest('INCR n', 1), guest('INCR n', 2, 2)]);
  assert.deepEqual(outcomes, ['$-1', ':1', '']);
  assert.ok(typeof write === 'object' && write.type === CommandType.transaction);
  const receipts = write.atomic!.receipts.flatMap((receipt) => decodeJobResults(receipt).results.map(([at]) => at));
  assert.deepEqual(receipts, [1]);
});

test('changes to pending entries do not run the reads of waiting groups, but a new entry does', async (t) => {
  const node = new HandNode();
  const [worker, waiter] = [node.connect(), node.connect()];
  const run = async (...lines: string[]): Promise<void> => {
    await worker.send(...lines);
    await node.commitAll();
  };
  await run('XADD s 1 f v', 'XADD s 2 f v', 'XGROUP CREATE s busy 0', 'XGROUP CREATE s idle $');
  await run('XREADGROUP GROUP busy a COUNT 1 STREAMS s >');
  await waiter.send('XREADGROUP GROUP idle b BLOCK 0 STREAMS s >');
  await node.commitAll();
  const lookUp = t.mock.method(Stream.prototype, 'group');
  await run('XREADGROUP GROUP busy a STREAMS s >', 'XCLAIM s busy a 0 1', 'XACK s busy 1');
  assert.match(worker.replies(), /:1$/);
  assert.deepEqual(new Set(lookUp.mock.calls.map((call) => fromUtf8(call.arguments[0]))), new Set(['busy']));
  // The log merges these writes, so the entry must wake the group although the last write has no event.
  await run('MULTI', 'XADD s 3 f v', 'XACK s busy 2', 'EXEC');
  assert.match(waiter.replies(), /3-0/);
});
