import assert from 'node:assert/strict';
import { test } from 'node:test';
import { datedClusterId, findOlderCluster } from './seniority.ts';

const early = datedClusterId('ffffffffffffffff', 1_800_000_000_000);
const late = datedClusterId('0000000000000000', 1_800_000_001_000);
const undated = 'f123456789abcdef';

const member = (cluster: string, tags: Record<string, string> = {}) => ({
  name: 'n',
  status: 'alive' as const,
  tags: new Map(Object.entries({ cluster, ...tags })),
});

test('a dated id has the form of any other id', () => {
  assert.match(early, /^[0-9a-f]{16}$/);
});

test('only an older cluster that has a leader stops a node', () => {
  assert.equal(findOlderCluster(late, [member(late, { leads: 'yes' }), member(early, { leads: 'yes' })]), early);
  assert.equal(findOlderCluster(early, [member(late, { leads: 'yes' })]), undefined);
  assert.equal(findOlderCluster(late, [member(early, { leads: 'no' }), member(early, { leads: 'no' })]), undefined);
});

test('a cluster of servers is the older one, unless only its remains are left', () => {
  assert.equal(findOlderCluster(early, [member(undated), member(undated)]), undated);
  assert.equal(findOlderCluster(early, [member(undated)]), undefined);
  assert.equal(findOlderCluster(early, [member(undated), member(undated, { quorum: 'lost' })]), undefined);
  assert.equal(
    findOlderCluster(undated, [member(early, { leads: 'yes' }), member('0'.repeat(16), { leads: 'yes' })]),
    undefined,
  );
});
