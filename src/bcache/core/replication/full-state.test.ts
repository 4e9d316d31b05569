import assert from 'node:assert/strict';
import { test } from 'node:test';
import { churn, forgetful, Pool } from '../../test/pool.ts';
import { receiveStateRequest } from './full-state.ts';
import { decodeMessage, MessageType, statusOf } from './message.ts';
import { requestState } from './send.ts';

test('a node does not vouch for the updates that it knows only from a state', () => {
  const pool = new Pool(['a']);
  pool.set('a', 'k', 1);
  pool.deliver();
  const { replicator } = pool.add('b');
  pool.meet();
  pool.pass(2_000);
  receiveStateRequest(replicator, 'c', 1, false);
  const begin = decodeMessage(replicator.take().messages[0]!.bytes);
  assert.ok(begin.type === MessageType.stateBegin);
  assert.equal(statusOf(begin.entries)?.vouchesSince, pool.get('a').replicator.own.dot + 1);
});

test('a state removes a renewed value whose deletion is forgotten, and keeps what its sender has not seen', () => {
  const pool = new Pool(['a', 'b', 'c'], { ...forgetful, logBytes: 1_024 });
  pool.set('a', 'deleted', 1);
  pool.pass(3_000);
  const b = pool.now('b');
  const c = pool.now('c');
  b.touch(b.store.space(''), 'deleted', Infinity);
  const running = c.beginFill(c.store.space(''), 'filled');
  pool.set('c', 'seen', 1);
  pool.pass(200);
  pool.loses = (from, to) => from === 'c' || to === 'c';
  c.fill(c.store.space(''), 'filled', 1, { ttlMs: Infinity }, running.stamp, 1);
  pool.delete('b', 'deleted');
  pool.pass(3_000);
  for (let i = 0; i < 3; i++) churn(pool, 'b');
  pool.loses = () => false;
  pool.connect('c', 'b');
  pool.pass(200);
  assert.deepEqual([pool.values('deleted')[2], pool.values('filled')[2]], [undefined, 1]);
});

test('a complete state restarts a running top-up, and its sender may be asked again', () => {
  const pool = new Pool(['a', 'b']);
  pool.set('a', 'k', 1);
  pool.pass(2_000);
  const { replicator } = pool.now('b');
  replicator.topUp = { positions: [], taken: new Set(['a']), hasGained: false, surplus: 0, endMs: Infinity };
  pool.set('a', 'later', 2);
  requestState(replicator, 'a');
  pool.pass(2_000);
  assert.equal(replicator.topUp, undefined, 'a top-up from the complete peer has ended the search');
});
