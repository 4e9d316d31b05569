import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { type ConfChangeSingle, ConfChangeType } from './conf-change.ts';
import {
  applySimpleChange,
  ConfChangeError,
  emptyConfiguration,
  enterJoint,
  isJoint,
  leaveJoint,
  membersOf,
  restoreConfiguration,
} from './configuration.ts';
import type { ConfState, NodeId } from './message.ts';

const change: fc.Arbitrary<ConfChangeSingle> = fc.record({
  type: fc.constantFrom(...Object.values(ConfChangeType)),
  nodeId: fc.integer({ min: 0, max: 6 }),
});
const changes = fc.array(change, { maxLength: 5 });
type Step = { readonly how: 'simple' | 'joint' | 'leave'; readonly changes: readonly ConfChangeSingle[] };
const steps: fc.Arbitrary<Step[]> = fc.array(fc.record({ how: fc.constantFrom('simple', 'joint', 'leave'), changes }), {
  maxLength: 20,
});

/** Applies the valid steps, and passes the configurations before and after each to `check`. */
function walk(path: readonly Step[], check: (before: ConfState, after: ConfState) => void): void {
  let configuration = applySimpleChange(emptyConfiguration, [
    { type: ConfChangeType.addNode, nodeId: 1 },
  ]).configuration;
  for (const step of path) {
    try {
      const { configuration: next } =
        step.how === 'simple'
          ? applySimpleChange(configuration, step.changes)
          : step.how === 'joint'
            ? enterJoint(configuration, step.changes, true)
            : leaveJoint(configuration);
      check(configuration, next);
      configuration = next;
    } catch (error) {
      assert.ok(error instanceof ConfChangeError, String(error));
    }
  }
}

function majorities(voters: readonly NodeId[]): readonly (readonly NodeId[])[] {
  const subsets: NodeId[][] = [[]];
  for (const id of voters) for (const subset of [...subsets]) subsets.push([...subset, id]);
  return subsets.filter((subset) => subset.length * 2 > voters.length);
}

/** All sets of nodes that are a quorum: a majority of each half. */
function quorums({ voters, votersOutgoing }: ConfState): readonly ReadonlySet<NodeId>[] {
  const outgoing = votersOutgoing.length === 0 ? [[]] : majorities(votersOutgoing);
  return majorities(voters).flatMap((first) => outgoing.map((second) => new Set([...first, ...second])));
}

test('any quorum before a change and any quorum after it have a common node (thesis §4.1, §4.3)', async () => {
  await fc.assert(
    fc.property(steps, (path) => {
      walk(path, (before, after) => {
        for (const first of quorums(before))
          for (const second of quorums(after))
            assert.ok(
              [...first].some((id) => second.has(id)),
              `${JSON.stringify([before, after])}`,
            );
      });
    }),
    { numRuns: 60 },
  );
});

test('every change keeps the invariants of a configuration, and a snapshot can restore the result', async () => {
  await fc.assert(
    fc.property(steps, (path) => {
      walk(path, (_, after) => {
        assert.ok(after.voters.length > 0);
        if (!isJoint(after)) assert.ok(after.learnersNext.length === 0 && !after.autoLeave);
        for (const id of after.learners) assert.ok(!after.voters.includes(id) && !after.votersOutgoing.includes(id));
        for (const id of after.learnersNext) assert.ok(after.votersOutgoing.includes(id) && !after.voters.includes(id));
        assert.deepEqual(restoreConfiguration(after), after);
      });
    }),
  );
});

test('a member that is removed and added again gets new progress; others keep theirs', () => {
  const from = restoreConfiguration({ ...emptyConfiguration, voters: [1, 2], learners: [3] });
  const apply = (...list: readonly [ConfChangeType, NodeId][]): ReadonlySet<NodeId> =>
    enterJoint(
      from,
      list.map(([type, nodeId]) => ({ type, nodeId })),
      false,
    ).left;
  assert.deepEqual(apply([ConfChangeType.addNode, 3]), new Set());
  assert.deepEqual(apply([ConfChangeType.removeNode, 3], [ConfChangeType.addNode, 3]), new Set([3]));
  // An outgoing voter remains a member until the joint configuration ends.
  assert.deepEqual(apply([ConfChangeType.removeNode, 2], [ConfChangeType.addNode, 2]), new Set());
});

test('an inconsistent configuration is rejected', () => {
  assert.throws(() => restoreConfiguration({ ...emptyConfiguration, voters: [1], learners: [1] }), ConfChangeError);
  assert.throws(() => restoreConfiguration({ ...emptyConfiguration, voters: [1], learnersNext: [2] }), ConfChangeError);
  assert.throws(() => restoreConfiguration({ ...emptyConfiguration, voters: [1], autoLeave: true }), ConfChangeError);
});

test('members are sorted and unique', () => {
  const joint = { voters: [3, 1], votersOutgoing: [10, 3], learners: [2], learnersNext: [10], autoLeave: false };
  assert.deepEqual(membersOf(restoreConfiguration(joint)), [1, 2, 3, 10]);
});
