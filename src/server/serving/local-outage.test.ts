import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pause, timeoutScale } from '#base';
import { ServingMonitor } from '#protocol/commands';
import { HandClock, turn } from '#testing';
import { raftStatus } from '../test/raft-status.ts';
import { LocalOutage } from './local-outage.ts';

type Voter = 'leaderless' | 'serving' | 'stopped' | 'unreachable';

/** Node 1 has no leader. The other voters have the IDs from 2. */
function leaderless(others: Voter[], isLearner = false, hasWitness = false, clock = new HandClock()) {
  const ids = others.map((_, at) => at + 2);
  const status = raftStatus({ voters: isLearner ? ids : [1, ...ids] });
  const responds = (id: number): boolean => ['leaderless', 'serving'].includes(others[id - 2]!);
  const outage = new LocalOutage({
    status: () => status,
    health: { checkStuckAlone: () => false },
    survey: (asked) => new Map(asked.filter(responds).map((id) => [id, { hasLeader: others[id - 2] === 'serving' }])),
    probeHost: async (id) => others[id - 2] !== 'unreachable',
    hasWitness,
    clock,
  });
  const isLocal = async (seconds = 0): Promise<boolean> => {
    outage.poll(seconds);
    await turn();
    return outage.poll(seconds);
  };
  return Object.assign(isLocal, { outage });
}

test('an outage is local if another voter has a leader, or a majority is behind a partition', async () => {
  const cases: [Voter[], boolean][] = [
    [['unreachable', 'serving'], true],
    [['unreachable', 'unreachable'], true],
    [['leaderless', 'unreachable', 'unreachable', 'unreachable'], true],
    [['leaderless', 'leaderless'], false],
    [['stopped', 'stopped'], false],
    [['stopped', 'unreachable'], false],
    [['leaderless', 'stopped', 'unreachable', 'unreachable'], false],
    [['leaderless', 'unreachable', 'unreachable'], false],
    [['unreachable'], false],
    [[], false],
  ];
  for (const [others, isLocal] of cases) assert.equal(await leaderless(others)(), isLocal, others.join());
});

test('one of two voters that is cut off has a local outage once its partner must have won the vote of the backup', async () => {
  const cases: [Voter[], hasWitness: boolean, seconds: number, isLocal: boolean][] = [
    [['unreachable'], true, 7, true],
    [['unreachable'], true, 6, false],
    [['unreachable'], false, 7, false],
    [['stopped'], true, 7, false],
    [['unreachable', 'stopped'], true, 7, false],
  ];
  for (const [others, hasWitness, seconds, isLocal] of cases)
    assert.equal(await leaderless(others, false, hasWitness)(seconds), isLocal, `${others} ${hasWitness} ${seconds}`);
});

test('a learner shares the outage of its voters, unless it is cut off from them', async () => {
  assert.equal(await leaderless(['leaderless', 'stopped', 'stopped'], true)(), false);
  assert.equal(await leaderless(['unreachable', 'unreachable', 'unreachable'], true)(), true);
});

test('a voter that responds again no longer counts as unreachable', async () => {
  for (const later of ['leaderless', 'stopped'] as const) {
    const others: Voter[] = ['unreachable', 'unreachable'];
    const isLocal = leaderless(others);
    assert.equal(await isLocal(), true);
    others[0] = later;
    assert.equal(await isLocal(), false, later);
  }
});

test('an outage is not local if the network has returned between two polls', async () => {
  for (const later of ['stopped', 'unreachable'] as const) {
    const clock = new HandClock();
    const others: Voter[] = ['unreachable', 'unreachable'];
    const { outage } = leaderless(others, false, false, clock);
    outage.poll();
    await turn();
    clock.pass(800);
    await turn();
    others.fill(later);
    clock.pass(200);
    await turn();
    assert.equal(outage.poll(), later === 'unreachable');
  }
});

test('the failed probes of an earlier outage do not make a new one local', async () => {
  const others: Voter[] = ['unreachable', 'unreachable'];
  const isLocal = leaderless(others);
  assert.equal(await isLocal(2), true);
  others.fill('stopped');
  assert.equal(isLocal.outage.poll(1), false);
});

test('after a partition, a node has two seconds to find the leader that the others report', async () => {
  const clock = new HandClock();
  const others: Voter[] = ['unreachable', 'unreachable'];
  const isLocal = leaderless(others, false, false, clock);
  assert.equal(await isLocal(), true);
  others.fill('serving');
  assert.equal(await isLocal(), false);
  clock.pass(2_000);
  assert.equal(await isLocal(), true);
});

test('the result is retracted as soon as a host responds, and the failure of an older probe does not renew it', async () => {
  const clock = new HandClock();
  let isCut = true;
  const outage = new LocalOutage({
    status: () => raftStatus({ voters: [1, 2, 3] }),
    health: { checkStuckAlone: () => false },
    survey: () => new Map(),
    probeHost: async () => !isCut || pause(clock, 900).then(() => false),
    clock,
  });
  const serving = new ServingMonitor({ clock, hasLeader: () => false, pollLocalOutage: outage.poll.bind(outage) });
  const pass = async (ms: number): Promise<boolean> => {
    for (let left = ms; left > 0; left -= 10) {
      clock.pass(10);
      await turn();
    }
    return serving.isServedElsewhere(/* failsFast */ true);
  };
  serving.start();
  assert.equal(await pass(3_000 * timeoutScale + 200), true);
  isCut = false;
  assert.deepEqual([await pass(100), await pass(750), await pass(1_000)], [false, false, false]);
});

test('a node that has a leader has a local outage only if it is stuck alone', () => {
  for (const isStuckAlone of [false, true]) {
    const outage = new LocalOutage({
      status: () => raftStatus({ voters: [1, 2, 3] }, { leader: 2 }),
      health: { checkStuckAlone: () => isStuckAlone },
      survey: () => new Map([[2, { hasLeader: true }]]),
      probeHost: async () => true,
      clock: new HandClock(),
    });
    assert.equal(outage.poll(), isStuckAlone);
  }
});
