import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GossipMember } from '../membership/membership-view.ts';
import { type DataReport, planRecovery, type RecoveryPlan, type RecoveryView } from './recovery-plan.ts';

const empty: DataReport = { isInMemory: true, hasLeader: false, lastTerm: 0, lastIndex: 0, commitIndex: 0 };
const own = { lastTerm: 4, lastIndex: 100, commitIndex: 99 };
const equal: DataReport = { ...empty, ...own };

/**
 * The plan of node 1. The voters 1, 2, 3 and so on have the names n1, n2, n3. Members in gossip are written as `n2=22` or
 * `n2=2 failed`. A member without a report does not answer.
 */
function plan(
  voters: readonly number[],
  members: Readonly<Record<string, Partial<DataReport> | undefined>>,
  votersOutgoing: readonly number[] = [],
  selfId = 1,
  more: Partial<RecoveryView> = {},
): RecoveryPlan {
  const reports = new Map<number, DataReport>();
  const gossip = Object.entries(members).map(([text, report]) => {
    const [name, id, status = 'alive'] = text.split(/[= ]/) as [string, string, GossipMember['status']?];
    if (report) reports.set(Number(id), { ...empty, ...report });
    return { name, raftId: Number(id), status };
  });
  return planRecovery({
    selfId,
    own,
    confState: {
      voters,
      votersOutgoing,
      learners: [5, 6, 7].filter((id) => !voters.includes(id) && (id === selfId || reports.has(id))),
    },
    pending: [],
    leaveNotices: new Map(),
    identityOf: (id) => ({ name: `n${id}`, rpcAddr: 'a:1' }),
    gossip: [{ name: `n${selfId}`, raftId: selfId, status: 'alive' }, ...gossip],
    reports,
    ...more,
  });
}

test('if a majority restarted without data, the others go on without it, but may lack acknowledged writes', () => {
  assert.deepEqual(plan([1, 2, 3], { 'n2=22': {}, 'n3=33': {} }), { lost: [2, 3], keepsData: false });
  const five = { 'n2=22': {}, 'n3=33': {}, 'n4=44': {}, 'n5=5': equal };
  assert.deepEqual(plan([1, 2, 3, 4, 5], five), { lost: [2, 3, 4], keepsData: false });
});

test('if exactly half of the voters restarted, the others have every acknowledged write', () => {
  assert.deepEqual(plan([1, 2], { 'n2=22': {} }), { lost: [2], keepsData: true });
  assert.deepEqual(plan([1, 2, 3, 4], { 'n2=22': {}, 'n3=33': {}, 'n4=4': equal }), { lost: [2, 3], keepsData: true });
});

test('a minority without data is no reason', () => {
  assert.deepEqual(plan([1, 2, 3], { 'n2=22': {}, 'n3=3': equal }), { obstacle: '' });
});

for (const [why, members, obstacle] of [
  [
    'a failed node may return with its data',
    { 'n2=22': {}, 'n3=3 failed': undefined },
    /^n3 is not responding, and may/,
  ],
  ['a node that gossip has forgotten may run elsewhere', { 'n2=22': {} }, /^n3 is not responding, and may have newer/],
  ['a node must say itself that it is empty', { 'n2=22': {}, 'n3=33': undefined }, /^n3 is not responding/],
  [
    'after a pause, a node does not know the present leader',
    { 'n2=22': { hasLeader: true }, 'n3=33': {} },
    /^n2 still has a/,
  ],
  [
    'a new member may have failed with data',
    { 'n2=22': {}, 'n3=33': {}, 'n4=4 failed': undefined },
    /^n4 is not responding/,
  ],
  [
    'a restarted node may have received newer data',
    { 'n2=22': { ...own, lastIndex: 101 }, 'n3=33': {} },
    /^n2 has a newer/,
  ],
  ['a later term is newer, however short the log is', { 'n2=22': { lastTerm: 5 }, 'n3=33': {} }, /^n2 has a newer log/],
  ['only an operator founds a cluster on disk again', { 'n2=22': { isInMemory: false }, 'n3=33': {} }, /on disk$/],
] as const)
  test(`no recovery: ${why}`, () => {
    const made = plan([1, 2, 3], members);
    assert.match('obstacle' in made ? made.obstacle : JSON.stringify(made), obstacle);
  });

test('no recovery during a membership change, and none is prevented by a node that has left', () => {
  assert.deepEqual(plan([1, 2, 3], { 'n2=22': {}, 'n3=33': {} }, [1, 2]), {
    obstacle: 'a membership change is incomplete',
  });
  assert.ok('lost' in plan([1, 2, 3], { 'n2=22': {}, 'n3=33': {}, 'n4=4 left': undefined }));
});

/** The plan of the learner 6. */
const planOfLearner = (members: Readonly<Record<string, Partial<DataReport> | undefined>>): RecoveryPlan =>
  plan([1, 2, 3], members, [], 6);

test('a learner with the newest log leads, and the remaining voters leave the decision to it', () => {
  const older = { ...equal, lastIndex: 99 };
  assert.deepEqual(planOfLearner({ 'n1=1': older, 'n2=22': {}, 'n3=33': {} }), { lost: [2, 3], keepsData: false });
  assert.deepEqual(plan([1, 2, 3], { 'n2=22': {}, 'n3=33': {}, 'n6=6': { ...equal, lastIndex: 101 } }), {
    obstacle: 'n6 has a newer log, and is responsible for the recovery',
  });
});

