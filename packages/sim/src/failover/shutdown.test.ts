import assert from 'node:assert/strict';
import { test } from 'node:test';
import { simulateSite } from './run.js';

test('a read barrier of a lost leadership does not block the last upload', async () => {
  for (let seed = 1, hasRun = false; !hasRun; seed++) {
    const { violation } = await simulateSite({ seed }, async (site) => {
      if (!site.usesDiscovery) return;
      hasRun = true;
      for (let left = 3; left > 0; left--) {
        const instance = site.start();
        await site.until('it is ready', 60_000, () => instance.isReady);
      }
      const leader = site.running.find(({ node }) => node!.group.log.isLeader)!;
      const successor = site.running.findLast((instance) => instance !== leader)!;
      const { log } = successor.node!.group;
      let isWaiting = false;
      // As in a log that is retired before the barrier ends.
      log.readBarrier = () => new Promise(() => (isWaiting = true));
      await leader.node!.group.departure.transferTo(log.id);
      await site.until('its first upload waits', 10_000, () => isWaiting);
      await site.write(successor);
      await successor.stop();
      assert.equal(site.ledger.isLossTold, false);
    });
    assert.equal(violation, undefined);
  }
});
