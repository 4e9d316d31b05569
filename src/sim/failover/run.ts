import { SeededRandom } from '#base';
import type { DeploymentResult } from '../nodes/deployment.ts';
import { settle } from '../platform/turn.ts';
import { Scheduler } from '../scheduler.ts';
import { TraceLog } from '../trace.ts';
import { Violation } from '../violation.ts';
import { abandonedWrites } from './abandoned-writes.ts';
import { backupAheadOfDisk } from './ahead-of-disk.ts';
import { busyEpisodes } from './busy.ts';
import { type Case, type Choice, Choices } from './choices.ts';
import { withDiscovery } from './discovery-episodes.ts';
import { diskFaults } from './disk-faults.ts';
import { type Episode, type Loss, ordinary, special, storm } from './episodes.ts';
import { clientsOfFailedNode } from './failed-node.ts';
import { healthyAfterDeployments, promisedTolerance } from './fault-tolerance.ts';
import { type Instance, takeoverMs } from './instance.ts';
import { leaseEpisodes } from './lease-episodes.ts';
import { oneFault } from './one-fault.ts';
import { Period } from './period.ts';
import { Site } from './site.ts';
import { returnAfterTakeover, separateBackups } from './splits.ts';
import { voteEpisodes } from './vote-episodes.ts';

/** After the last fault, a cluster serves within this time, in milliseconds. */
const servesMs = 10_000 + 4 * takeoverMs;

/** These begin with one new instance that has a network, so random histories do not contain them. */
const staged: Readonly<Record<string, Episode>> = {
  'one fault': oneFault,
  'backup ahead of a disk': backupAheadOfDisk,
  'healthy after deployments': healthyAfterDeployments,
  ...busyEpisodes,
  ...leaseEpisodes,
  ...voteEpisodes,
};
export const episodes: Readonly<Record<string, Episode>> = {
  ...ordinary,
  ...special,
  ...withDiscovery,
  ...staged,
  storm,
};

/** These start their own instances, and have their own checks. */
export const stories: Readonly<Record<string, (site: Site) => Promise<void>>> = {
  'abandoned writes': abandonedWrites,
  'disk faults': diskFaults,
  'failed node': clientsOfFailedNode,
  promise: promisedTolerance,
  'separate backups': separateBackups,
  'return after a takeover': returnAfterTakeover,
};

export interface FailoverOptions extends SiteRunOptions {
  /** Plays only this episode, if the site allows it. Default: three random ones. */
  readonly episode?: string | undefined;
}

export interface SiteResult extends DeploymentResult {
  /** The choices that the seed has made. */
  readonly choices: readonly Choice[];
}

/**
 * Generates the history of an application with a backup, and checks the promises of docs/design/failover.md: somebody
 * serves, only one history goes on, no write is lost silently, and no command runs twice. The promise does not reject.
 */
export function simulateFailover(options: FailoverOptions): Promise<SiteResult> {
  const { episode = '' } = options;
  const given = {
    ...(episode in withDiscovery && { network: 'discovery' }),
    ...(episode in staged && { network: 'discovery', maxAgeMs: '0', expect: '1' }),
    ...(episode in stories && { network: 'peers', maxAgeMs: '0' }),
    ...(['abandoned writes', 'disk faults', 'failed node'].includes(episode) && { disk: 'true' }),
    ...options.case,
  };
  return simulateSite({ ...options, case: given }, stories[episode] ?? ((site) => live(site, options.episode)));
}

export interface SiteRunOptions {
  readonly seed: number;
  readonly case?: Case | undefined;
  readonly traceLines?: number;
}

/** Runs a story on a new site, until its end or the first violation. */
export async function simulateSite(options: SiteRunOptions, story: (site: Site) => Promise<void>): Promise<SiteResult> {
  await settle();
  const { seed, traceLines = 0 } = options;
  const [scheduler, trace] = [new Scheduler(new SeededRandom(seed)), new TraceLog(traceLines)];
  const choices = new Choices(scheduler, options.case ?? {});
  const site = new Site(scheduler, trace, choices);
  const fail = (error: Error): void =>
    error instanceof Violation ? site.fail(error.check, error.message) : site.fail('exception', String(error.stack));
  let isOver = false;
  story(site).then(() => (isOver = true), fail);
  try {
    do await settle();
    while (!isOver && !site.violation && scheduler.step(Number.POSITIVE_INFINITY));
  } catch (error) {
    fail(error as Error);
  }
  const { violation: found, counts, ledger } = site;
  for (const instance of site.instances) instance.process?.end();
  return {
    ...{ seed, digest: trace.digest(), trace: trace.lines() },
    choices: choices.made.filter(({ name }) => options.case?.[name] === undefined),
    violation: found && { check: found.check, message: found.message, atMs: scheduler.nowMs },
    summary: { counts, operations: ledger.operations, simulatedSeconds: scheduler.nowMs / 1_000 },
  };
}

