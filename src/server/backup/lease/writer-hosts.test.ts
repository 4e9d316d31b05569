import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Head } from '#backup';
import { raftStatus } from '../../test/raft-status.ts';
import { HostFacts } from './writer-hosts.ts';

/** Whether a record outdates the disk of voter 1 of cluster `a`, whose log ends in term 3. */
function isOutdatedBy(changes: Partial<Head>): boolean {
  const replica = { status: () => raftStatus({}, { lastTerm: 3 }) };
  const localNode = { diskKind: 'volume', openLog: { raftId: 1, cluster: 'a' } };
  const head = { cluster: 'a', term: 3, hosts: { hasNetwork: true, disks: { 1: 'volume', 2: 'volume' } }, ...changes };
  return new HostFacts(replica, localNode as never, true).isOutdatedBy(head as Head, /* hasOldData */ true);
}

test('a disk is outdated only if another disk has continued without it, and has not released the backup', () => {
  assert.equal(isOutdatedBy({}), false);
  const partnerAlone = { hasNetwork: true, disks: { 2: 'volume' } } as const;
  for (const continued of [{ term: 4 }, { cluster: 'b' }, { hosts: partnerAlone }]) {
    assert.equal(isOutdatedBy(continued), true);
    assert.equal(isOutdatedBy({ ...continued, isReleased: true }), false);
  }
  assert.equal(isOutdatedBy({ cluster: 'b', hosts: { hasNetwork: true, disks: {} } }), false);
});
