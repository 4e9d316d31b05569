import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pool } from '../../test/pool.ts';
import { allRecords } from './contents.ts';

test('a namespace that is sent first is sent only once', () => {
  const pool = new Pool(['a']);
  pool.set('a', 'other', 1);
  const replica = pool.now('a');
  const space = replica.store.space('first');
  space.isSentFirst = true;
  replica.set(space, 'mark', 1, { ttlMs: Number.POSITIVE_INFINITY });
  const keys = Array.from(allRecords(replica.store), ({ key }) => key);
  assert.deepEqual(keys, ['mark', 'other']);
});
