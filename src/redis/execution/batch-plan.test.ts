import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandNode } from '../test/hand-node.ts';
import { BatchPlan, maxGroupBytes } from './batch-plan.ts';
import { prepareTransaction } from './step.ts';

/** How many of these commands go to the leader together, and as what. */
function planOf(lines: readonly string[], { eviction = 'sieve' as 'sieve' | 'none', valueBytes = 0 } = {}): string {
  const plan = new BatchPlan(valueBytes);
  const count = plan.take(new HandNode({ eviction }).steps(...lines));
  return `${plan.isTask ? 'task' : 'batch'} of ${count}`;
}

test('writes and the reads between them are one batch', () => {
  assert.equal(planOf(['RPUSH q x', 'SET a 1', 'GET a', 'HSET h f v']), 'batch of 4');
});

test('a command that reads before it writes makes its neighbours a task', () => {
  assert.equal(planOf(['SET a 1', 'XADD s * f v', 'GET a']), 'task of 3');
});

test('clients that wait get added items before a later command reads or removes them', () => {
  for (const line of ['LLEN q', 'LPOP q', 'DEL q', 'PEXPIRE q 5'])
    assert.equal(planOf(['RPUSH q x', line]), 'task of 2', line);
  for (const line of ['LLEN other', 'RPUSH q y', 'EXPIRE q 60'])
    assert.equal(planOf(['RPUSH q x', line]), 'batch of 2', line);
  assert.equal(planOf(['SADD s x', 'SCARD s']), 'batch of 2', 'no client can wait for a set');
});

test('a write that must be applied as a whole is a batch only without neighbours', () => {
  assert.equal(planOf(['MSET a 1 b 2'], { eviction: 'none' }), 'batch of 1');
  assert.equal(planOf(['MSET a 1 b 2', 'SET c 3'], { eviction: 'none' }), 'task of 2');
  assert.equal(planOf(['MSET a 1 b 2', 'SET c 3']), 'batch of 2', 'a cache that evicts refuses nothing');
});

test('a plan ends before a command that must be alone, and before a read of unknown size', () => {
  assert.equal(planOf(['SET a 1', 'FLUSHALL', 'SET b 1']), 'batch of 1');
  assert.equal(planOf(['SET a 1', 'BLPOP q 0']), 'batch of 1');
  assert.equal(planOf(['SETRANGE a 1000000 x', 'GET a']), 'batch of 1');
});

test('a plan ends at the limits for arguments and for results, but takes a first write of any size', () => {
  const large = `SET a ${'x'.repeat(maxGroupBytes)}`;
  assert.equal(planOf([large, 'SET b 1']), 'batch of 1');
  assert.equal(planOf(['SET b 1', large]), 'batch of 1');
  assert.equal(planOf(Array(9).fill('LPOP q'), { valueBytes: 20_000 }), 'batch of 3');
});

test('a transaction is a task if a multi-key write in it may fail on its own', () => {
  const isTask = (...lines: readonly string[]): boolean => {
    const [exec, ...members] = new HandNode({ eviction: 'sieve' }).steps('EXEC', ...lines);
    const queue = members.map(({ command, args, database }) => ({ command, args, rawArgs: args, database }));
    const plan = new BatchPlan(0);
    assert.equal(plan.take([prepareTransaction(exec!, queue, [])]), 1);
    return plan.isTask;
  };
  assert.equal(isTask('MSETNX a 1 b 2', 'SET c 3'), true);
  assert.equal(isTask('MSET a 1 b 2', 'SET c 3'), false);
});
