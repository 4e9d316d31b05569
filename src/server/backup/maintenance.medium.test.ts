import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Archive, type Head, openStorage, prune } from '#backup';
import { CacheStateMachine } from '#state';
import { temporaryDirectory } from '#testing';
import type { BackupContext } from './backup-context.ts';
import { Maintenance } from './maintenance.ts';
import { Chain } from './upload/chain.ts';

async function addCheckpoint(archive: Archive, previous: Head | undefined, term: number, cluster = 'c'): Promise<Head> {
  const timeMs = term * 1_000;
  const view = new CacheStateMachine({}).snapshot();
  const snapshot = await archive.upload(view.chunks(), timeMs, previous).finally(() => view.close());
  const position = { index: term, stampMs: timeMs, revision: 0, hash: '0' };
  const head = await archive.append(previous, { cluster, term, timeMs, position, snapshot });
  await archive.publishCheckpoint(head!, snapshot);
  return head!;
}

/** A node that wrote one checkpoint in term 1, and believes that it still leads. */
async function startLeader() {
  const archive = new Archive(openStorage(pathToFileURL(temporaryDirectory('maintenance-')).href));
  const head = await addCheckpoint(archive, undefined, 1);
  const chain = new Chain(archive);
  chain.advance(head);
  const woken: string[] = [];
  const maintenance = new Maintenance({
    chain,
    uploader: { head },
    node: { leaderTerm: () => 1 },
    tasks: { wake: (name: string) => woken.push(name) },
    clock: { monotonicMs: () => 0 },
  } as unknown as BackupContext);
  return { archive, head, chain, woken, maintenance };
}

async function succeedAndPrune(archive: Archive, head: Head): Promise<void> {
  const next = await addCheckpoint(archive, head, 2);
  assert.ok((await prune(archive, next, { retentionMs: 1, nowMs: 3_000, uptimeMs: 3_000 })) > 0);
}

async function deleteAll({ storage }: Archive, directory: string): Promise<void> {
  for (const name of await Array.fromAsync(storage.list(directory))) await storage.delete(`${directory}/${name}`);
}

test('a leader requests a snapshot if an object of its backup is missing', async () => {
  const { archive, chain, woken, maintenance } = await startLeader();
  await maintenance.audit();
  assert.equal(chain.missingObject, undefined);
  await deleteAll(archive, 'parts');
  await maintenance.audit();
  assert.match(chain.missingObject!, /^parts\//);
  assert.deepEqual(woken, ['upload']);
});

test('a deposed leader does not mistake the objects that its successor has pruned for lost ones', async () => {
  const { archive, head, chain, woken, maintenance } = await startLeader();
  await succeedAndPrune(archive, head);
  await maintenance.audit();
  assert.equal(chain.missingObject, undefined);
  assert.deepEqual(woken, []);
});

test("a deposed leader still notices that its successor's snapshot is lost", async () => {
  const { archive, head, chain, maintenance } = await startLeader();
  await succeedAndPrune(archive, head);
  await deleteAll(archive, 'parts');
  await maintenance.audit();
  assert.ok(chain.missingObject);
});

test('a lost object is reported before the last record is read again, and also if that read fails', async (t) => {
  const { archive, chain, maintenance } = await startLeader();
  await deleteAll(archive, 'parts');
  t.mock.method(archive, 'head', async () => {
    throw new Error(`failed while missing ${chain.missingObject}`);
  });
  await assert.rejects(maintenance.audit(), /failed while missing parts\//);
  assert.match(chain.missingObject!, /^parts\//);
});

test('the intact backup of an unrelated cluster does not hide the loss of the own backup', async () => {
  const { archive, chain, maintenance } = await startLeader();
  for (const directory of ['snapshots', 'parts', 'log']) await deleteAll(archive, directory);
  const other = new Archive(archive.storage);
  await addCheckpoint(other, await addCheckpoint(other, undefined, 1, 'other'), 2, 'other');
  await maintenance.audit();
  assert.equal(chain.missingObject, 'a snapshot');
});
