import assert from 'node:assert/strict';
import { test } from 'node:test';
import { nullArray } from '#protocol';
import { type Outcome, RedisClient } from '../platform/redis-client.ts';
import { simulateSite } from './run.ts';
import { leaderOf, scaleTo, startReady } from './steps.ts';

test('a read barrier of a lost leadership does not block the last upload', async () => {
  for (let seed = 1, hasRun = false; !hasRun; seed++) {
    const { violation } = await simulateSite({ seed }, async (site) => {
      if (!site.usesDiscovery) return;
      hasRun = true;
      for (let left = 3; left > 0; left--) {
        const instance = site.start();
        await site.until('it is ready', 60_000, () => instance.isReady);
      }
      const leader = site.running.find(({ node }) => node!.replica.log.isLeader)!;
      const successor = site.running.findLast((instance) => instance !== leader)!;
      const { log } = successor.node!.replica;
      let isWaiting = false;
      // As in a log that is retired before the barrier ends.
      log.readBarrier = () => new Promise(() => (isWaiting = true));
      await leader.node!.replica.cluster.departure.transferTo(log.id);
      await site.until('its first upload waits', 10_000, () => isWaiting);
      await site.write(successor);
      await successor.stop();
      assert.equal(site.ledger.isLossTold, false);
    });
    assert.equal(violation, undefined);
  }
});

test('a client does not continue without its WATCH at a leader that shuts down', async () => {
  let outcome: Outcome | undefined;
  const { violation } = await simulateSite({ seed: 1, case: { network: 'discovery', disk: 'false' } }, async (site) => {
    await startReady(site, 1);
    await scaleTo(site, 2);
    const leader = leaderOf(site);
    const connect = (): RedisClient =>
      new RedisClient(site.scheduler, { node: leader.server!, process: leader.process! }, 'ioredis');
    const watching = connect();
    const other = connect();
    await watching.send(['WATCH', 'watched']);
    await other.send(['SET', 'watched', 'changed']);
    const stopped = leader.stop();
    await site.until('the node closes its idle connections', 10_000, () => other.disconnects > 0 || !leader.process);
    // After this time, ioredis would have a new connection.
    await site.sleep(200);
    assert.equal(watching.disconnects, 0);
    void watching.send(['MULTI'], ['SET', 'watched', 'overwritten'], ['EXEC']).then((replies) => (outcome = replies));
    await stopped;
  });
  assert.equal(violation, undefined);
  assert.deepEqual(outcome, ['OK', 'QUEUED', nullArray]);
});
