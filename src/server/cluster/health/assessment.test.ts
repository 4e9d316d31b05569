import assert from 'node:assert/strict';
import { test } from 'node:test';
import { assessCluster, type ClusterFacts, type MemberFacts } from './assessment.ts';
import { decodeReport, encodeReport } from './health-report.ts';
import { StallWatch } from './stall-watch.ts';

const backup = { canVote: true, reachesStore: true, problem: undefined };
const healthy = {
  isAlive: true,
  isConnected: true,
  hasRoom: true,
  isLogStalled: false,
  isStuck: false,
  isInMemory: false,
  backup,
};

/** Three voters, of which the last has these facts. */
function assessed(last: Partial<MemberFacts>, cluster: Partial<ClusterFacts> = {}) {
  const voters = [1, 2, 3];
  const members = voters.map((id) => ({
    ...healthy,
    id,
    name: `n${id}`,
    hasReportFrom: () => true,
    ...(id === 3 && last),
  }));
  const confState = { voters, votersOutgoing: [] };
  return assessCluster({
    leader: 1,
    confState,
    members,
    isCommitStalled: false,
    isOutOfSpace: false,
    isMemoryFull: false,
    hasQuorum: true,
    hasDisks: true,
    rejection: undefined,
    ...cluster,
  });
}

test('a voter counts only if it runs, stores entries and hears the other voters', () => {
  for (const [facts, tolerated, warning] of [
    [{}, 1, /^$/],
    [{ isAlive: false }, 0, /^$/],
    [{ hasRoom: false, isLogStalled: true }, 0, /^the disk of n3 is full/],
    [{ hasRoom: false }, 0, /^the disk of n3 is full/],
    [{ isStuck: true }, 1, /^n3 is too far behind/],
    [{ isLogStalled: true, isInMemory: true }, 0, /check its disk$/],
    [{ isConnected: false }, 0, /^n3 is not responding to the leader/],
    [{ isLogStalled: true }, 0, /^n3 is not storing new entries/],
    [{ hasReportFrom: (id: number) => id === 1 }, 0, /^n2 and n3 cannot reach each other/],
    [{ security: { canRestart: false, warnings: ['n3: expired'] } }, 0, /^n3: expired$/],
    [{ backup: { ...backup, problem: '403' } }, 1, /^n3 cannot rely on the backup: 403$/],
  ] as const) {
    assert.equal(assessed(facts).toleratedFailures, tolerated, JSON.stringify(facts));
    assert.match(assessed(facts).warnings.join(), warning);
    assert.equal(assessed(facts).problems.has(3), Object.keys(facts).length > 0);
  }
});

test('a cluster that takes no writes promises nothing, and says why', () => {
  for (const cluster of [
    { isCommitStalled: true },
    { isOutOfSpace: true },
    { hasQuorum: false },
    { rejection: 'no writes without a lease' },
  ]) {
    assert.equal(assessed({}, cluster).toleratedFailures, 0);
    assert.match(assessed({}, cluster).outage!, /(no|cannot accept|rejects) writes/);
  }
});

test('an in-memory cluster is not told to check its disks', () => {
  const { outage, warnings } = assessed({ isLogStalled: true }, { isCommitStalled: true, hasDisks: false });
  for (const text of [outage, warnings[0]]) assert.match(text!, /network and CPU$/);
});

const baseAssessment = {
  toleratedFailures: 2,
  isCommitStalled: true,
  outage: 'o',
  isOutOfSpace: false,
  warnings: ['w'],
  problems: new Map(),
};
const sender = { heard: [7], backup: { canVote: false, reachesStore: true, problem: 'p' } };

test('a report keeps its bytes, and a later version may append to it', () => {
  const assessment = { ...baseAssessment, isOutOfSpace: true, problems: new Map([[7, 'failed' as const]]) };
  const report = { ...sender, isStuck: true, assessment, appliedIndex: 9 };
  const hex = '1e010000000000000007017002010001017709016f010000000000000007066661696c6564';
  assert.equal(Buffer.from(encodeReport(report)).toString('hex'), hex);
  assert.deepEqual(decodeReport(Buffer.from(`${hex}ff`, 'hex')), report);
});

test('an index is stalled only while it stands still behind its target', () => {
  const watch = new StallWatch(2);
  const stalls = [1, 2, 3, 3, 3, 4, 9, 9, 9].map((index) => {
    watch.observe([[1, index]], 9);
    return Number(watch.isStalled(1));
  });
  assert.deepEqual(stalls, [0, 0, 0, 0, 1, 0, 0, 0, 0]);
});

test('a restarted member is no longer stalled as soon as it stores an entry', () => {
  const watch = new StallWatch(1);
  for (const target of [8, 9]) watch.observe([[2, 5]], target);
  assert.deepEqual([watch.isStalled(2, 5), watch.isStalled(2, 6)], [true, false]);
});

test('a cache that rejects writes at its memory limit has a warning, but no outage', () => {
  const { warnings, outage, toleratedFailures } = assessed({}, { isMemoryFull: true });
  assert.match(warnings.join(), /^the cache is full/);
  assert.deepEqual([outage, toleratedFailures], [undefined, 1]);
});

test('a report carries the list of failed nodes after the parts that earlier versions read', () => {
  const down = { version: 3, nodes: [{ name: 'n3', isReplaced: true }] };
  for (const assessment of [undefined, assessed({})]) {
    const report = { heard: [2], backup, isStuck: false, assessment, appliedIndex: assessment && 7 };
    const bytes = encodeReport({ ...report, down });
    const earlierBytes = encodeReport(report);
    assert.deepEqual(decodeReport(bytes), { ...report, down });
    assert.deepEqual(bytes.subarray(1, earlierBytes.length), earlierBytes.subarray(1));
  }
});

test('a report carries the state of the certificates after the parts that earlier versions read', () => {
  const down = { version: 3, nodes: [] };
  const report = { heard: [2], backup, isStuck: false, assessment: undefined, appliedIndex: undefined, down };
  const security = { canRestart: false, warnings: ['n3: expired'] };
  const bytes = encodeReport({ ...report, security });
  const earlierBytes = encodeReport(report);
  assert.deepEqual(decodeReport(bytes), { ...report, security });
  assert.deepEqual(bytes.subarray(1, earlierBytes.length), earlierBytes.subarray(1));
});

test('a certificate that expires soon is a warning, but no fault', () => {
  const { warnings, problems, toleratedFailures } = assessed({ security: { canRestart: true, warnings: ['soon'] } });
  assert.deepEqual([warnings, problems.size, toleratedFailures], [['soon'], 0, 1]);
});
