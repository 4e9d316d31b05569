import assert from 'node:assert/strict';
import { test } from 'node:test';
import { decideAction } from '../../cluster/bootstrap/cluster-action.ts';
import {
  availabilityOf,
  electionMs,
  type FailoverFacts,
  graceMs,
  joinMs,
  newerDiskWaitMs,
  obstacleOf,
  type ServiceFacts,
  viewOf,
} from './failover-policy.ts';

const takeoverMs = 10_000;
const last = { cluster: 'c', predecessors: [], isReleased: false, hash: 'h', takeoverMs, addresses: ['a:1'] };
const unanswered = (ms: number) => ({ nowMs: ms, probe: { probedMs: ms, unansweredMs: ms, hasSeenHeartbeat: false } });
const answered = (ms: number) => ({ nowMs: ms, probe: { probedMs: ms, unansweredMs: 0, hasSeenHeartbeat: true } });

/** The second of two instances with discovery and disks, which has just lost its leader. */
const learner: FailoverFacts = {
  ...unanswered(0),
  state: { name: 'member', leaderlessSinceMs: 0 },
  last,
  takeoverMs,
  hasNewerFormat: false,
  isRequested: false,
  hasWritten: true,
  hasDiverged: false,
  isLeader: false,
  usesDiscovery: true,
  hasPeers: false,
  seesWriter: false,
  isNewProcess: false,
  role: 'learner',
  voters: 1,
  isVolatile: false,
  isUnadmitted: false,
  isPermitted: false,
  logRank: 'unknown',
  lacksVolume: false,
  isDiskOutdated: false,
};
const newcomer = {
  state: { name: 'standby', verdict: undefined },
  isNewProcess: true,
  role: 'none',
  voters: 0,
} as const;
const replaced = { state: { name: 'retired', cause: 'replaced', isSaved: Promise.resolve(true) } } as const;

function action(...changes: Partial<FailoverFacts>[]): string {
  const backup = viewOf(Object.assign({}, learner, ...changes));
  return decideAction({ cluster: 'c', others: [], isStandalone: false, yields: true, backup }).kind;
}

function availability(facts: Partial<FailoverFacts>, service: Partial<ServiceFacts> = {}): string {
  const usual = {
    holdsClients: true,
    wasReady: true,
    lease: 'valid' as const,
    isStoreFailing: false,
    hasHandedOver: true,
    isSealed: false,
  };
  return availabilityOf({ ...learner, ...facts }, { ...usual, ...service }).kind;
}

test('the learner probes when no election can follow, and fails over after the longer of the two timeouts', () => {
  assert.equal(action(unanswered(electionMs - 1)), 'continue');
  assert.equal(action(unanswered(electionMs)), 'probe');
  assert.equal(action(unanswered(takeoverMs - 1)), 'probe');
  assert.equal(action(unanswered(takeoverMs)), 'fail-over');
  assert.equal(action(unanswered(takeoverMs), { last: { ...last, takeoverMs: 20_000 } }), 'probe');
  assert.equal(action(answered(100 * takeoverMs)), 'probe');
});

test('disks wait for an operator with three voters, or without discovery', () => {
  for (const setup of [{ voters: 3 }, { usesDiscovery: false }]) {
    assert.equal(action(unanswered(takeoverMs), setup), 'continue');
    assert.equal(action(unanswered(takeoverMs), setup, { isPermitted: true }), 'fail-over');
    assert.equal(action(unanswered(electionMs - 1), setup, { isVolatile: true }), 'continue');
  }
});

test('a released backup needs no timeout, but its members first wait for an election', () => {
  const released = { last: { ...last, isReleased: true } };
  assert.equal(action(released, { nowMs: electionMs }), 'fail-over');
  assert.equal(action(released, { role: 'voter' }), 'continue');
  assert.equal(action(released, newcomer), 'promote');
  assert.equal(action(released, newcomer, { isRequested: true }), 'probe');
});

test('without discovery, a running member does not probe a released backup, but a restarted one waits for its peers', () => {
  const member = { last: { ...last, isReleased: true }, usesDiscovery: false, role: 'voter', voters: 2 } as const;
  assert.equal(action(member, { nowMs: electionMs }), 'fail-over');
  assert.equal(action(member, { nowMs: electionMs, isNewProcess: true }), 'probe');
});

test('a newcomer lets a survivor fail over first', () => {
  assert.equal(action(newcomer, unanswered(takeoverMs)), 'promote');
  assert.equal(action(newcomer, unanswered(takeoverMs), { seesWriter: true }), 'probe');
  assert.equal(action(newcomer, unanswered(2 * takeoverMs), { seesWriter: true }), 'promote');
});

