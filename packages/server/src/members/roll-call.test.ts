import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { RaftStatus } from '@dcache/raft';
import { HandClock, turn } from '@dcache/testing';
import { RollCall } from './roll-call.js';

/** Node 1 calls the roll. `at` changes the cluster before each round of requests. */
async function call(
  voters: number[],
  running: number[],
  at = (_ms: number, _cluster: { voters: number[]; running: number[] }) => {},
) {
  const clock = new HandClock();
  const cluster = { voters, running };
  const log = { id: 1, status: () => ({ confState: { voters: cluster.voters } }) as unknown as RaftStatus };
  const sendFrame = (to: number) => {
    if (!cluster.running.includes(to)) return 'no-link' as const;
    queueMicrotask(() => rollCall.receive(to));
    return 'sent' as const;
  };
  const rollCall = new RollCall(log, { sendFrame }, clock);
  // A response from before the call proves nothing.
  for (const id of voters) rollCall.receive(id);
  let missing: readonly number[] | undefined;
  void rollCall.missingVoters().then((ids) => {
    missing = ids;
  });
  for (let ms = 0; ms < 10_000; ms += 20) {
    await turn();
    if (missing) return missing;
    at(ms, cluster);
    clock.pass(20);
  }
  return assert.fail('the call never ended');
}

test('a majority of the other voters must respond', async () => {
  assert.deepEqual(await call([1], []), []);
  assert.deepEqual(await call([1, 2], [2]), []);
  assert.deepEqual(await call([1, 2], []), [2]);
  assert.deepEqual(await call([1, 2, 3], [2, 3]), []);
  assert.deepEqual(await call([1, 2, 3], [2, 4]), [3]);
  assert.deepEqual(await call([1, 2, 3, 4, 5], [2, 3, 4]), []);
  assert.deepEqual(await call([1, 2, 3, 4, 5], [2, 3]), [4, 5]);
});

test('a voter counts if it can be reached only after a second', async () => {
  assert.deepEqual(await call([1, 2, 3], [2], (ms, { running }) => ms === 1_000 && running.push(3)), []);
});

test('a voter that leaves meanwhile is not missed', async () => {
  assert.deepEqual(await call([1, 2, 3], [2], (ms, { voters }) => ms === 1_000 && voters.pop()), []);
});
