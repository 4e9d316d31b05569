import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pool } from '../test/pool.ts';

const newNodes = ['b', 'c', 'd'];
const readyOf = (pool: Pool): string[] => newNodes.filter((name) => pool.get(name).replicator.isReady);

/** Three new nodes beside an old one, which has the data and does not answer yet. */
function deployment(): Pool {
  const pool = new Pool(['old']);
  pool.set('old', 'key', 1);
  pool.deliver();
  for (const name of newNodes) pool.add(name);
  pool.meet();
  pool.paused.add('old');
  return pool;
}

function hideOldNode(pool: Pool, names: readonly string[]): void {
  for (const name of names) pool.get(name).replicator.setPeers(newNodes.filter((other) => other !== name));
}

const situations: Readonly<Record<string, (pool: Pool) => void>> = {
  'they are empty': () => {},
  'one has written a key': (pool) => pool.set('b', 'other', 2),
  'only one knows the old node': (pool) => hideOldNode(pool, ['c', 'd']),
  'none knows the old node, but one still searches': (pool) => {
    pool.get('b').replicator.setSearching(true);
    hideOldNode(pool, newNodes);
  },
};

for (const [situation, prepare] of Object.entries(situations))
  test(`new nodes do not make each other ready if ${situation}`, () => {
    const pool = deployment();
    prepare(pool);
    pool.pass(3_000);
    assert.deepEqual(readyOf(pool), []);
    pool.paused.clear();
    pool.meet();
    pool.pass(2_000);
    assert.deepEqual(readyOf(pool), newNodes);
    assert.deepEqual(pool.values('key'), [1, 1, 1, 1]);
  });

for (const writers of [[], ['b'], newNodes])
  test(`new nodes are ready once no old node is left, also if ${writers.length} of them have written`, () => {
    const pool = deployment();
    for (const name of writers) pool.set(name, name, 2);
    pool.pass(1_000);
    hideOldNode(pool, newNodes);
    pool.deliver();
    assert.deepEqual(readyOf(pool), newNodes);
  });
