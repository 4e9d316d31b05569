/**
 * A seeded model of slow disks, stalls and bursts (docs/design/protocols.md#overload). The nodes, their Redis
 * connections and the gRPC server are real. The clients, links, disks and CPU time are modelled.
 */
import { SeededRandom } from '#base';
import { ask } from '../platform/ask.ts';
import type { ScriptedMember } from '../scripted/cluster.ts';
import { encodeCommand } from './clients.ts';
import { type Outcome, type Protocol, Site, type SiteOptions } from './site.ts';

/** The timeout that the manual recommends. */
const timeoutMs = 1_500;
const scriptMs = 700;

export interface KeepingUpResult {
  readonly options: SiteOptions;
  /** Describes how the node has slowed its clients or lost a write, if it has. */
  readonly violation: string | undefined;
}

export interface RecoveryResult {
  readonly options: SiteOptions;
  /** The time from the end of the disturbance until the last late request was sent. Infinite if a backlog remains. */
  readonly recoveryMs: number;
  readonly timeouts: number;
}

function chooseOptions(seed: number, writeMs: number, syncsMs: readonly number[], maxValueBytes = 100): SiteOptions {
  const random = new SeededRandom(seed);
  const syncMs = syncsMs[seed % syncsMs.length]!;
  return {
    seed,
    writeMs,
    syncMs,
    valueBytes: [20, maxValueBytes][random.below(2)]!,
    linkMs: [0.1, 2, 40][random.below(3)]!,
  };
}

/** A write can wait for the earlier batch of its connection, and each batch for earlier syncs on two nodes. */
const latencyLimitMs = ({ syncMs, linkMs }: SiteOptions): number => 6 * syncMs + 2 * linkMs + 250;

const isLate = ({ hasSucceeded, latencyMs }: Outcome, limitMs: number): boolean => !hasSucceeded || latencyMs > limitMs;

/**
 * The cluster has enough CPU time, and no client times out. Each write must then be as fast as the disk and the link allow,
 * despite readers, a slow script, and clients that leave without their replies.
 */
export function simulateSlowDisk(seed: number): Promise<KeepingUpResult> {
  const options = chooseOptions(seed, 0.02, [5, 100, 600]);
  const site = new Site(options);
  const { scheduler, members } = site.cluster;
  const limitMs = latencyLimitMs(options);
  return site.run(async () => {
    const member = scheduler.pick(members);
    const open = (protocol: Protocol, count: number) =>
      Array.from({ length: count }, () => site.openClient(member, protocol, limitMs + 2 * scriptMs));
    const loads = [
      site.load(open('redis', scheduler.pick([1, 4, 30])), 100, 1, 12_000),
      site.load(open('grpc', scheduler.pick([1, 4])), 100, 1, 12_000),
      site.load(open('redis', 1), scheduler.pick([0, 100]), 0, 12_000),
    ];
    await site.cluster.sleep(1_000);
    const expectedCount = leaveEarly(site, member);
    await site.cluster.sleep(scheduler.between(0, 3_000));
    const scriptAtMs = site.nowMs;
    member.process.post(() => {
      member.node.replica.log.announceBusy();
      member.process.spend(scriptMs);
    });
    await Promise.all(loads);
    await site.cluster.sleep(limitMs);
    const count = Number(await ask(member.node.connect(), 'incrby', 'count', '0'));
    const meetsScript = ({ sentAtMs }: Outcome): boolean => Math.abs(sentAtMs - scriptAtMs) < limitMs + scriptMs;
    const late = site.outcomes.find((outcome) => isLate(outcome, limitMs + (meetsScript(outcome) ? scriptMs : 0)));
    const violations = [
      late && `a request has taken longer than ${limitMs} ms: ${JSON.stringify(late)}`,
      site.unfinishedCount > 0 && `${site.unfinishedCount} requests have not finished`,
      count !== expectedCount && `${count} of ${expectedCount} writes of departed clients were applied`,
    ];
    return { options, violation: violations.find(Boolean) || undefined };
  });
}

/** Connects clients that do not wait for their replies. Returns the number of increments that must be applied. */
function leaveEarly(site: Site, member: ScriptedMember): number {
  const increments = encodeCommand('INCR', 'count').repeat(20);
  const largeWrites = encodeCommand('SET', 'large', 'v'.repeat(130)).repeat(900);
  for (let count = 0; count < 4; count++) {
    site.connect(member, 'redis').resume().end(increments);
    const closing = site.connect(member, 'redis');
    closing.write(increments, () => closing.destroy());
  }
  // The node stops reading from these senders, so it sees their departure late.
  site
    .connect(member, 'redis')
    .resume()
    .end(largeWrites + increments);
  const stalled = site.connect(member, 'redis');
  stalled.write(largeWrites, () => stalled.destroy());
  return 9 * 20;
}

/** The disks stall once, so that all Redis clients time out, although the cluster has enough CPU time. */
export function simulateStall(seed: number): Promise<RecoveryResult> {
  const options = chooseOptions(seed, 0.02, [5, 100, 400]);
  const site = new Site(options);
  const { scheduler, members } = site.cluster;
  return site.run(async () => {
    const member = scheduler.pick(members);
    const clients = Array.from({ length: scheduler.pick([1, 4, 30]) }, () =>
      site.openClient(member, 'redis', timeoutMs),
    );
    const load = site.load(clients, 200, 1, 34_000);
    await site.cluster.sleep(2_000);
    for (const one of members) one.syncMs = 2_000;
    await site.cluster.sleep(options.syncMs + 100);
    for (const one of members) one.syncMs = options.syncMs;
    const endMs = site.nowMs + 2_000;
    await load;
    return recoveryOf(site, endMs, latencyLimitMs(options));
  });
}

/** A cluster on slow machines gets a quarter of its capacity, and three times its capacity for 5 s. */
export function simulateBurst(seed: number, protocol: Protocol): Promise<RecoveryResult> {
  const options = chooseOptions(seed, 2, [0, 5], 1_000);
  const site = new Site(options);
  const { members } = site.cluster;
  const capacity = protocol === 'redis' ? 600 : 300;
  return site.run(async () => {
    const clients = Array.from({ length: 30 }, (_, at) => site.openClient(members[at % 3]!, protocol, timeoutMs));
    const load = site.load(clients, capacity / 4, 0.5, 70_000);
    await site.cluster.sleep(2_000);
    await site.load(clients, 2.75 * capacity, 0.5, 5_000);
    const endMs = site.nowMs;
    await load;
    return recoveryOf(site, endMs, timeoutMs);
  });
}

async function recoveryOf(site: Site, endMs: number, limitMs: number): Promise<RecoveryResult> {
  await site.cluster.sleep(limitMs);
  const lastMs = site.outcomes.reduce((ms, one) => (isLate(one, limitMs) ? Math.max(ms, one.sentAtMs) : ms), endMs);
  const recoveryMs = site.unfinishedCount > 0 ? Number.POSITIVE_INFINITY : Math.round(lastMs - endMs);
  return { options: site.options, recoveryMs, timeouts: site.timeouts };
}