async function live(site: Site, only: string | undefined): Promise<void> {
  const { scheduler } = site;
  const expect = site.hasPeers ? site.choose('expect', [1, 2, 2, 3, 3]) : 1;
  for (let left = expect; left > 0; left--) site.start({ expect });
  if (only !== undefined && (only in staged || only in withDiscovery))
    await site.until('all are ready', servesMs, () => site.serving.length === expect);
  else await recover(site, 'nothing', false);
  if (only !== undefined) return void (await play(site, only));
  for (let left = 3; left > 0; left--) {
    // Few sites allow the special episodes, so these get more tries.
    const allDiscover = site.usesDiscovery && !site.running.some(({ isAlone }) => isAlone);
    const kinds = [ordinary, special, ...(allDiscover ? [withDiscovery, withDiscovery] : [special, special])];
    const names = scheduler.chance(0.35) ? ['storm'] : kinds.flatMap(Object.keys);
    while (!(await play(site, scheduler.pick(names))));
  }
}

/** Returns false if the episode is not possible at this site. */
async function play(site: Site, name: string): Promise<boolean> {
  site.note(`episode: ${name}`);
  const { period } = site;
  const loss = await episodes[name]!(site);
  if (loss === undefined) return false;
  site.count(name);
  await recover(site, loss, name === 'storm');
  if (period.missedMessage && loss === 'nothing') throw new Violation('messages', period.missedMessage);
  return true;
}

/** Ends all faults. Then one cluster must serve and go on serving, with all instances that can reach it, and with the promised data. */
async function recover(site: Site, loss: Loss, wasStorm: boolean): Promise<void> {
  const { scheduler, ledger } = site;
  site.move(site.instances, 0);
  site.isIdle = false;
  site.rewrite = undefined;
  for (const one of site.instances) {
    one.reach = 'good';
    one.recordMs = 0;
    one.maxApplyMs = 0;
    if (one.folder.disk) one.folder.disk.capacityBytes = Number.POSITIVE_INFINITY;
    one.process?.resume();
  }
  await site.until('all stops end', servesMs, () => !site.instances.some((one) => one.process && one.isStopping));
  // Restarted instances wait for their `expect`, as the manual says.
  const areAllEmpty = (): boolean => !site.running.some(({ history, node }) => history || node?.isStandby);
  const addsInstance = wasStorm && areAllEmpty();
  if (addsInstance) site.start();
  const healedMs = scheduler.nowMs;
  const serves = (): boolean => ledger.servedMs > Math.max(healedMs, scheduler.nowMs - 1_000);
  const isSettled = (): boolean => {
    const { serving, running } = site;
    const isApart = serving.some(({ isAlone }) => isAlone);
    // A new instance that waits for its `expect` has no history.
    const waits = ({ isAlone, node, history }: Instance): boolean | undefined =>
      isAlone ? node?.isStandby : isApart && (node?.isStandby || history === undefined);
    return serves() && running.every((one) => serving.includes(one) || waits(one));
  };
  if (wasStorm && site.isDurable && site.hasPeers && !(await site.waitFor(servesMs, serves))) {
    site.count('operator');
    // Instances that restarted without the object store have only now found that their data is outdated.
    if (!addsInstance && areAllEmpty()) site.start();
    else await Promise.allSettled(site.running.map(({ node }) => node?.forceQuorum()));
  }
  await site.until('somebody serves', servesMs, serves);
  // An instance that was still starting may take over once more.
  let [writer, sinceMs] = [ledger.writer, scheduler.nowMs];
  await site.until('the writer stays, and has all instances', 2 * servesMs, () => {
    if (writer !== ledger.writer || !isSettled()) [writer, sinceMs] = [ledger.writer, scheduler.nowMs];
    return scheduler.nowMs - sinceMs > 1.25 * takeoverMs;
  });
  if (loss === 'nothing' && ledger.isLossTold) throw new Violation('lost-writes', 'a loss is reported without a crash');
  await site.rush();
  const works = ({ application }: Instance): boolean =>
    !application || Math.min(application.waitingSinceMs, application.heardMs) > healedMs;
  await site.until('all applications have their replies, and get messages', servesMs, () => site.serving.every(works));
  const { period } = site;
  site.period = new Period(scheduler, site.newId());
  await period.judge(scheduler.pick(site.serving).server!, site.database, loss === 'tail' && ledger.isLossTold);
  await ledger.checkData(scheduler.pick(site.serving), loss === 'tail');
  ledger.leased = undefined;
}
