import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { OptionRecord, SettingValues } from './option-record.ts';
import {
  decideSettings,
  establishedAfterMs,
  type MemberOptions,
  mayForceLimit,
  type SettingsFacts,
} from './settings-rule.ts';

const member = (options: SettingValues, defaultBytes = 100, isEstablished = false): MemberOptions => ({
  options,
  defaultBytes,
  isEstablished,
});
const limited = (bytes: number): MemberOptions => member({ maxmemory: String(bytes) });

/** A cluster with a limit of 100, and 50 of data. Assign to `stored` for a `CONFIG SET`. `lead` returns the changes. */
function cluster(first?: OptionRecord, values: SettingValues = {}) {
  const stored: SettingValues = { maxmemory: '100', eviction: 'none', ...values };
  let record = first;
  let waiting: SettingsFacts['waiting'];
  const lead = (own: MemberOptions, more: Partial<SettingsFacts> = {}): SettingValues => {
    const facts: SettingsFacts = {
      occasion: 'running',
      isSurvivor: false,
      isRewound: false,
      nowMs: 0,
      waiting,
      own,
      others: [],
      followsLimits: true,
      defaults: { eviction: 'none', 'notify-keyspace-events': '' },
      stored,
      record,
      knownDefaults: [100],
      usedBytes: 50,
      ceilingBytes: undefined,
      ...more,
    };
    const decision = decideSettings(facts);
    record = JSON.parse(JSON.stringify(decision.record));
    waiting = decision.waiting;
    Object.assign(stored, decision.changes);
    assert.deepEqual(decideSettings({ ...facts, occasion: 'running', record }).changes, {}, 'a decision is final');
    return decision.changes;
  };
  return { stored, lead };
}

for (const [name, byDefault] of [
  ['maxmemory', '100'],
  ['eviction', 'none'],
  ['notify-keyspace-events', ''],
] as const)
  test(`a changed ${name} applies when all members have it and ends CONFIG SET, and a removal waits`, () => {
    const { stored, lead } = cluster();
    const old = member({ [name]: '100' });
    const next = member({ [name]: '20' });
    lead(old);
    stored[name] = '300';
    assert.deepEqual(lead(next, { others: [next, old] }), {});
    assert.deepEqual(lead(next, { others: [undefined] }), {});
    for (const nowMs of [0, establishedAfterMs]) assert.deepEqual(lead(member({}), { nowMs }), {});
    assert.deepEqual(lead(old, { occasion: 'restore' }), {});
    assert.deepEqual(lead(next, { others: [next] }), { [name]: '20' });
    assert.deepEqual(lead(member({}), { others: [next] }), {});
    assert.deepEqual(lead(member({}), { others: [member({})] }), {});
    assert.deepEqual(lead(member({}), { nowMs: establishedAfterMs }), { [name]: byDefault });
  });

test('a standby that resumes gets back what CONFIG SET had stored, also on a server', () => {
  for (const followsLimits of [true, false]) {
    const { stored, lead } = cluster();
    lead(member({}));
    stored.maxmemory = '300';
    assert.deepEqual(lead(limited(20), { occasion: 'restore', followsLimits }), { maxmemory: '20' });
    assert.deepEqual(lead(member({}), { occasion: 'resume', followsLimits }), { maxmemory: '300' });
  }
});

test('a default limit follows the hosts, but not a new small member, and neither evicts nor undoes CONFIG SET', () => {
  const { stored, lead } = cluster();
  const large = member({}, 400);
  assert.deepEqual(lead(large, { others: [member({})] }), {});
  assert.deepEqual(lead(large), { maxmemory: '400' });
  assert.deepEqual(lead(large, { others: [member({}, 90)] }), {});
  assert.deepEqual(lead(large, { others: [member({}, 90, true)] }), { maxmemory: '90' });
  assert.deepEqual(lead(member({}, 60)), {});
  assert.deepEqual(lead(member({}, 60), { usedBytes: 10 }), { maxmemory: '60' });
  stored.maxmemory = '70';
  assert.deepEqual(lead(large), {});
});

test('without a record, an option wins only if it evicts nothing', () => {
  assert.deepEqual(cluster().lead(limited(200)), { maxmemory: '200' });
  for (const occasion of ['start', 'restore'] as const)
    assert.deepEqual(cluster().lead(member({ maxmemory: '20', eviction: 'sieve' }), { occasion }), {});
});

test('a setting of 0.6.0 stays if that version has ignored the removal of its option', () => {
  const upgraded = () => cluster({ options: { eviction: 'sieve' } }, { eviction: 'sieve' });
  const { lead } = upgraded();
  for (const other of [undefined, member({})]) assert.deepEqual(lead(member({}), { others: [other] }), {});
  const single = upgraded();
  single.lead(member({}), { occasion: 'start' });
  assert.deepEqual(single.lead(member({}), { nowMs: establishedAfterMs }), { eviction: 'none' });
});

test('the flags of a server change its limits only at a restore, or with --apply-max-bytes', () => {
  const { lead } = cluster();
  lead(limited(100));
  assert.deepEqual(lead(member({ maxmemory: '200', eviction: 'sieve' }), { followsLimits: false }), {});
  assert.deepEqual(lead(member({}, 400), { followsLimits: false, occasion: 'restore' }), {});
  assert.ok(mayForceLimit(50, 100, [100]) && mayForceLimit(200, 100, [200]));
  assert.ok(!mayForceLimit(200, 100, [200, 100]) && !mayForceLimit(200, 100, [Number.NaN]));
});

test('--apply-max-bytes applies a lower default only if the data fits', () => {
  assert.equal(mayForceLimit(50, 100, [], 40), true);
  assert.equal(mayForceLimit(50, 100, [], 41), false);
  assert.equal(mayForceLimit(110, 100, [], 100), true);
});

test('the next leader completes a change that was only recorded', () => {
  const { lead } = cluster({ version: 2, options: {}, defaultBytes: 400, pending: { maxmemory: '400' } });
  assert.deepEqual(lead(member({}, 400)), { maxmemory: '400' });
  assert.deepEqual(lead(member({}, 800)), { maxmemory: '800' });
});

test('the configured limit returns when the volume allows it', () => {
  const { stored, lead } = cluster();
  assert.deepEqual(lead(limited(100), { ceilingBytes: 30 }), { maxmemory: '30' });
  assert.deepEqual(lead(limited(100)), {});
  stored.maxmemory = '80';
  assert.deepEqual(lead(limited(100), { ceilingBytes: 40 }), { maxmemory: '40' });
  assert.deepEqual(lead(limited(100), { ceilingBytes: 500 }), { maxmemory: '80' });
});

test('the only survivor of a failover applies its options when it is established, or when another member has them', () => {
  const low = limited(20);
  for (const later of [{ own: { ...low, isEstablished: true } }, { others: [low] }]) {
    const { lead } = cluster();
    lead(limited(100));
    assert.deepEqual(lead(low, { occasion: 'resume', isSurvivor: true }), {});
    assert.deepEqual(lead(low, { isSurvivor: true, ...later }), { maxmemory: '20' });
  }
});

test('an instance that has been a member since a takeover does not get an earlier CONFIG SET back', () => {
  const { stored, lead } = cluster();
  lead(limited(100));
  stored.maxmemory = '300';
  assert.deepEqual(lead(limited(200), { occasion: 'restore' }), { maxmemory: '200' });
  lead(limited(200), { others: [limited(100)] });
  assert.deepEqual(lead(limited(100), { occasion: 'resume' }), { maxmemory: '100' });
});