test('among equal logs, a voter decides, or else the learner with the lowest id, so that only one leads', () => {
  assert.deepEqual(planOfLearner({ 'n1=1': equal, 'n2=22': {}, 'n3=33': {} }), {
    obstacle: 'n1 has the same log, and is responsible for the recovery',
  });
  const none = { 'n1=11': {}, 'n2=22': {}, 'n3=33': {} };
  assert.deepEqual(planOfLearner({ ...none, 'n5=5': equal }), {
    obstacle: 'n5 has the same log, and is responsible for the recovery',
  });
  assert.deepEqual(planOfLearner({ ...none, 'n7=7': equal }), { lost: [1, 2, 3], keepsData: false });
});

test('if exactly half of the voters restarted, learners neither lead nor prevent it', () => {
  const newer = { ...equal, lastIndex: 101 };
  assert.deepEqual(plan([1, 2], { 'n2=22': {}, 'n6=6': newer }), { lost: [2], keepsData: true });
  assert.deepEqual(plan([1, 2], { 'n1=1': equal, 'n2=22': {} }, [], 6), {
    obstacle: 'the remaining voters can elect a leader',
  });
});

/** LeaveNotices of the nodes with these ids, whose logs end at these indexes in the term of the own log. */
const leaveNoticesAt = (indexes: Readonly<Record<number, number>>, hasRecovered = false): Partial<RecoveryView> => ({
  leaveNotices: new Map(
    Object.entries(indexes).map(([id, lastIndex]) => [Number(id), { lastTerm: 4, lastIndex, hasRecovered }]),
  ),
});

test('voters that have said farewell are lost, and all data stays if the own log is as new as half of the voters', () => {
  const members = { 'n2=2': undefined, 'n3=3 failed': undefined };
  const after = (more: Partial<RecoveryView>): RecoveryPlan => plan([1, 2, 3], members, [], 1, more);
  assert.deepEqual(after(leaveNoticesAt({ 2: 100, 3: 101 })), { lost: [2, 3], keepsData: true });
  assert.deepEqual(after(leaveNoticesAt({ 2: 101, 3: 101 })), { lost: [2, 3], keepsData: false });
  assert.deepEqual(after(leaveNoticesAt({ 2: 100 })), { obstacle: 'n3 is not responding, and may have newer data' });
});

test('a voter that has only left in gossip may still run', () => {
  const made = plan([1, 2, 3], { 'n2=2 left': undefined, 'n3=3 left': undefined });
  assert.deepEqual(made, { obstacle: 'n2 is not responding, and may have newer data' });
});

test('farewells do not keep the data if a lost member may have led without a majority', () => {
  const restarted = plan([1, 2, 3], { 'n3=33': {} }, [], 1, leaveNoticesAt({ 2: 100 }));
  assert.deepEqual(restarted, { lost: [2, 3], keepsData: false });
  assert.deepEqual(plan([1, 2, 3], {}, [], 1, leaveNoticesAt({ 2: 100, 3: 101 }, true)), restarted);
});

test('half of the voters do not keep the data if a change in the log has made the lost ones a majority', () => {
  const pending = [{ voters: [1, 2, 3], votersOutgoing: [] }];
  const made = plan([1, 2, 3, 4], { 'n2=22': {}, 'n3=33': {}, 'n4=4': equal }, [], 1, { pending });
  assert.deepEqual(made, { lost: [2, 3], keepsData: false });
});

test('a learner whose promotion is in the log may have acknowledged writes that the remaining voters lack', () => {
  const pending = [{ voters: [1, 2, 6], votersOutgoing: [] }];
  assert.deepEqual(plan([1, 2], { 'n2=22': {}, 'n6=6': { ...equal, lastIndex: 101 } }, [], 1, { pending }), {
    obstacle: 'n6 has a newer log, and is responsible for the recovery',
  });
});

test('of two nodes with the same log, the one decides that knows more of it to be committed', () => {
  const none = { 'n1=11': {}, 'n2=22': {}, 'n3=33': {} };
  assert.deepEqual(planOfLearner({ ...none, 'n7=7': { ...equal, commitIndex: 100 } }), {
    obstacle: 'n7 has a newer log, and is responsible for the recovery',
  });
});

test('with a backup, one of two voters has every write only if the leave notice of its partner proves it', () => {
  const ofPair = (more: Partial<RecoveryView>) => plan([1, 2], { 'n2=22': {} }, [], 1, { hasWitness: true, ...more });
  const leftIn = (lastTerm: number) => ({ leaveNotices: new Map([[2, { ...own, lastTerm, hasRecovered: false }]]) });
  assert.deepEqual(ofPair({}), { lost: [2], keepsData: false });
  assert.deepEqual(ofPair(leftIn(5)), { lost: [2], keepsData: false });
  assert.deepEqual(ofPair(leftIn(4)), { lost: [2], keepsData: true });
  const four = plan([1, 2, 3, 4], { 'n2=22': {}, 'n3=33': {}, 'n4=4': equal }, [], 1, { hasWitness: true });
  assert.deepEqual(four, { lost: [2, 3], keepsData: true });
});
