import { Violation } from '../violation.ts';
import { announcedMs, beBusy, kindsOfWork } from './busy.ts';
import type { Loss } from './episodes.ts';
import { type Instance, takeoverMs } from './instance.ts';
import { startNearCaches } from './near-caches.ts';
import type { Site } from './site.ts';
import { expectUndisturbed, expectWaits, failoverMs, isolate, keepServing, leaderOf, scaleTo } from './steps.ts';

/** Longer than any episode, in milliseconds. */
const foreverMs = 1_000_000;
/** After a restart as the second fault, the backup may have to be restored within this time, in milliseconds. */
const restoreMs = 10_000 + 4 * takeoverMs;

type Fault = (victim: Instance, site: Site) => unknown;

const ofProcess: Readonly<Record<string, Fault>> = {
  kill: (victim) => victim.kill(),
  stop: (victim) => victim.stop(),
  pause: ({ process }) => process!.pause(foreverMs),
  sleep: ({ process }) => process!.sleep(foreverMs),
  'lost store': (victim) => (victim.reach = 'down'),
};

const ofNetwork: Readonly<Record<string, Fault>> = {
  isolation: (victim, site) => isolate(site, [victim]),
  partition: (victim, site) => site.move([victim], site.newId()),
  deafness(victim, site) {
    for (const { folder } of site.running) site.connectionsOf(victim).cut(folder.raftId, victim.folder.raftId);
  },
};

const ofDisk: Readonly<Record<string, Fault>> = {
  'power failure': (victim) => victim.cutPower(),
  'hung disk': ({ folder }, { scheduler }) => (folder.hangsUntilMs = scheduler.nowMs + 3 * takeoverMs),
  'full disk'({ folder: { disk } }, site) {
    disk!.capacityBytes = disk!.usedBytes;
    // They use up the files that the log has allocated.
    for (let left = 5; left > 0; left--) void site.write(leaderOf(site), 30_000);
  },
};

/**
 * One fault at one of one to three instances, which are idle or busy. From two instances on, the others keep serving on the same connections,
 * and nothing is lost. While the fault lasts, a restart or an election may follow.
 */
export async function oneFault(site: Site): Promise<Loss> {
  const { scheduler, ledger } = site;
  const size = site.choose('size', [1, 2, 3]);
  const faults = { ...ofProcess, ...(size > 1 && ofNetwork), ...(site.isDurable && ofDisk) };
  const role = site.choose('role', size > 1 ? ['leader', 'follower'] : ['leader']);
  const fault = site.choose('fault', Object.keys(faults));
  const sequel = site.choose('sequel', size > 1 ? ['none', 'restart', 'election'] : ['none', 'restart']);
  const work = site.choose('work', kindsOfWork);
  const all = await scaleTo(site, size);
  site.bucket.latencyMs = site.choose('storeMs', [0, 100]);
  const victim = role === 'leader' ? leaderOf(site) : all.find((one) => one !== leaderOf(site))!;
  let others = all.filter((one) => one !== victim);
  // In memory, a restart is the loss of a second log.
  const mayLose = !site.isDurable && (sequel === 'restart' || (size === 1 && fault === 'kill'));
  const stopNearCaches = size > 1 && !mayLose ? startNearCaches(site) : undefined;
  const { writer } = ledger;
  ledger.leased = writer;
  await site.sleep(scheduler.between(1_000, 2_000));
  await beBusy(site, work);
  await site.rush();
  for (const { application } of all) application!.resetWaits();
  site.note(`fault: ${fault} at ${victim.id}`);
  faults[fault]!(victim, site);
  // If both of two instances reach the object store, either may get its vote.
  const isTie = size === 2 && (fault === 'partition' || fault === 'deafness');
  // The followers cannot tell a leader that has failed during its script from one that still runs it.
  const unfinishedMs = work === 'running script' ? announcedMs : 0;
  const maxWaitMs = failoverMs + 5 * site.bucket.latencyMs + unfinishedMs;
  if (size > 1) others = await keepServing(site, isTie ? all : others, size - 1, maxWaitMs);
  await site.sleep(scheduler.between(0, takeoverMs));
  if (sequel === 'none') expectUndisturbed(others);
  else await follow(site, sequel, size > 1 ? others : all);
  await site.sleep(scheduler.between(0, 3 * takeoverMs));
  expectWaits(others, sequel === 'restart' ? restoreMs : maxWaitMs);
  if (size === 1 && victim.isStopping && victim.process)
    await site.until('the only instance has stopped', 3 * takeoverMs, () => !victim.process);
  if (!victim.process) victim.start();
  scheduler.after(2_000, () => stopNearCaches?.());
  if (size > 1 && !mayLose && ledger.writer !== writer) throw new Violation('liveness', 'the cluster was replaced');
  return mayLose ? 'tail' : 'nothing';
}

/** The restart of the leader among these instances, or an election. */
export async function follow(
  site: Site,
  sequel: 'restart' | 'election',
  instances: readonly Instance[],
): Promise<void> {
  const leader = instances.find(({ node }) => node?.replica.log.isLeader) ?? instances[0]!;
  await site.rush();
  site.note(`sequel: ${sequel} at ${leader.id}`);
  if (sequel === 'election') return leader.hearOfLaterTerm();
  leader.kill();
  leader.start();
}
