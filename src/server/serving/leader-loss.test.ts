import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock, turn } from '#testing';
import { raftStatus } from '../test/raft-status.ts';
import { trackLeaderLoss } from './leader-loss.ts';

/** Node 1 loses `leader` in `term`. Returns what happens until node 3 leads. */
async function loseLeader(
  term: number,
  hasRequests: boolean,
  probeMs: number,
  { leader = 2, voters = [1, 2, 3], hasWitness = false } = {},
) {
  const events: string[] = [];
  const clock = new HandClock();
  const onChange = trackLeaderLoss({
    abandonedWrites: { onDown: () => {}, onUp: (wasUnreachable) => wasUnreachable && events.push('unreachable') },
    status: () => raftStatus({ voters }),
    hasUnansweredRequests: () => hasRequests,
    hasWitness,
    links: {
      reset: (id) => events.push(`reset ${id}`),
      probeHost: () => new Promise((resolve) => clock.after(probeMs, () => resolve(true))),
    },
    clock,
  });
  onChange({ leader, term: 1 });
  onChange({ leader: undefined, term });
  clock.pass(probeMs);
  await turn();
  onChange({ leader: 3, term: 2 });
  return events;
}

test('the connection to a silent leader is reset if it may hold requests, but not in a handover', async () => {
  assert.deepEqual(await loseLeader(1, true, 1), ['reset 2']);
  assert.deepEqual(await loseLeader(1, false, 1), []);
  assert.deepEqual(await loseLeader(2, true, 1), []);
});

test('a node counts as unreachable unless another host responds promptly', async () => {
  assert.deepEqual(await loseLeader(1, false, 1_000), ['unreachable']);
});

test('a leader that steps down resets no connection', async () => {
  assert.deepEqual(await loseLeader(1, true, 1, { leader: 1 }), []);
});

test('one of two voters keeps its connection, so that a paused leader still gets its leave notice', async () => {
  assert.deepEqual(await loseLeader(1, true, 1, { voters: [1, 2] }), []);
  assert.deepEqual(await loseLeader(1, true, 1, { voters: [2, 3] }), ['reset 2']);
});

test('one of four voters resets its connection, because the others can commit newer writes', async () => {
  assert.deepEqual(await loseLeader(1, true, 1, { voters: [1, 2, 3, 4] }), ['reset 2']);
});

test('one of two voters resets its connection if the backup lets the leader continue alone', async () => {
  assert.deepEqual(await loseLeader(1, true, 1, { voters: [1, 2], hasWitness: true }), ['reset 2']);
});
