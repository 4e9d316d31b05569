import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { atomically, type Command, CommandType, latestLevel } from '#protocol';
import { FeatureGate } from './feature-gate.ts';

const writes = [{ type: CommandType.delete, key: utf8('k') }] as const;
const old: Command = { type: CommandType.transaction, checks: [], writes, atomic: atomically };
const newer: Command = { type: CommandType.raise, level: latestLevel };

function gateOf(levels: Record<number, number>, appliedLevel = 1): FeatureGate {
  return new FeatureGate(
    {
      appliedLevel: () => appliedLevel,
      confState: () => ({ voters: [1, 2], learners: [3], votersOutgoing: [], learnersNext: [], autoLeave: false }),
      levelOf: (id) => levels[id],
      isSelf: (id) => id === 1,
      nameOf: (id) => `node${id}`,
    },
    8,
  );
}

test('a new command is refused until every member is known to read it, including learners', () => {
  const refusal = { code: 'unsupported', message: /node3 runs an earlier version.*finish the upgrade/ };
  assert.throws(() => gateOf({ 2: latestLevel, 3: 8 }).checkMembers(newer), refusal);
  assert.throws(() => gateOf({ 2: latestLevel }).checkMembers(newer), refusal);
  assert.doesNotThrow(() => gateOf({ 2: latestLevel, 3: latestLevel }).checkMembers(newer));
});

test('a command of the last release, or of a level that the log has used, needs no connected member', () => {
  assert.doesNotThrow(() => gateOf({}, 7).checkMembers(old));
  assert.doesNotThrow(() => gateOf({}, latestLevel).checkMembers(newer));
  assert.equal(gateOf({}, latestLevel).refusalOf(2, newer), undefined);
});

test('a follower sends no command that its leader cannot read', () => {
  assert.equal(gateOf({ 2: 8 }).refusalOf(2, newer)?.code, 'unsupported');
  assert.equal(gateOf({ 2: latestLevel }).refusalOf(2, newer), undefined);
});
