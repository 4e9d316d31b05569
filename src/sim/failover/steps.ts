import { Violation } from '../violation.ts';
import type { Episode } from './episodes.ts';
import { type Instance, takeoverMs } from './instance.ts';
import type { Site } from './site.ts';

/** The other instances serve within this time after a fault, in milliseconds. The requests to the object store add to it. */
export const failoverMs = 3_500;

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
  const agrees = ({ node }: Instance): boolean => node?.replica.status()?.confState.voters.length === voters;
  await site.until(`${count} instances have ${voters} voters`, 20_000, () => site.running.every(agrees));
  // The joint configuration ends.
  await site.sleep(500);
  return site.running;
}

export const leaderOf = (site: Site): Instance => site.running.find(({ node }) => node!.replica.log.isLeader)!;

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
  await site.until('it is a learner', 10_000, () => node!.replica.log.status().confState.voters.length === 1);
}

/** Returns those that serve, as soon as there are `count`. Throws a `Violation` after `withinMs`. */
export async function keepServing(
  site: Site,
  instances: readonly Instance[],
  count: number,
  withinMs: number,
): Promise<Instance[]> {
  const sinceMs = site.scheduler.nowMs + 50;
  const serves = ({ servedMs, application }: Instance): boolean =>
    servedMs > sinceMs && application!.waitingSinceMs > sinceMs;
  await site.until('the other instances serve', withinMs, () => instances.filter(serves).length >= count);
  return instances.filter(serves);
}

export function expectUndisturbed(instances: readonly Instance[]): void {
  for (const { id, application } of instances) {
    if (application!.disconnects > 0) throw new Violation('disturbed', `${id} has closed a connection`);
    if (application!.errors.length > 0) throw new Violation('disturbed', application!.errors[0]!);
  }
}

/** No request of these instances may have waited for longer since `Application.resetWaits`. */
export function expectWaits(instances: readonly Instance[], maxMs: number): void {
  for (const { id, application } of instances) {
    const waitMs = Math.round(application?.longestWaitMs ?? 0);
    if (waitMs > maxMs)
      throw new Violation('long-wait', `a request at ${id} has waited ${waitMs} ms; ${maxMs} are allowed`);
  }
}
