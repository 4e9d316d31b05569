import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timeoutScale } from '#base';
import { HandClock } from '#testing';
import { ServingMonitor } from './serving-monitor.ts';
import { type ServingFacts, servingRules, servingState } from './serving-state.ts';

test('a node serves only if nothing is wrong, and is down unless it is merely starting or electing', () => {
  for (const phase of ['starting', 'open', 'closed'] as const)
    for (const availability of [{ kind: 'normal' }, { kind: 'unavailable', reason: 'replaced' }] as const)
      for (const stuckReason of [undefined, 'it is behind'])
        for (const hasLeader of [false, true])
          for (const isLeaderOverdue of [false, true]) {
            const facts = {
              phase,
              availability,
              whyStuck: () => stuckReason,
              hasLeader: () => hasLeader,
              isLeaderOverdue,
            } as ServingFacts;
            const hasFault = phase === 'closed' || availability.kind !== 'normal' || stuckReason !== undefined;
            const state = servingState(facts);
            assert.equal(state === 'serving', !hasFault && hasLeader && phase === 'open', JSON.stringify(facts));
            assert.equal(
              servingRules[state].isDown,
              hasFault || (!hasLeader && isLeaderOverdue),
              JSON.stringify(facts),
            );
          }
});

function afterLosingLeader() {
  const clock = new HandClock();
  const facts = { hasLeader: true };
  const monitor = new ServingMonitor({ clock, hasLeader: () => facts.hasLeader, pollLocalOutage: () => true });
  const lead = (hasLeader: boolean): void => {
    facts.hasLeader = hasLeader;
    monitor.update();
  };
  monitor.start();
  clock.pass(1_900);
  lead(false);
  return { clock, monitor, lead };
}

const cutOffMs = 3_000 * timeoutScale - 500;

test('a node is cut off a fixed time after it has lost its leader, and each outage is measured afresh', () => {
  const { clock, monitor, lead } = afterLosingLeader();
  for (let outages = 0; outages < 2; outages++) {
    clock.pass(cutOffMs - 1);
    assert.deepEqual([monitor.state, monitor.isServedElsewhere(true)], ['electing', false]);
    clock.pass(1);
    assert.deepEqual([monitor.state, monitor.isServedElsewhere(true)], ['cut-off', true]);
    lead(true);
    assert.deepEqual([monitor.state, monitor.isServedElsewhere(true)], ['serving', false]);
    lead(false);
  }
  monitor.stop();
  assert.equal(clock.pendingTimers, 0);
});

test('a pause of the process does not count as an outage', () => {
  const { clock, monitor } = afterLosingLeader();
  clock.pause(60_000);
  assert.equal(monitor.state, 'electing');
});

test('a connection that is opened more than 30 s into an outage is not dismissed', () => {
  const { clock, monitor } = afterLosingLeader();
  assert.equal(monitor.minDismissedAgeMs(true), Number.POSITIVE_INFINITY);
  clock.pass(40_000);
  assert.equal(monitor.minDismissedAgeMs(true), 10_000);
});
