import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeResetObstacle } from './recovery.js';

test('a cluster without a majority announces a failover only if its backup is shared', () => {
  const settings = { lostMajority: 'renew', backup: 'file:///backup' };
  assert.match(describeResetObstacle(settings, true)!, /will fail over through its backup/);
  assert.match(describeResetObstacle(settings, false)!, /cannot fail over/);
  assert.equal(describeResetObstacle({ lostMajority: 'renew' }, false), undefined);
});
