import { Violation } from '../violation.ts';
import type { Episode } from './episodes.ts';
import { leaderOf, scaleTo } from './steps.ts';

/**
 * A leader with a slow disk uploads entries that are not in its own log. Then it loses power, alone or with the others. After its
 * restart, it must not take its disk for an old copy.
 */
export const backupAheadOfDisk: Episode = async (site) => {
  const { scheduler, ledger } = site;
  if (!site.isDurable) return undefined;
  const extent = site.choose('extent', ['leader', 'all']);
  const all = await scaleTo(site, 3);
  const { writer } = ledger;
  const leader = leaderOf(site);
  const { folder } = leader;
  // Slow syncs, unlike hung ones, cause no handover.
  folder.minSyncMs = 900;
  await site.sleep(scheduler.between(1_000, 4_000));
  const { id, appliedIndex, progress } = leader.node!.replica.log.status();
  if (progress.some((member) => member.id === id && member.matchIndex < appliedIndex)) site.count('ahead of its disk');
  const victims = extent === 'all' ? all : [leader];
  for (const victim of victims) victim.cutPower();
  folder.minSyncMs = 0;
  await site.sleep(scheduler.between(10, 500));
  for (const victim of victims) victim.start();
  await site.until('all serve again', 30_000, () => site.serving.length === all.length);
  if (ledger.writer !== writer) throw new Violation('liveness', 'the cluster was replaced');
  return 'nothing';
};
