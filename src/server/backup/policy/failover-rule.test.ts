import assert from 'node:assert/strict';
import { test } from 'node:test';
import { failsOverAutomatically, isExpectedToFailOver } from './failover-rule.ts';

function combinations<const Choices extends Record<string, readonly unknown[]>>(choices: Choices) {
  let all: object[] = [{}];
  for (const [name, values] of Object.entries(choices))
    all = all.flatMap((one) => values.map((value) => ({ ...one, [name]: value })));
  return all as { [Name in keyof Choices]: Choices[Name][number] }[];
}

const access = [undefined, 'failing', 'confirming', 'expired', 'reachable'] as const;
const cases = combinations({
  disk: [undefined, 'directory', 'volume'],
  hasWitness: [true],
  lostMajority: ['renew', 'wait'],
  usesDiscovery: [false, true],
  voters: [1, 2, 3, 4, 5],
  role: ['voter', 'learner', 'none'],
  isUnadmitted: [false, true],
  logRank: ['unknown', 'behind', 'complete'],
  storeAccess: access,
  leaderAccess: access,
}).map((one) => ({
  ...one,
  failsOver: failsOverAutomatically({ ...one, isVolatile: !one.disk && one.lostMajority === 'renew' }),
  isExpected: isExpectedToFailOver(one, { storeAccess: one.leaderAccess }, one.voters),
}));

test('whenever a follower may fail over, its leader expects it, except in the documented limits', () => {
  for (const one of cases.filter(({ failsOver, isExpected }) => failsOver && !isExpected)) {
    const isOutsider = one.role === 'none' || one.isUnadmitted;
    // Half of the voters have no leader then, so no leader has a majority.
    const hasNoLeader = one.logRank === 'complete';
    const sharesOutage = one.storeAccess === 'failing' || (one.leaderAccess !== undefined && !one.storeAccess);
    assert.ok(isOutsider || (one.voters >= 3 && (hasNoLeader || sharesOutage)), JSON.stringify(one));
  }
});

test('a leader expects no failover of a follower that waits for an operator because of its disk', () => {
  for (const one of cases) assert.ok(one.failsOver || !one.isExpected || !one.disk, JSON.stringify(one));
});

test('a crash during an outage of the object store does not stop a majority', () => {
  const member = { disk: undefined, hasWitness: true, usesDiscovery: true, storeAccess: undefined };
  assert.equal(isExpectedToFailOver(member, { storeAccess: 'failing' }, 3), false);
  assert.equal(isExpectedToFailOver({ ...member, storeAccess: 'failing' }, { storeAccess: 'failing' }, 3), false);
});

test('the crash of a member without a backup does not stop a majority', () => {
  const member = { disk: undefined, hasWitness: false, usesDiscovery: false, storeAccess: undefined };
  for (const voters of [1, 2, 3, 4, 5])
    assert.equal(isExpectedToFailOver(member, { storeAccess: undefined }, voters), false, `${voters} voters`);
});
