import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import { timeoutScale } from '#base';
import { HandClock } from '#testing';
import { raftStatus } from '../../test/raft-status.ts';
import { DownList } from '../membership/down-list.ts';
import { WriteLosses } from '../recovery/write-losses.ts';
import { ClusterHealth } from './cluster-health.ts';
import { decodeReport, encodeReport, type HealthReport } from './health-report.ts';

const longSeconds = 10 * timeoutScale;

const backup = { canVote: true, reachesStore: true, problem: undefined };
const assessment = {
  toleratedFailures: 1,
  isCommitStalled: false,
  outage: undefined,
  isOutOfSpace: false,
  warnings: [],
  problems: new Map(),
};

/** One of two voters. Node 1 leads. */
function member(id: 1 | 2) {
  const clock = new HandClock();
  const progress =
    id === 1
      ? [{ id: 2, matchIndex: 0, isLearner: false, isActive: false, state: 'probe', hasRoom: true } as const]
      : [];
  const status = { ...raftStatus({ voters: [1, 2] }, { id, leader: 1, term: 1, appliedTerm: 1, progress }) };
  const log = { id, isLeader: id === 1, leader: () => 1, status: () => status, node: { rejectsForSpace: false } };
  const down = new DownList(() => 'c');
  const sent: HealthReport[] = [];
  const lostNodes = { down, poll: mock.fn() };
  const writeLosses = new WriteLosses();
  const memory = { keptBytes: 0, maxBytes: 1, refusals: 0 };
  const health = new ClusterHealth({
    log,
    links: {
      sendFrame: (_to, _kind, bytes) => {
        sent.push(decodeReport(bytes));
        return 'sent';
      },
      ensureConnected: () => true,
    },
    gossip: () => [],
    hasDisks: true,
    nameOf: String,
    backup: () => undefined,
    volume: () => ({ isFull: false, maxBytes: Number.POSITIVE_INFINITY }),
    memory: () => memory,
    lostNodes,
    writeLosses,
    clock,
  });
  health.start();
  const hear = (appliedIndex: number): void =>
    health.receive(1, encodeReport({ heard: [2], backup, isStuck: false, assessment, appliedIndex }));
  const run = (eachSecond?: (second: number) => void): void => {
    for (let second = 1; second <= longSeconds; second++) {
      eachSecond?.(second);
      clock.pass(1_000);
    }
  };
  return { health, status, hear, run, clock, sent, lostNodes, writeLosses, memory };
}

test('a busy follower that stays a second behind its leader is not stuck', () => {
  const { health, status, hear, run } = member(2);
  run((second) => {
    assert.equal(health.node.checkStuck(), undefined);
    status.appliedIndex = (second - 1) * 10_000;
    hear(second * 10_000);
  });
});

test('a follower that falls behind is stuck until it has caught up', () => {
  const { health, status, hear, run } = member(2);
  run(hear);
  run((second) => {
    status.appliedIndex = longSeconds + second - 2;
    hear(longSeconds + second);
    assert.match(health.node.checkStuck()!, /behind the leader/);
  });
  status.appliedIndex = 2 * longSeconds;
  assert.equal(health.node.checkStuck(), undefined);
});

test('a follower whose disk has hung is stuck as soon as it falls behind, and not before', () => {
  const { health, status, hear, run, clock } = member(2);
  status.writingForMs = longSeconds * 1_000;
  run((second) => {
    assert.equal(health.node.checkStuck(), undefined);
    status.appliedIndex = second;
    hear(second);
  });
  hear(longSeconds + 1);
  clock.pass(1_000);
  assert.match(health.node.checkStuck()!, /disk is not responding/);
  assert.equal(health.node.checkStuckAlone(), true);
  status.writingForMs = 0;
  assert.equal(health.node.checkStuck(), undefined);
});

test('a leader that cannot commit the first entry of its term is stuck', () => {
  const { health, status, run } = member(1);
  status.term++;
  run();
  assert.match(health.node.checkStuck()!, /new leader/);
  assert.equal(health.node.checkStuckAlone(), false);
});

