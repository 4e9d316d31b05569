import assert from 'node:assert/strict';
import { test } from 'node:test';
import { simulateSite } from './run.js';
import { startReady } from './steps.js';

test('BGSAVE at a follower that lacks earlier entries names the remedy, and is not logged as a bug', async () => {
  const { violation } = await simulateSite({ seed: 1, case: { network: 'discovery', maxAgeMs: '0' } }, async (site) => {
    const [leader] = await startReady(site, 1);
    // The follower gets this write in a snapshot, and the backup does not get it.
    leader!.recordMs = 60_000;
    await site.write(leader!);
    const [follower] = await startReady(site, 1);
    const backup = follower!.node!.backup!;
    follower!.process!.post(() => backup.save());
    await site.until('it has failed', 5_000, () => backup.stats().failures > 0);
    assert.match(backup.stats().error!, /BGSAVE has saved nothing.*ask the leader/);
  });
  assert.equal(violation, undefined);
});
