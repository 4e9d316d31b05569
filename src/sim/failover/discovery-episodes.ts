import { hostOf } from '../nodes/layout.ts';
import { type Episode, isProtected } from './episodes.ts';
import { takeoverMs } from './instance.ts';
import { leaderOf, scaleTo, seamless, startReady } from './steps.ts';

/** Episodes for a site whose running instances all use discovery. */
export const withDiscovery: Readonly<Record<string, Episode>> = {
  scaling: seamless(async (site) => {
    for (const count of [1, 3, 2, 1] as const) await scaleTo(site, count);
  }),
  'killed newcomer': seamless(async (site) => {
    await scaleTo(site, 1);
    for (let round = 0; round < 3; round++) {
      const next = site.start();
      await site.sleep(site.scheduler.between(0, 3_000));
      next.kill();
    }
  }),
  'aborted deployment': seamless(async (site) => {
    await scaleTo(site, 1);
    const [, killed, stopped] = await scaleTo(site, 3);
    killed!.kill();
    await site.sleep(site.scheduler.between(0, 4_000));
    await stopped!.stop();
  }),
  rollback: seamless(async (site) => {
    const [old] = await scaleTo(site, 1);
    const [next] = await startReady(site, 1);
    await old!.stop();
    old!.start();
    await site.until('the old instance is back', 20_000, () => old!.isReady);
    await next!.stop();
  }),
  'late route': seamless(async (site) => {
    const next = site.start({ side: site.newId() });
    await site.sleep(site.scheduler.between(0, 12_000));
    site.move([next], 0);
    await site.until('it has joined', 20_000, () => next.isReady);
  }),
  'partition of two': seamless(async (site) => {
    site.move([site.scheduler.pick(await scaleTo(site, 2))], site.newId());
    await site.sleep(6 * takeoverMs);
  }),
  'leader alone without storage': seamless(async (site) => {
    await scaleTo(site, site.choose('size', [2, 3]));
    const leader = leaderOf(site);
    leader.reach = 'down';
    await site.until('another instance leads', 3 * takeoverMs, () => !leader.node!.replica.log.isLeader);
  }),
  'newcomer outside the network': seamless(async (site) => {
    await scaleTo(site, 2);
    await scaleTo(site, site.choose('size', [1, 2, 3]));
    const next = site.start({ side: site.newId(), gossipsAcross: site.choose('gossipsAcross', [false, true]) });
    await site.sleep(25_000);
    next.gossipsAcross = false;
  }),
  'newcomer after a short visit': seamless(async (site) => {
    await scaleTo(site, 1);
    // It joins and leaves between two polls of the leader, and still proves the network.
    const [visitor] = await startReady(site, 1);
    await visitor!.stop();
    await site.sleep(takeoverMs);
    site.start({ side: site.newId() });
    await site.sleep(25_000);
  }),
  'deployment without UDP': seamless(async (site) => {
    site.pool.hasUdp = false;
    await startReady(site, 1);
    site.pool.hasUdp = true;
  }),
  'killed while draining': seamless(async (site) => {
    const old = await scaleTo(site, site.choose('size', [1, 2, 3]));
    await startReady(site, site.scheduler.pick([1, 2]));
    for (const { server } of old) server!.supervisor.expectKill();
    await site.sleep(5_000);
    for (const instance of old) instance.kill();
  }),
  async 'partition heals during an outage'(site) {
    if (site.maxAgeMs > 0) return undefined;
    const all = await scaleTo(site, site.choose('size', [2, 3]));
    site.move([all.find((instance) => instance !== leaderOf(site))!], site.newId());
    await site.sleep(10_000);
    for (const instance of all) instance.reach = 'down';
    await site.sleep(2 * takeoverMs);
    site.move(all, 0);
    const healedMs = site.scheduler.nowMs;
    await site.until('the cluster serves without the object store', 15_000, () => site.ledger.servedMs > healedMs);
    return 'nothing';
  },
  'one of two fails': seamless(async (site) => {
    const { scheduler, ledger } = site;
    for (let round = 0; round < 3; round++) {
      const lost = scheduler.pick(await scaleTo(site, 2));
      const how = scheduler.pick(['kill', 'isolate', 'pause'] as const);
      // If it leads, the survivor does not hear of this commit.
      await site.write(lost);
      if (how === 'kill') lost.kill();
      else if (how === 'pause') lost.process!.pause(100 * takeoverMs);
      else {
        lost.reach = 'down';
        site.move([lost], site.newId());
      }
      const lostMs = scheduler.nowMs;
      await site.until(`the survivor serves (${how})`, 4_000, () => ledger.servedMs > lostMs + 50);
      await site.sleep(scheduler.pick([0, 1_000, 6 * takeoverMs]));
      lost.reach = 'good';
      site.move([lost], 0);
      if (lost.process) lost.process.resume();
      else lost.start();
      await site.until('it is back', 20_000, () => lost.isReady);
    }
  }),
  'one of two stutters and dies': seamless(async (site) => {
    await scaleTo(site, 2);
    const sick = leaderOf(site);
    const pauseMs = site.scheduler.between(900, 1_500);
    sick.process!.pause(pauseMs);
    await site.sleep(pauseMs + site.scheduler.between(100, 400));
    sick.kill();
  }),
  async 'half of the voters killed'(site) {
    if (!site.isDurable) return undefined;
    const all = await scaleTo(site, 4);
    const leader = leaderOf(site);
    const [lagging, follower] = all.filter((instance) => instance !== leader);
    site.move([lagging!], site.newId());
    await site.write(leader);
    leader.kill();
    follower!.kill();
    site.move([lagging!], 0);
    // Otherwise the other survivor would upload its log in time, even if the wrong one failed over.
    for (const one of site.running) if (one !== lagging) one.reach = site.choose('store', ['good', 'down']);
    await site.sleep(4 * takeoverMs);
    return 'unknown';
  },
  async 'restart at new addresses'(site) {
    if (!site.isDurable) return undefined;
    const all = await scaleTo(site, site.choose('size', [2, 3, 3]));
    for (const one of all) one.kill();
    for (const one of all) {
      one.host = hostOf(site.newId());
      one.start();
    }
    return 'nothing';
  },
  async 'stale addresses'(site) {
    const old = site.running;
    for (const one of old) one.kill();
    // The last record now leads to an instance without a cluster, or to the reader itself.
    site.start({ host: old[0]!.host });
    await startReady(site, 2);
    return 'tail';
  },
  async 'blocked replication port'(site) {
    if (site.running.some(isProtected)) return undefined;
    const next = site.start({ side: site.newId(), gossipsAcross: true });
    await site.until('it takes over', 10 * takeoverMs, () => next.isReady);
    next.gossipsAcross = false;
    return 'nothing';
  },
};
