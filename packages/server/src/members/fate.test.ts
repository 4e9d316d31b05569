import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type BackupView, electionMs, type Fate, type FateView, fateOf } from './fate.js';
import { datedClusterId } from './seniority.js';

const [older, own, younger] = [1, 2, 3].map((at) => datedClusterId('abcd', 1_000 * at)) as [string, string, string];
const both = [false, true];
const leaderOf = (cluster: string) => ({
  name: cluster,
  status: 'alive',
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
  leaderlessMs: [0, electionMs],
  ...{ isRequested: both, isSilent: both, hasWritten: both, hasDiverged: both, leads: both, mayFailOver: both },
});
const views = combinations<FateView>({
  cluster: [undefined, own],
  others: [[], [leaderOf(older)], [leaderOf(older), leaderOf(younger)]],
  isStandalone: [false],
  yields: both,
  backup: [undefined, ...backups],
});

/** Asserts that some view has this fate, and that each such view meets the condition. */
function assertOnly(kind: Fate['kind'], holds: (view: FateView, backup: BackupView) => unknown): void {
  const found = views.filter((view) => fateOf(view).kind === kind);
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
    const { cluster } = fateOf(view) as { cluster: string };
    if (backup?.state === 'reading' || backup?.state === 'claiming') return false;
    return cluster === backup?.last?.cluster ? !backup.last.isReleased : !backup?.last?.predecessors.includes(cluster);
  });
});

test('only a standby resumes, and never against a live writer or before an instance that has asked', () => {
  assertOnly(
    'resume',
    (_, one) => one.state === 'standby' && (one.isSilent || (one.last?.isReleased && !one.isRequested)),
  );
});

test('a failover needs a silent backup of the own cluster, and that no voter can return with more', () => {
  assertOnly(
    'fail-over',
    (_, one) => one.isSilent && !one.leads && one.leaderlessMs > 0 && one.last?.cluster !== younger,
  );
  assertOnly('fail-over', (_, one) => one.mayFailOver || one.last?.isReleased);
});

test('a cluster never gives its data up for the backup of strangers', () => {
  assertOnly('stand-by', (_, one) => one.hasWritten || one.last?.cluster !== younger);
  assertOnly('hand-over', (_, one) => one.leads && one.isRequested && one.last?.cluster !== younger);
});

test('a replaced member stands by and a standby of a silent writer resumes, whatever else they see', () => {
  for (const view of views) {
    const { state, last, hasWritten, hasDiverged, isSilent } = view.backup ?? {};
    const isReplaced = view.cluster && hasWritten && (hasDiverged || last?.cluster === younger);
    if (state === 'active' && isReplaced) assert.equal(fateOf(view).kind, 'stand-by');
    if (state === 'standby' && isSilent) assert.equal(fateOf(view).kind, 'resume');
  }
});
