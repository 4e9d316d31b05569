import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '@dcache/base';
import { atomically, type Command, CommandType, levelOf } from '@dcache/protocol';
import { oldestLevel } from '../peers/handshake.js';
import { FeatureGate } from './feature-gate.js';

const old = { type: CommandType.delete, key: utf8('k') } as const;
const newer: readonly Command[] = [
  { type: CommandType.transaction, checks: [], writes: [old], atomic: atomically },
  { type: CommandType.swap, databases: [0, 1], checksKeys: true },
];

function gateOf(levels: Record<number, number>, appliedLevel = 1): FeatureGate {
  return new FeatureGate({
    appliedLevel: () => appliedLevel,
    confState: () => ({ voters: [1, 2], learners: [3], votersOutgoing: [], learnersNext: [], autoLeave: false }),
    levelOf: (id) => levels[id],
    isSelf: (id) => id === 1,
  });
}

test('a command has the earlier form until every member is known to read the new one, including learners', () => {
  for (const command of newer) {
    assert.ok(levelOf(gateOf({ 2: 8, 3: 7 }).forMembers(command)) <= oldestLevel);
    assert.ok(levelOf(gateOf({ 2: 8 }).forMembers(command)) <= oldestLevel);
    assert.equal(gateOf({ 2: 8, 3: 8 }).forMembers(command), command);
  }
  assert.equal(gateOf({}).forMembers(old), old);
});

test('a form that the log already contains is used, whatever members are connected', () => {
  const gate = gateOf({}, 8);
  for (const command of newer) {
    assert.equal(gate.forMembers(command), command);
    assert.equal(gate.forLeader(2, command), command);
  }
});

test('a follower sends a command in a form that its leader can read', () => {
  for (const command of newer) {
    assert.ok(levelOf(gateOf({ 2: 7 }).forLeader(2, command)) <= oldestLevel);
    assert.equal(gateOf({ 2: 8 }).forLeader(2, command), command);
  }
});
