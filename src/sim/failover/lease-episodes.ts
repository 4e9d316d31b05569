import { Violation } from '../violation.ts';
import { runSlowScript } from './busy.ts';
import type { Episode } from './episodes.ts';
import { takeoverMs } from './instance.ts';
import { follow } from './one-fault.ts';
import { expectUndisturbed, isolate, leaderOf, scaleTo, seamless, withoutVote } from './steps.ts';

/** Episodes in which only the writer's lease keeps two clusters from serving, or in which it must not disturb one. */
export const leaseEpisodes: Readonly<Record<string, Episode>> = {
  async 'isolated voter'(site) {
    const { ledger, scheduler } = site;
    const sequel = site.choose('sequel', site.isDurable ? ['none', 'election', 'restart'] : ['none', 'election']);
    const all = await scaleTo(site, 2);
    const voter = leaderOf(site);
    await withoutVote(site, all.find((one) => one !== voter)!);
    await site.sleep(2 * takeoverMs);
    ledger.leased = ledger.writer;
    await site.rush();
    isolate(site, [voter]);
    await site.until('the learner takes over', 4 * takeoverMs, () => ledger.writer !== ledger.leased);
    if (sequel !== 'none') await follow(site, sequel, [voter]);
    await site.sleep(scheduler.between(2, 3) * takeoverMs);
    return 'tail';
  },
  async 'isolated majority'(site) {
    const { ledger, scheduler } = site;
    const outsideLeads = site.choose('outside', ['leader', 'follower']) === 'leader';
    const sequel = site.choose('sequel', ['none', 'election', 'restart']);
    const all = await scaleTo(site, 3);
    const outside = all.find((one) => (one === leaderOf(site)) === outsideLeads);
    const majority = all.filter((one) => one !== outside);
    await site.sleep(takeoverMs);
    ledger.leased = ledger.writer;
    await site.rush();
    isolate(site, majority);
    await site.sleep(scheduler.between(1, 4) * takeoverMs);
    if (sequel !== 'none') await follow(site, sequel, majority);
    await site.sleep(3 * takeoverMs);
    return site.isDurable ? 'nothing' : 'tail';
  },
  'outage long after a crash': seamless(async (site) => {
    const all = await scaleTo(site, site.choose('size', [2, 3]));
    site.scheduler.pick(all).kill();
    await site.sleep(5 * takeoverMs);
    for (const one of site.running) one.reach = 'down';
    await follow(site, 'election', site.running);
    await site.sleep(2 * takeoverMs);
  }),
  'lease that is confirmed': seamless(async (site) => {
    const all = await scaleTo(site, site.choose('size', [2, 3]));
    const leader = leaderOf(site);
    const { log } = leader.node!.replica;
    const { leaderTerm } = log;
    // As in a script that outlasts the lease. The followers expect the pause, and the object store is slow after it.
    site.bucket.latencyMs = 100;
    await site.rush();
    runSlowScript(leader, takeoverMs);
    // Each script waits behind the one before it, so some begin during the confirmation.
    const follower = all.find((one) => one !== leader)!;
    for (let left = 12; left > 0; left--) {
      follower.application!.sendScript();
      await site.sleep(takeoverMs / 10);
    }
    await site.sleep(takeoverMs);
    if (log.leaderTerm !== leaderTerm) throw new Violation('disturbed', 'an announced pause has caused an election');
    expectUndisturbed(all);
  }),
  'slow store': seamless(async (site) => {
    const all = await scaleTo(site, 2);
    site.bucket.latencyMs = 100;
    for (let left = 20; left > 0; left--) {
      const instance = site.scheduler.pick(all);
      const sentMs = site.scheduler.nowMs;
      await site.write(instance);
      if (instance.servedMs < sentMs || site.scheduler.nowMs - sentMs >= site.bucket.latencyMs)
        throw new Violation('disturbed', `a write at ${instance.id} has waited for the object store`);
      await site.sleep(site.scheduler.between(0, 500));
    }
  }),
};
