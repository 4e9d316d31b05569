import { Violation } from '../violation.ts';
import type { Episode } from './episodes.ts';
import { checkSignals } from './health-signals.ts';
import type { Instance, InstanceOptions } from './instance.ts';
import type { Site } from './site.ts';
import { seamless, startReady } from './steps.ts';

/** The status shows a fault within this time, and the cluster serves this soon after the failures. In milliseconds. */
const settleMs = 14_000;
const servesMs = 9_000;

type Flaw = (victim: Instance, site: Site) => void;

/** Faults that a cluster can live with. */
const flaws: Readonly<Record<string, Flaw>> = {
  none() {},
  crash: (victim) => victim.kill(),
  'hung disk'({ folder }, { scheduler }) {
    folder.hangsUntilMs = scheduler.nowMs + 1_000_000;
  },
  'lost store'(victim) {
    victim.reach = 'down';
  },
  'only one reaches the store'(victim, site) {
    for (const other of site.running) if (other !== victim) other.reach = 'down';
  },
  'store outage'(_, site) {
    for (const one of site.running) one.reach = 'down';
  },
  'mute to the leader'(victim, site) {
    site.connectionsOf(victim).cut(victim.folder.raftId, site.instances[0]!.folder.raftId);
  },
  'broken link'(victim, site) {
    const other = site.running.findLast((one) => one !== victim);
    if (other) site.connectionsOf(victim).cut(victim.folder.raftId, other.folder.raftId);
  },
};

/** Starts one instance after the other, without applications. The first one leads. */
export async function startCluster(site: Site, backups: readonly InstanceOptions['backup'][]): Promise<Instance[]> {
  for (const backup of backups) {
    const instance = site.start({ settings: {}, backup });
    await site.until('the new instance is ready', 30_000, () => instance.isReady);
  }
  return site.running;
}

/**
 * Gives a cluster up to two flaws, and reads its fault tolerance when it has settled. Then that many voters crash, and the others must
 * take writes. `enumerate` tries each combination of victims.
 */
export async function promisedTolerance(site: Site): Promise<void> {
  const size = site.choose('size', [2, 3, 5]);
  const backups = site.choose('backups', ['shared', 'none', 'one separate', 'one missing']);
  const last = ({ shared: undefined, none: 'none', 'one separate': 'separate', 'one missing': 'none' } as const)[
    backups
  ];
  const all = await startCluster(site, [...Array(size - 1).fill(backups === 'none' ? 'none' : undefined), last]);
  await site.sleep(2_000);
  const chosen = ['flaw', 'second flaw'].map((name) => site.choose(name, Object.keys(flaws)));
  flaws[chosen[0]!]!(all[site.choose('role', ['leader', 'follower']) === 'leader' ? 0 : 1]!, site);
  flaws[chosen[1]!]!(site.scheduler.pick(site.running), site);
  await site.sleep(settleMs);
  await checkSignals(site);
  await site.until('all ready nodes report the same figure', 5_000, () => figuresOf(site).size <= 1);
  const [promised = 0] = figuresOf(site);
  site.count(`promises ${promised}`);
  if (chosen.every((flaw) => flaw === 'none') && backups === 'shared') await expectHealthy(site);
  const serves = (sinceMs: number) => (one: Instance) => one.servedMs > sinceMs;
  if (promised === 0) return;
  const combinations = combinationsOf(site.running, promised);
  for (const victim of combinations[site.choose('victims', [...combinations.keys()])]!) victim.kill();
  // Not only at first, because the writer's lease can end later.
  await site.sleep(servesMs);
  if (!site.running.some(serves(site.scheduler.nowMs - 1_500)))
    throw new Violation('status', `the cluster has not survived the ${promised} failures that its status has promised`);
}

/** Deployments and scale-downs, in which the old instances shut down, or are killed at the end of their grace period. */
export const healthyAfterDeployments: Episode = seamless(async (site) => {
  const end = site.choose('end', ['shutdown', 'kill']);
  for (let left = 3; left > 0; left--) {
    const isScaleDown = site.running.length > 1 && site.scheduler.chance(0.4);
    const old = site.running.slice(isScaleDown ? 1 : 0);
    if (!isScaleDown) await startReady(site, site.scheduler.pick([1, 2, 3]));
    for (const { server } of old) server!.supervisor.expectKill();
    await site.sleep(end === 'kill' ? 5_000 : 0);
    await Promise.all(old.map((one) => (end === 'kill' ? one.kill() : one.stop())));
    await expectHealthy(site);
  }
});

/** All running instances must come to show the full fault tolerance for their number, and nothing that needs an operator. */
function expectHealthy(site: Site): Promise<void> {
  const { length } = site.running;
  const toleratedFailures = length === 2 ? 1 : Math.floor((Math.min(length, 5) - 1) / 2);
  const expected = JSON.stringify({ toleratedFailures, lostNodes: [] });
  const isHealthy = ({ isReady, status }: Instance): boolean =>
    isReady && status.servers.length === length && JSON.stringify(status.faultTolerance) === expected;
  return site.until('the status is healthy', 30_000, () => site.running.every(isHealthy));
}

function figuresOf(site: Site): Set<number | undefined> {
  const ready = site.running.filter(({ isReady }) => isReady);
  return new Set(ready.map(({ status }) => status.faultTolerance?.toleratedFailures));
}

function combinationsOf<Item>(items: readonly Item[], count: number): Item[][] {
  if (count === 0) return [[]];
  return items.flatMap((item, at) => combinationsOf(items.slice(at + 1), count - 1).map((rest) => [item, ...rest]));
}
