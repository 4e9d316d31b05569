import { Violation } from '../violation.js';
import type { Episode } from './episodes.js';
import { type Instance, takeoverMs } from './instance.js';
import type { Site } from './site.js';

export async function startReady(site: Site, count: number): Promise<Instance[]> {
  const started = Array.from({ length: count }, () => site.start());
  await site.until('the new instances are ready', 10 * takeoverMs, () => started.every(({ isReady }) => isReady));
  return started;
}

/** Scales to this many instances, and waits until the cluster has the right number of voters. */
export async function scaleTo(site: Site, count: 1 | 2 | 3 | 4): Promise<Instance[]> {
  while (site.running.length > count) await site.scheduler.pick(site.running).stop();
  await startReady(site, count - site.running.length);
  const voters = count;
  const agrees = ({ node }: Instance): boolean => node?.group.status()?.confState.voters.length === voters;
  await site.until(`${count} instances have ${voters} voters`, 20_000, () => site.running.every(agrees));
  // The joint configuration ends.
  await site.sleep(500);
  return site.running;
}

export const leaderOf = (site: Site): Instance => site.running.find(({ node }) => node!.group.log.isLeader)!;

/** For an episode in which the same cluster must keep serving, without a handover or a failover. */
export const seamless =
  (run: (site: Site) => Promise<unknown>): Episode =>
  async (site) => {
    const { writer } = site.ledger;
    await run(site);
    const endMs = site.scheduler.nowMs;
    await site.until('the cluster still serves', 3_000, () => site.ledger.servedMs > endMs);
    if (site.ledger.writer !== writer) throw new Violation('liveness', 'a healthy cluster was replaced');
    return 'nothing';
  };

/** These instances reach each other, but neither the others nor the object store. */
export function isolate(site: Site, instances: readonly Instance[]): void {
  for (const instance of instances) instance.reach = 'down';
  site.move(instances, site.newId());
}

/** Makes one of two instances a learner, as SIGTERM does. */
export async function withoutVote(site: Site, { node }: Instance): Promise<void> {
  node!.localNode.announce({ declinesVote: true });
  await site.until('it is a learner', 10_000, () => node!.group.log.status().confState.voters.length === 1);
}
