import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startCluster } from './fault-tolerance.ts';
import { simulateSite } from './run.ts';
import type { Site } from './site.ts';
import { startReady } from './steps.ts';

/** The simulation also fails if an error is logged as a bug. */
async function play(story: (site: Site) => Promise<void>, given = {}): Promise<void> {
  const { violation } = await simulateSite({ seed: 1, case: { network: 'discovery', maxAgeMs: '0', ...given } }, story);
  assert.equal(violation, undefined);
}

test('BGSAVE fails at a follower that lacks earlier entries, but the backup does not', () =>
  play(async (site) => {
    const [leader] = await startReady(site, 1);
    // The follower gets this write in a snapshot, and the backup does not get it.
    leader!.recordMs = 60_000;
    await site.write(leader!);
    const [follower] = await startReady(site, 1);
    const backup = follower!.node!.backup!;
    follower!.process!.post(() => backup.save());
    await site.until('it has failed', 5_000, () => backup.stats().failures > 0);
    assert.deepEqual([backup.hasSaveFailed, backup.stats().error], [true, undefined]);
    await site.until('the backup votes', 5_000, () => backup.canVote);
  }));

test('after a pause, BGSAVE waits for the renewal of the lease instead of failing', () =>
  play(async (site) => {
    const [leader] = await startReady(site, 1);
    const backup = leader!.node!.backup!;
    leader!.process!.pause(20_000);
    const results: unknown[] = [];
    leader!.process!.post(() => {
      const admission = backup.save();
      results.push(backup.isSaving);
      void admission?.then(() => results.push(backup.isSaving));
    });
    await site.until('the save has started', 25_000, () => results.length === 2);
    assert.deepEqual(results, [false, true]);
  }));

test('after an outage, the backup works again although a BGSAVE has failed, and so does the next BGSAVE', () =>
  play(async (site) => {
    const [leader] = await startReady(site, 1);
    const backup = leader!.node!.backup!;
    const save = async (): Promise<void> => {
      await new Promise<void>((resolve) => leader!.process!.post(() => resolve(backup.save())));
      await site.until('it has ended', 60_000, () => !backup.isSaving);
    };
    await site.sleep(10_000);
    leader!.reach = 'down';
    await save();
    leader!.reach = 'good';
    await site.until('the backup works', 70_000, () => backup.stats().error === undefined);
    assert.equal(backup.hasSaveFailed, true);
    await save();
    assert.equal(backup.hasSaveFailed, false);
  }));

for (const fault of ['refuses requests', 'drops packets'])
  test(`neither of two nodes counts on the vote of an object store that ${fault}`, () =>
    play(async (site) => {
      const both = [...(await startReady(site, 1)), ...(await startReady(site, 1))];
      const votes = (): boolean[] => both.map(({ node }) => node!.backup!.canVote);
      const tolerated = () =>
        both.map(({ server }) => server!.supervisor.node.diagnostics.status().faultTolerance?.toleratedFailures);
      await site.sleep(10_000);
      assert.deepEqual(votes(), [true, true]);
      assert.deepEqual(tolerated(), [1, 1]);
      for (const instance of both) {
        if (fault === 'refuses requests') instance.reach = 'down';
        else instance.answersHeldUntilMs = site.scheduler.nowMs + 10_000;
      }
      await site.sleep(9_000);
      assert.deepEqual(votes(), [false, false]);
      assert.deepEqual(tolerated(), [0, 0]);
      for (const instance of both) instance.reach = 'good';
      await site.until('the backup votes again', 70_000, () => votes().every(Boolean));
    }));

const servers = { disk: 'true', network: 'peers' };

test('while the disks of a majority hang, all nodes stay ready for reads, and report the write outage', () =>
  play(async (site) => {
    const all = await startCluster(site, ['none', 'none', 'none']);
    for (const { folder } of all.slice(1)) folder.hangsUntilMs = site.scheduler.nowMs + 20_000;
    const reports = (hasOutage: boolean) => () =>
      all.every(({ status }) => status.isReady && Boolean(status.faultTolerance?.outage) === hasOutage);
    await site.until('they report it', 12_000, reports(true));
    await site.until('they recover', 30_000, reports(false));
  }, servers));

test('a follower that starts with an old copy of its data directory explains what to do', () =>
  play(async (site) => {
    const follower = (await startCluster(site, ['none', 'none', 'none']))[2]!;
    const copy = await follower.folder.copy();
    await site.sleep(1_000);
    let message = '';
    site.crashed = (_, error) => {
      message = error.message;
    };
    follower.kill();
    follower.folder = copy;
    follower.start();
    await site.until('it stops', 10_000, () => message !== '');
    assert.match(message, /is an old copy.* move the directory away/);
  }, servers));
