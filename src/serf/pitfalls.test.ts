import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NodeState } from './core/message.ts';
import { SimulatedPool } from './test/simulation/pool.ts';
import { aliveOf, endpointOf, Solo } from './test/simulation/solo.ts';

/** Common errors in gossip implementations. The numbers refer to the list of pitfalls. */

for (const state of [NodeState.alive, NodeState.suspect, NodeState.dead, NodeState.left])
  test(`a member that restarts without its incarnation refutes the old one in the pool (28, known as ${state})`, () => {
    const solo = new Solo();
    solo.hear(aliveOf('a'));
    const row = { ...aliveOf('self', 7, { run: 'earlier' }), name: 'self', state };
    solo.act((core, nowMs) => core.merge(nowMs, { join: true, nodes: [row] }, true));
    assert.equal(solo.record('self')?.state, NodeState.alive);
    assert.ok(solo.record('self')!.incarnation > 7, `its incarnation is ${solo.record('self')!.incarnation}`);
    const said = solo.gossip().filter((message) => message.type === 'alive' && message.node === 'self');
    assert.ok(said.length > 0 && said.every((message) => message.type === 'alive' && message.incarnation > 7));
  });

test('members without CPU time declare no healthy member dead, and are not declared dead (29)', () => {
  const wronged: string[] = [];
  const pool = new SimulatedPool({
    seed: 29,
    size: 40,
    loss: 0.2,
    starved: 10,
    onEvent(at, event, nowMs) {
      if (event.type !== 'member-failed') return;
      const failed = pool.members[Number(event.member.name.slice(1))]!;
      if (!failed.isStarved) wronged.push(`${at.name}: ${failed.name} at ${nowMs}`);
    },
  });
  pool.joinAll();
  pool.time.run(180_000);
  assert.deepEqual(wronged, []);
});

test('a process that resumes after a pause reads received messages before it suspects others (29)', () => {
  const failed: string[] = [];
  const pool = new SimulatedPool({
    seed: 1,
    size: 6,
    onEvent(at, event) {
      if (event.type === 'member-failed') failed.push(`${at.name}: ${event.member.name}`);
    },
  });
  pool.joinAll();
  pool.time.run(10_000);
  const sleeper = pool.members[2]!;
  for (let i = 0; i < 5; i++) {
    pool.pause(sleeper, 3000);
    pool.time.run(8000);
  }
  assert.deepEqual(failed, []);
  assert.ok(sleeper.core.counters.stalls >= 5);
});

test('a join needs one exchange of the complete state, and an idle pool one per member and interval (30)', () => {
  const size = 20;
  const pool = new SimulatedPool({ seed: 30, size });
  pool.joinAll();
  pool.time.run(60_000);
  const before = pool.exchanges;
  pool.time.run(600_000);
  const perMember = (pool.exchanges - before) / size;
  assert.ok(perMember >= 19 && perMember <= 21, `${perMember} in 20 intervals`);
});

test('of two live members with one name, the first keeps it, and both are informed (30)', () => {
  const solo = new Solo();
  solo.hear(aliveOf('a'), aliveOf('a', 5, {}, endpointOf('twin')), aliveOf('a', 9, {}, endpointOf('twin')));
  assert.deepEqual(solo.record('a')?.addr, endpointOf('a').addr);
  solo.hear(aliveOf('self', 5, {}, endpointOf('twin')));
  const conflicts = solo.events.filter((event) => event.type === 'conflict');
  assert.deepEqual(
    conflicts.map((event) => event.type === 'conflict' && event.mine),
    [false, false, true],
  );
  assert.deepEqual(solo.record('self')?.addr, endpointOf('self').addr);
});