test('an uncommitted entry is an outage only if its transfer makes no progress', () => {
  const { health, status, run } = member(1);
  status.lastIndex++;
  run(() => health.onTransfer(2));
  assert.equal(health.assessment.outage, undefined);
  run();
  assert.match(health.assessment.outage!, /cannot accept writes/);
  assert.equal(health.node.checkStuck(), undefined);
});

test('the assessment of a silent leader expires, unless a large message delays its reports', () => {
  const { health, hear, run } = member(2);
  hear(0);
  run(() => health.onTransfer(1));
  assert.equal(health.assessment.toleratedFailures, 1);
  run();
  assert.equal(health.assessment.toleratedFailures, 0);
});

test('without a report from its leader, a follower is stuck only if it does not apply committed entries', () => {
  const { health, status, run } = member(2);
  const commit = (): void => {
    status.commitIndex++;
  };
  run(() => {
    assert.equal(health.node.checkStuck(), undefined);
    status.appliedIndex = status.commitIndex;
    commit();
  });
  run(commit);
  assert.match(health.node.checkStuck()!, /behind the leader/);
});

test('a follower is stuck while the leader does not receive its reports', () => {
  const { health, hear, run } = member(2);
  run(() => health.receive(1, encodeReport({ heard: [], backup, isStuck: false, assessment, appliedIndex: 0 })));
  assert.match(health.node.checkStuck()!, /is not receiving/);
  assert.equal(health.node.checkStuckAlone(), true);
  run(() => hear(0));
  assert.equal(health.node.checkStuck(), undefined);
});

test('members exchange the list of failed nodes in their reports, and update it periodically', () => {
  const { health, clock, sent, lostNodes } = member(1);
  const down = {
    version: 3,
    nodes: [
      { name: 'a', isReplaced: true },
      { name: 'b', isReplaced: false },
    ],
  };
  const report = { heard: [1], backup, isStuck: false, appliedIndex: 0 };
  const merge = mock.method(lostNodes.down, 'merge');
  health.receive(2, encodeReport({ ...report, assessment, down }));
  health.receive(2, encodeReport({ ...report, assessment: undefined, down }));
  health.receive(2, encodeReport({ ...report, assessment: undefined }));
  assert.deepEqual(
    merge.mock.calls.map((call) => call.arguments),
    [
      [down, true],
      [down, false],
    ],
  );
  clock.pass(1_000);
  assert.deepEqual([sent.at(-1)!.down, lostNodes.poll.mock.callCount()], [down, 1]);
});

test('the leader warns while a full cache rejects writes', () => {
  const { health, memory } = member(1);
  const isFull = (): boolean => health.assessment.warnings.some((warning) => warning.includes('cache is full'));
  memory.keptBytes = 1;
  assert.equal(isFull(), false);
  memory.refusals++;
  assert.equal(isFull(), true);
});

test('a follower that is behind is stuck alone until it catches up, and a full disk does not count as hung', () => {
  const { health, status, hear, run } = member(2);
  Object.assign(status, { isDiskFull: true, writingForMs: longSeconds * 1_000 });
  run(hear);
  assert.deepEqual([health.node.checkStuckAlone(), health.node.hasHungDisk], [true, false]);
  status.appliedIndex = longSeconds;
  assert.equal(health.node.checkStuckAlone(), false);
});

test('a member adopts a reported loss of writes, and passes it on', () => {
  const { health, writeLosses, sent } = member(2);
  const loss = { cause: 'takeover', atMs: 1_800_000_000_000, count: 2 } as const;
  const security = { canRestart: true, warnings: ['expires soon'] };
  health.receive(1, encodeReport({ heard: [2], backup, isStuck: false, assessment, appliedIndex: 0, security, loss }));
  assert.deepEqual([writeLosses.last, sent.at(-1)?.loss], [loss, loss]);
});
