import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, turn } from '#testing';
import { TaskLink } from './task-link.ts';

const sender = { sendFrame: () => assert.fail('a request was sent') };

test('large results wait for a full connection as long as it is open', async () => {
  for (const isBroken of [false, true]) {
    const clock = new HandClock();
    const log = { id: 2, leader: () => 1, leaderTerm: 1 };
    const link = new TaskLink({ sender, log, waitForLeader: turn, clock });
    const results = Buffer.alloc(2_500_000, 'abc');
    const received: Uint8Array[] = [];
    let isFull = true;
    link.onResults = (payload) => void received.push(payload);
    link.onRequest = (_, answer) => void answer(results);
    link.receive(3, new Uint8Array(), (_, piece) => {
      if (!isFull) link.receivePiece(1, piece);
      return !isFull;
    });
    if (isBroken) link.linkDown(3);
    for (let round = 0; round < 20; round++) {
      isFull = round < 10;
      clock.pass(5_000);
      await turn();
    }
    assert.equal(received.length, isBroken ? 0 : 1);
    assert.ok(isBroken || results.equals(received[0]!));
    assert.equal(clock.pendingTimers, 0);
  }
});

test('no state is kept for nodes that have disconnected', () => {
  const log = { id: 1, leader: () => 1, leaderTerm: 1 };
  const link = new TaskLink({ sender, log, waitForLeader: turn, clock: new HandClock() });
  link.receive(2, new Uint8Array(), () => true);
  assert.equal(link.trackedNodes, 1);
  for (const id of [2, 3]) link.linkDown(id);
  assert.equal(link.trackedNodes, 0);
});

test('a request counts as on its way until its connection would have been closed', () => {
  const clock = new HandClock();
  const log = { id: 2, leader: () => 1, leaderTerm: 1 };
  const link = new TaskLink({ sender: { sendFrame: () => 'sent' }, log, waitForLeader: turn, clock });
  assert.equal(link.hasSentRecently, false);
  link.send(new Uint8Array());
  clock.pass(4_000);
  assert.equal(link.hasSentRecently, true);
  clock.pass(2_000);
  assert.equal(link.hasSentRecently, false);
});
