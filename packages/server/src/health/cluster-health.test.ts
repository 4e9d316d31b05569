import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timeoutScale } from '@dcache/base';
import { HandClock } from '@dcache/testing';
import { healthLevel } from '../peers/forwarder.js';
import { ClusterHealth, type ClusterHealthOptions } from './cluster-health.js';
import { encodeReport } from './health-report.js';

const longSeconds = 10 * timeoutScale;

/** Node 2, which follows node 1. */
function follower() {
  const clock = new HandClock();
  const node = { writingForMs: 0 };
  const status = { progress: [], isDiskFull: false, confState: { voters: [1, 2], votersOutgoing: [], learners: [] } };
  const log = { id: 2, isLeader: false, leader: () => 1, status: () => status, node };
  const health = new ClusterHealth({
    log: log as unknown as ClusterHealthOptions['log'],
    links: { sendFrame: () => 'sent', ensureConnected: () => true, featureOf: () => healthLevel },
    gossip: () => [],
    nameOf: String,
    backup: () => undefined,
    clock,
  });
  health.start();
  const tick = (writingForMs: number): boolean => {
    node.writingForMs = writingForMs;
    clock.pass(1_000);
    return health.isStalled;
  };
  return { health, status, tick };
}

test('a busy or paused node whose writes complete stays ready', () => {
  const { tick } = follower();
  assert.equal(tick(60_000), false);
  for (let second = 1; second <= longSeconds; second++) assert.equal(tick(1_200), false);
});

test('a node is not ready while a write hangs, unless its disk is full', () => {
  for (const isDiskFull of [false, true]) {
    const { health, status, tick } = follower();
    status.isDiskFull = isDiskFull;
    for (let second = 1; second <= longSeconds; second++) tick(second * 1_000);
    assert.equal(health.isStalled, !isDiskFull);
    assert.equal(tick(0), false);
  }
});

test('the assessment of a silent leader expires', () => {
  const { health, tick } = follower();
  const backup = { canVote: true, reachesStore: true, problem: undefined };
  const assessment = { toleratedFailures: 1, isStalled: false, outage: undefined, warnings: [] };
  health.receive(1, encodeReport({ heard: [2], backup, assessment }));
  assert.equal(health.assessment.toleratedFailures, 1);
  for (let second = 1; second <= longSeconds; second++) tick(0);
  assert.equal(health.assessment.toleratedFailures, 0);
});
