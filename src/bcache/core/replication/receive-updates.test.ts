import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Pool } from '../../test/pool.ts';

test('a gap that needs several replies is repaired without a timeout, for any size of value', () => {
  for (const valueBytes of [5_000, 10_000, 300_000, 700_000]) {
    const pool = new Pool(['a', 'b']);
    pool.pass(2_000);
    const count = Math.ceil(3_500_000 / valueBytes);
    pool.loses = () => true;
    for (let i = 0; i < count; i++) pool.set('a', `k${i}`, 'x'.repeat(valueBytes));
    pool.deliver();
    pool.loses = () => false;
    pool.set('a', 'last', 1);
    pool.deliver();
    assert.equal(pool.get('b').store.entries.size, count + 1, `values of ${valueBytes} bytes`);
  }
});
