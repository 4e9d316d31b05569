import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandNode } from '#test/hand-node.js';
import { maxRunBytes, RunPlan } from './run-plan.js';

/** How many of these commands go to the leader together, and as what. */
function planOf(lines: readonly string[], { eviction = 'sieve' as 'sieve' | 'none', valueBytes = 0 } = {}): string {
  const plan = new RunPlan(valueBytes);
  const count = plan.take(new HandNode({ eviction }).steps(...lines));
  return `${plan.isJob ? 'job' : 'run'} of ${count}`;
}

test('writes and the reads between them are one run', () => {
  assert.equal(planOf(['RPUSH q x', 'SET a 1', 'GET a', 'HSET h f v']), 'run of 4');
});

test('a command that reads before it writes makes its neighbours a job', () => {
  assert.equal(planOf(['SET a 1', 'XADD s * f v', 'GET a']), 'job of 3');
});

test('clients that wait get added items before a later command reads or removes them', () => {
  for (const line of ['LLEN q', 'LPOP q', 'DEL q', 'PEXPIRE q 5'])
    assert.equal(planOf(['RPUSH q x', line]), 'job of 2', line);
  for (const line of ['LLEN other', 'RPUSH q y', 'EXPIRE q 60'])
    assert.equal(planOf(['RPUSH q x', line]), 'run of 2', line);
  assert.equal(planOf(['SADD s x', 'SCARD s']), 'run of 2', 'no client can wait for a set');
});

test('a write that must be applied as a whole is a run only without neighbours', () => {
  assert.equal(planOf(['MSET a 1 b 2'], { eviction: 'none' }), 'run of 1');
  assert.equal(planOf(['MSET a 1 b 2', 'SET c 3'], { eviction: 'none' }), 'job of 2');
  assert.equal(planOf(['MSET a 1 b 2', 'SET c 3']), 'run of 2', 'a cache that evicts refuses nothing');
});

test('a plan ends before a command that must be alone, and before a read of unknown size', () => {
  assert.equal(planOf(['SET a 1', 'FLUSHALL', 'SET b 1']), 'run of 1');
  assert.equal(planOf(['SET a 1', 'BLPOP q 0']), 'run of 1');
  assert.equal(planOf(['SETRANGE a 1000000 x', 'GET a']), 'run of 1');
});

test('a plan ends at the limits for arguments and for results, but takes a first write of any size', () => {
  const large = `SET a ${'x'.repeat(maxRunBytes)}`;
  assert.equal(planOf([large, 'SET b 1']), 'run of 1');
  assert.equal(planOf(['SET b 1', large]), 'run of 1');
  assert.equal(planOf(Array(9).fill('LPOP q'), { valueBytes: 20_000 }), 'run of 3');
});