test('a newcomer requests a handover after trying to join, or at once from a writer without addresses', () => {
  assert.equal(action(newcomer, answered(joinMs - 1)), 'probe');
  assert.equal(action(newcomer, answered(joinMs)), 'request-handover');
  assert.equal(action(newcomer, answered(joinMs), { isNewProcess: false }), 'probe');
  assert.equal(action(newcomer, { last: { ...last, addresses: undefined } }), 'request-handover');
  assert.equal(action(newcomer, { last: { ...last, addresses: undefined }, hasPeers: true }), 'probe');
});

test('a verdict lapses with the next record or writer', () => {
  const vacant = { state: { name: 'standby', verdict: { kind: 'vacant', after: 'h' } } } as const;
  const unreachable = { state: { name: 'standby', verdict: { kind: 'unreachable', writer: 'c' } } } as const;
  const next = { last: { ...last, hash: 'next', cluster: 'next' } };
  assert.deepEqual([action(vacant), action(vacant, next)], ['promote', 'probe']);
  assert.deepEqual([action(newcomer, unreachable), action(newcomer, unreachable, next)], ['request-handover', 'probe']);
});

test('clients wait only while their node expects to serve again', () => {
  assert.equal(availability({}), 'electing');
  assert.equal(availability(unanswered(electionMs + graceMs)), 'failing-over');
  assert.equal(availability(answered(electionMs + graceMs)), 'normal');
  assert.equal(availability({ ...unanswered(takeoverMs), voters: 3 }), 'normal');
  assert.equal(availability(unanswered(electionMs + graceMs), { holdsClients: false }), 'normal');
  assert.equal(availability(unanswered(electionMs + graceMs), { isStoreFailing: true }), 'normal');
  assert.equal(availability(replaced), 'unavailable');
  assert.equal(availability({ ...replaced, ...unanswered(takeoverMs - 1) }), 'failing-over');
  assert.equal(availability({ state: { name: 'claiming', verdict: undefined } }, { wasReady: false }), 'failing-over');
  assert.equal(availability(answered(electionMs + graceMs), { lease: 'confirming' }), 'electing');
  assert.equal(availability({}, { lease: 'expired' }), 'failing-over');
  assert.equal(availability({}, { lease: 'expired', holdsClients: false }), 'unavailable');
  assert.equal(availability(replaced, { hasHandedOver: false }), 'failing-over');
  assert.equal(availability({ ...unanswered(electionMs), voters: 3 }, { isSealed: true }), 'normal');
  assert.equal(
    availability({ state: { name: 'member', leaderlessSinceMs: undefined } }, { isSealed: true }),
    'unavailable',
  );
});

test('a newcomer never requests a handover from a writer whose network works, but replaces it after a crash', () => {
  for (const proof of [{ hosts: { hasNetwork: true, disks: {} } }, { addresses: ['a:1', 'b:1'] }]) {
    const facts = { ...learner, ...newcomer, ...answered(100 * joinMs), last: { ...last, ...proof } };
    assert.deepEqual([action(facts), obstacleOf(facts)], ['probe', 'network']);
    assert.equal(action(facts, { state: learner.state }), 'probe');
    assert.equal(action(facts, unanswered(takeoverMs)), 'promote');
  }
});

test('a newcomer without a volume waits for a crashed writer with a volume, but a learner with the data does not', () => {
  const crashed = { ...learner, ...unanswered(100 * takeoverMs), lacksVolume: true };
  assert.deepEqual([action(crashed, newcomer), obstacleOf({ ...crashed, ...newcomer })], ['probe', 'volume']);
  assert.equal(action(crashed), 'fail-over');
});

test('an outdated disk waits a minute for the newer disk, unless an operator has declared that disk lost', () => {
  const waiting = { ...learner, ...unanswered(newerDiskWaitMs - 1), isDiskOutdated: true };
  assert.deepEqual([action(waiting), action(waiting, newcomer), obstacleOf(waiting)], ['probe', 'probe', 'newer-disk']);
  const late = unanswered(newerDiskWaitMs);
  assert.deepEqual([action(waiting, late), action(waiting, newcomer, late)], ['fail-over', 'promote']);
  assert.equal(action(waiting, unanswered(takeoverMs), { isPermitted: true }), 'fail-over');
});

test('of half of the voters with disks, the voter with the newest log fails over', () => {
  const voter = { ...unanswered(takeoverMs), role: 'voter', voters: 4 } as const;
  assert.equal(action(voter, { logRank: 'complete' }), 'fail-over');
  assert.equal(action(voter, { logRank: 'behind' }), 'continue');
  assert.equal(action(voter, { logRank: 'behind', isVolatile: true }), 'probe');
});
