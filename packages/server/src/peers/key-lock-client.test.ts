import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, turn } from '@dcache/testing';
import { KeyLocks } from '../log/key-locks.js';
import { ForwardFrame } from './forwarder.js';
import { answerLockRequest, endLock, KeyLockClient } from './key-lock-client.js';

/** A follower with the id 2 and its leader with the id 1. The leader has the level `level`. */
function make(level = 7) {
  const clock = new HandClock();
  const locks = new KeyLocks(async () => undefined, clock);
  const state = { leader: 1, isLinked: true };
  const sendFrame = (to: number, kind: number, payload: Uint8Array): 'sent' | 'no-link' => {
    assert.equal(to, 1);
    if (!state.isLinked) return 'no-link';
    if (kind === ForwardFrame.lockEnd) endLock(locks, 2, payload);
    else answerLockRequest(locks, 2, payload.slice(), (_, answer) => taker.receive(answer));
    return 'sent';
  };
  const common = { sender: { sendFrame }, locks, leader: () => state.leader, featureOf: () => level, clock };
  const taker = new KeyLockClient({ ...common, self: () => 2 });
  const ofLeader = new KeyLockClient({ ...common, self: () => 1 });
  return { clock, state, taker, ofLeader };
}

/** Whether a promise is resolved soon. */
async function isDone(promise: Promise<unknown>): Promise<boolean> {
  const first = await Promise.race([promise.then(() => true), turn().then(() => false)]);
  return first;
}

test('a follower and its leader have locks one after the other', async () => {
  const { clock, taker, ofLeader } = make();
  const first = await taker.take(new Set(['a']));
  const second = ofLeader.take(new Set(['b']));
  assert.equal(await isDone(second), false);
  assert.ok(taker.taken);
  first.end();
  assert.equal(taker.taken, undefined);
  (await second).end();
  assert.equal(clock.pendingTimers, 0);
});

test('a node has one lock at a time', async () => {
  const { taker } = make();
  const first = await taker.take('all');
  const second = taker.take('all');
  assert.equal(await isDone(second), false);
  first.end();
  (await second).end();
});

test('a node continues without a lock if the leader cannot give one', async () => {
  const ofEarlier = make(5);
  (await ofEarlier.taker.take('all')).end();
  const { clock, state, taker, ofLeader } = make();
  state.isLinked = false;
  (await taker.take('all')).end();
  state.isLinked = true;
  const other = await ofLeader.take('all');
  const waiting = taker.take('all');
  assert.equal(await isDone(waiting), false);
  taker.giveUp();
  (await waiting).end();
  other.end();
  state.leader = 0;
  (await taker.take('all')).end();
  await turn();
  assert.equal(clock.pendingTimers, 0);
});
