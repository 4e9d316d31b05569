import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pool } from '../../test/pool.ts';

const mebibyte = 1024 * 1024;

/** Writes 3 MB on a, in 300 batches. */
function write(pool: Pool, letter: string): void {
  for (let i = 0; i < 300; i++) {
    pool.set('a', 'k', letter.repeat(10_000));
    pool.deliver();
  }
}

const logBytesOf = (pool: Pool): number[] => [...pool.replicas.values()].map(({ replicator }) => replicator.log.bytes);

test('a node frees the updates that all its peers have confirmed', () => {
  const pool = new Pool(['a', 'b', 'c']);
  write(pool, 'x');
  assert.ok(logBytesOf(pool).every((bytes) => bytes > 3_000_000));
  pool.pass(20_000);
  assert.ok(logBytesOf(pool).every((bytes) => bytes <= mebibyte));
});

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
    pool.pass(60_000);
    assert.ok(logBytesOf(pool).every((bytes) => bytes <= mebibyte));
  }
});
