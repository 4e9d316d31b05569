import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { HandClock } from '#testing';
import { type NodeId, Role } from '../core/message.ts';
import type { RawNode } from '../core/raw-node.ts';
import { LeadershipTransfer } from './leadership-transfer.ts';

const electionTimeoutMs = 1_000;
const lentMs = 400;

/** Creates the transfer of a leader that has just lent a lease. `asked` lists the voters that it asks to campaign. */
function make() {
  const clock = new HandClock();
  const lentUntilMs = clock.monotonicMs() + lentMs;
  const asked: NodeId[] = [];
  const core = {
    id: 1,
    role: Role.leader,
    term: 1,
    status: () => ({ peers: [] }),
    transferLeader: (to: NodeId) => asked.push(to),
  };
  const transfer = new LeadershipTransfer({
    core: () => core as unknown as RawNode,
    voters: () => [1, 2, 3],
    renounceLeases: () => {},
    lentRemainingMs: () => Math.max(0, lentUntilMs - clock.monotonicMs()),
    schedule: () => {},
    electionTimeoutMs,
    clock,
    logger: silentLogger,
  });
  const pass = (ms: number): void => {
    clock.pass(ms);
    transfer.tick();
  };
  return { transfer, core, asked, pass };
}

test('a request fails if the successor does not take over, and only then is another request accepted', async () => {
  const { transfer, asked, pass } = make();
  const first = transfer.request('request', 2);
  pass(lentMs + 2 * electionTimeoutMs - 1);
  await assert.rejects(transfer.request('request', 3), /already in progress/);
  pass(1);
  await assert.rejects(first, /no other node took over/);
  const second = transfer.request('request', 3);
  transfer.onLeadershipEnded();
  await second;
  assert.deepEqual(asked, [2, 3]);
});

test('a transfer that waits for lent leases does not continue in a later term', () => {
  const { transfer, core, asked, pass } = make();
  transfer.begin('full disk', 2);
  assert.equal(transfer.pendingSuccessor, 2);
  core.term++;
  assert.equal(transfer.pendingSuccessor, undefined);
  pass(lentMs);
  assert.deepEqual(asked, []);
});
