import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pool } from '#test/pool.js';

/** Writes 3 MB on a, in 300 batches. */
function write(pool: Pool, letter: string): void {
  for (let i = 0; i < 300; i++) {
    pool.set('a', 'k', letter.repeat(10_000));
    pool.deliver();
  }
}

test('a node that was unreachable or declared failed catches up without a full state', () => {
  for (const hasFailed of [false, true]) {
    const pool = new Pool(['a', 'b', 'c']);
    pool.pass(5_000);
    pool.loses = (from, to) => from === 'c' || to === 'c';
    if (hasFailed) {
      pool.get('a').replicator.setPeers(['b']);
      pool.get('b').replicator.setPeers(['a']);
    }
    write(pool, 'y');
    pool.pass(60_000);
    pool.loses = () => false;
    pool.meet();
    pool.pass(5_000);
    assert.deepEqual([pool.values('k')[2], pool.get('c').replicator.stats.states], ['y'.repeat(10_000), 0]);
  }
});

test('two groups that were apart for longer than deletionDelay merge without a full state', () => {
  const pool = new Pool(['a', 'b', 'c', 'd']);
  pool.pass(5_000);
  pool.loses = (from, to) => 'ab'.includes(from) !== 'ab'.includes(to);
  for (const [name, peer] of ['ab', 'ba', 'cd', 'dc']) pool.get(name!).replicator.setPeers([peer!]);
  write(pool, 'y');
  pool.pass(130_000);
  pool.loses = () => false;
  pool.meet();
  pool.connect('a', 'c');
  pool.pass(5_000);
  assert.deepEqual([pool.values('k')[2], pool.get('c').replicator.stats.states], ['y'.repeat(10_000), 0]);
});
