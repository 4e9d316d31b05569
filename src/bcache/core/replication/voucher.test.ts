import assert from 'node:assert/strict';
import { test } from 'node:test';
import { churn, forgetful, Pool } from '../../test/pool.ts';
import { statusEntry } from './message.ts';
import { computeSharedDot, createVoucher } from './voucher.ts';

/** An aged node, a record that it has not received, and the voucher of a sender that has seen none of its updates. */
function vouching(vouchesSince: number, logBytes = 2 ** 20) {
  const pool = new Pool(['a', 'b'], { ...forgetful, logBytes });
  pool.pass(3_000);
  pool.loses = () => true;
  pool.set('a', 'k', 'old');
  pool.pass(200);
  const { store, replicator } = pool.get('a');
  const record = store.recordOf(store.space(''), 'k')!;
  const voucher = createVoucher(pool.get('b').replicator, [statusEntry({ ...replicator.status, vouchesSince })])!;
  return { pool, isConcerned: () => voucher(record.stamp)?.concerns(record) };
}

test('a voucher includes the updates that were forgotten after its first use', () => {
  const { pool, isConcerned } = vouching(1);
  churn(pool, 'b');
  assert.equal(isConcerned(), false);
  pool.set('b', 'k', 'newer', 10);
  churn(pool, 'b');
  assert.equal(isConcerned(), true);
});

test('a voucher does not cover records from before the last state of its sender', () => {
  assert.equal(vouching(Number.MAX_SAFE_INTEGER).isConcerned(), undefined);
});

test('a voucher does not cover records that are older than an update that has left the history', () => {
  const { pool, isConcerned } = vouching(1, 1_024);
  for (let i = 0; i < 3; i++) churn(pool, 'b');
  assert.equal(isConcerned(), undefined);
});

test('a voucher includes the updates that this node has not sent yet, and leaves them unsent', () => {
  const { pool, isConcerned } = vouching(1);
  churn(pool, 'b');
  pool.set('b', 'k', 'newer');
  assert.deepEqual([isConcerned(), pool.get('b').replicator.outbox.count], [true, 1]);
});

test('two nodes share all updates before the first one that the peer has missed', () => {
  const pool = new Pool(['a']);
  const { replicator } = pool.get('a');
  const [first, second] = ['first', 'second'].map((key) => {
    pool.pass(200);
    pool.set('a', key, 1);
    return { ...replicator.own, reach: 0 };
  });
  assert.deepEqual(
    [[], [first!], [second!]].map((entries) => computeSharedDot(replicator, entries)),
    [first!.dot - 1, second!.dot - 1, Infinity],
  );
});
