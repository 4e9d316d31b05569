import { largeEntryBytes } from '#raft';
import type { Episode } from './episodes.ts';
import type { Instance } from './instance.ts';
import type { Site } from './site.ts';
import { expectUndisturbed, expectWaits, failoverMs, keepServing, leaderOf, scaleTo, seamless } from './steps.ts';

/** What the nodes are doing when a fault meets them. */
export const kindsOfWork = ['none', 'ended script', 'large value', 'running script', 'slices'] as const;
export type Work = (typeof kindsOfWork)[number];

/** How long an announcement lasts if its node fails during the work, in milliseconds. */
export const announcedMs = 5_000;
/** The duration of a slow script, in milliseconds. */
const scriptMs = 300;

/** Blocks the event loop of an instance, as a script does that announces itself. */
export function runSlowScript({ node, process }: Instance, durationMs: number): void {
  node!.replica.log.announceBusy();
  process!.spend(durationMs);
}

/** Resolves when the work has just ended, or while it is running. */
export async function beBusy(site: Site, work: Work): Promise<void> {
  const leader = leaderOf(site);
  site.note(`work: ${work}`);
  if (work === 'slices') for (const instance of site.running) instance.maxApplyMs = 12;
  if (work === 'large value') await site.write(leader, largeEntryBytes);
  if (work === 'ended script' || work === 'running script') runSlowScript(leader, scriptMs);
  if (work !== 'ended script') return;
  await site.sleep(scriptMs);
  // The entries that have waited for the script belong to its work. Only after them does the leader announce the end.
  await site.write(leader);
}

/** Writes to the leader at short intervals, so that each write has its own entry. */
async function writeSteadily(site: Site, leader: Instance, count: number, intervalMs: number): Promise<void> {
  for (let left = count; left > 0; left--) {
    void site.write(leader);
    await site.sleep(intervalMs);
  }
}

/** Episodes that need a busy node at a certain moment. */
export const busyEpisodes: Readonly<Record<string, Episode>> = {
  /** The leader must take the vote from the dead voter, and not from the one that leaves. */
  'shutdown beside a dead voter': seamless(async (site) => {
    const work = site.choose('work', kindsOfWork);
    const all = await scaleTo(site, 3);
    const leader = leaderOf(site);
    const [dead, leaving] = all.filter((one) => one !== leader) as [Instance, Instance];
    dead.kill();
    await site.sleep(site.scheduler.between(2_500, 4_000));
    await beBusy(site, work);
    leader.application!.resetWaits();
    // An application takes a moment between SIGTERM and its end.
    leaving.node!.localNode.announce({ declinesVote: true });
    await site.sleep(1_000);
    await leaving.stop();
    await keepServing(site, [leader], 1, failoverMs);
    expectWaits([leader], failoverMs);
    expectUndisturbed([leader]);
  }),
  /** The changes of the voters are applied in the same batches as writes. */
  'changes of slow voters': seamless(async (site) => {
    const all = await scaleTo(site, 2);
    const leader = leaderOf(site);
    const second = all.find((one) => one !== leader)!;
    leader.maxApplyMs = second.maxApplyMs = 40;
    for (const voters of [1, 2, 1, 2, 1, 2]) {
      second.node!.localNode.announce({ declinesVote: voters === 1 });
      const hasChanged = (): boolean => {
        const { confState } = leader.node!.replica.log.status();
        return confState.voters.length === voters && confState.votersOutgoing.length === 0;
      };
      for (let left = 100; left > 0 && !hasChanged(); left--) await writeSteadily(site, leader, 5, 25);
      await site.until(`there are ${voters} voters`, failoverMs, hasChanged);
    }
    await site.sleep(1_000);
    second.kill();
    await keepServing(site, [leader], 1, failoverMs);
  }),
  /** The election timeout of a follower ends while it applies one long batch. */
  'backlog at the crash of the leader': seamless(async (site) => {
    await scaleTo(site, 2);
    const slow = site.start({ trailingEntries: 8 });
    await site.until('the third instance is ready', 10_000, () => slow.isReady);
    const all = await scaleTo(site, 3);
    const leader = leaderOf(site);
    const others = all.filter((one) => one !== leader);
    // It learns of all these commits at once.
    site.rewrite = (message) => (message.to === slow.folder.raftId ? { ...message, commit: 0 } : message);
    await writeSteadily(site, leader, 60, 10);
    slow.maxApplyMs = 60;
    site.rewrite = undefined;
    await site.sleep(100);
    leader.kill();
    await keepServing(site, others, 2, failoverMs + 60 * slow.maxApplyMs);
  }),
};
