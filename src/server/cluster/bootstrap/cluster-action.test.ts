import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type BackupView, type ClusterAction, type ClusterView, decideAction } from './cluster-action.ts';
import { datedClusterId } from './seniority.ts';

const [older, own, younger] = [1, 2, 3].map((at) => datedClusterId('abcd', 1_000 * at)) as [string, string, string];
const both = [false, true];
const leaderOf = (cluster: string) => ({
  name: cluster,
  status: 'alive' as const,
  tags: new Map(Object.entries({ cluster, leads: 'yes' })),
});

function combinations<View>(choices: { readonly [Field in keyof View]: readonly View[Field][] }): View[] {
  let views: object[] = [{}];
  for (const [field, values] of Object.entries<readonly unknown[]>(choices))
    views = views.flatMap((view) => values.map((value) => ({ ...view, [field]: value })));
  return views as View[];
}

const records = both.flatMap((isReleased) => [
  { cluster: own, predecessors: [older], isReleased },
  { cluster: younger, predecessors: [own, older], isReleased },
]);
const backups = combinations<BackupView>({
  state: ['reading', 'claiming', 'active', 'standby'],
  last: [undefined, ...records],
  hasLostLeader: both,
  hasNewerFormat: both,
  isRequested: both,
  isUnresponsive: both,
  isDiscovering: both,
  isUnreachable: both,
  hasWritten: both,
  hasDiverged: both,
  isLeader: both,
  mayFailOver: both,
});
const views = combinations<ClusterView>({
  cluster: [undefined, own],
  others: [[], [leaderOf(older)], [leaderOf(older), leaderOf(younger)]],
  isStandalone: [false],
  yields: both,
  backup: [undefined, ...backups],
});

/** Asserts that some view has this action, and that each such view meets the condition. */
function assertOnly(kind: ClusterAction['kind'], holds: (view: ClusterView, backup: BackupView) => unknown): void {
  const found = views.filter((view) => decideAction(view).kind === kind);
  assert.ok(found.length > 0);
  assert.equal(
    found.find((view) => !holds(view, view.backup!)),
    undefined,
  );
}

test('age decides only without a backup', () => {
  assertOnly('superseded', ({ yields, backup }) => yields && !backup);
});

test('a node joins neither a cluster that has given the backup up, nor any while it reads or claims the backup', () => {
  assertOnly('join', (view, backup) => {
    const { cluster } = decideAction(view) as { cluster: string };
    if (backup?.state === 'reading' || backup?.state === 'claiming') return false;
    return cluster === backup?.last?.cluster ? !backup.last.isReleased : !backup?.last?.predecessors.includes(cluster);
  });
});

test('only a standby is promoted, and never against a live writer or before an instance that has asked', () => {
  assertOnly(
    'promote',
    (_, one) =>
      one.state === 'standby' &&
      (one.isUnresponsive || (one.isDiscovering && !one.last) || (one.last?.isReleased && !one.isRequested)),
  );
});

test('a failover needs an unresponsive writer of the own cluster, and that no voter can return with more', () => {
  assertOnly(
    'fail-over',
    (_, one) => one.isUnresponsive && !one.isLeader && one.hasLostLeader && one.last?.cluster !== younger,
  );
  assertOnly('fail-over', (_, one) => one.mayFailOver || one.last?.isReleased);
});

test('a cluster never gives its data up for the backup of strangers', () => {
  assertOnly('enter-standby', (_, one) => one.hasWritten || one.last?.cluster !== younger);
  assertOnly('hand-over', (_, one) => one.isLeader && one.isRequested && one.last?.cluster !== younger);
});

test('a replaced member enters standby and the standby of an unresponsive writer is promoted, whatever else they see', () => {
  for (const view of views) {
    const { state, last, hasWritten, hasDiverged, isUnresponsive, hasNewerFormat } = view.backup ?? {};
    const isReplaced = view.cluster && hasWritten && (hasDiverged || hasNewerFormat || last?.cluster === younger);
    if (state === 'active' && isReplaced) assert.equal(decideAction(view).kind, 'enter-standby');
    if (state === 'standby' && isUnresponsive && !hasNewerFormat) assert.equal(decideAction(view).kind, 'promote');
  }
});

test('only a new process that cannot join requests a handover, so two instances never take turns', () => {
  assertOnly('request-handover', (_, one) => one.isDiscovering && one.isUnreachable);
});
