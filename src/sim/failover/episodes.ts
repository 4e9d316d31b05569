import { utf8 } from '#base';
import { LeaseView } from '#server/simulation';
import { Violation } from '../violation.ts';
import { type Instance, type InstanceOptions, takeoverMs } from './instance.ts';
import type { Site } from './site.ts';

/** What may be lost: `nothing`, and no event may say so; nothing, but the nodes cannot know that (`unknown`); or the `tail`. */
export type Loss = 'nothing' | 'unknown' | 'tail';

/** Begins with a site in which one cluster serves. Returns undefined if it is not possible there. */
export type Episode = (site: Site) => Promise<Loss | undefined>;

/** Time limit for a start, in milliseconds. */
const startMs = 10 * takeoverMs;

/** Whether the backup protects this instance from a newcomer that cannot join it. */
export function isProtected({ node }: Instance): boolean {
  return (
    node!.backup!.failover.facts().last?.hosts?.hasNetwork === true || node!.replica.log.otherMemberIds().length > 0
  );
}

/** Starts an instance that does not find the others, as with a late DNS. */
async function deploy(site: Site, options: InstanceOptions = {}): Promise<Instance> {
  // With discovery, it would wait for its network.
  const next = site.start({
    side: site.newId(),
    ...(site.usesDiscovery && options.side !== 0 && site.serving.some(isProtected) && { isAlone: true }),
    ...options,
  });
  await site.until(`${next.id} is ready`, startMs, () => next.isReady);
  return next;
}

const stopAll = (instances: readonly Instance[]): Promise<unknown> => Promise.all(instances.map((one) => one.stop()));
const linger = (site: Site, maxMs = 3_000): Promise<void> => site.sleep(site.scheduler.between(0, maxMs));
const single = ({ running }: Site): Instance | undefined => (running.length === 1 ? running[0] : undefined);

/** Ordinary days on a host. Each has one cause, so the manual tells exactly what it may cost. */
export const ordinary: Readonly<Record<string, Episode>> = {
  async deployment(site) {
    const old = site.running;
    await deploy(site, site.scheduler.chance(0.5) ? { side: 0 } : {});
    await linger(site);
    for (const one of old) await one.stop();
    return 'nothing';
  },
  async 'second instance'(site) {
    const old = site.serving;
    const next = await deploy(site);
    for (const { id, node, history } of old) {
      if (history === next.history) continue;
      const read = await node!.replica.requests.readMany([utf8('any')]).catch(() => undefined);
      if (read) throw new Violation('two-clusters', `${id} serves reads after it has handed over the backup`);
    }
    await linger(site);
    return 'nothing';
  },
  async 'one-off command'(site) {
    const command = await deploy(site, { isAlone: true });
    await linger(site);
    await command.stop();
    const stoppedMs = site.scheduler.nowMs;
    await site.until('an old instance resumes', takeoverMs, () => site.ledger.servedMs > stoppedMs);
    return 'nothing';
  },
  async 'failed deployment'(site) {
    const next = site.start({ isAlone: true });
    await linger(site, site.scheduler.pick([500, 1_500, 5_000]));
    next.kill();
    return 'tail';
  },
  async 'slow last upload'(site) {
    const old = site.serving;
    for (const one of old) one.recordMs = 1.5 * takeoverMs;
    await deploy(site);
    return 'nothing';
  },
  async 'wrong clock'(site) {
    const wrong = await deploy(site, { isAlone: true, wallAheadMs: site.scheduler.pick([-30, 30]) * 86_400_000 });
    await linger(site);
    await wrong.stop();
    return 'nothing';
  },
  async 'long pause'(site) {
    const paused = site.running;
    for (const { process } of paused) process!.pause(100 * takeoverMs);
    // A record names 16 predecessors.
    for (let left = site.choose('takeovers', [0, 0, 17]); left > 0; left--)
      await (await deploy(site, { isAlone: true })).stop();
    await deploy(site);
    return 'tail';
  },
  async 'writer without storage'(site) {
    if (site.standbys.length === 0) await deploy(site, { isAlone: true });
    await site.sleep(takeoverMs);
    const { ledger } = site;
    ledger.leased = ledger.writer;
    for (const one of site.serving) one.reach = 'down';
    await site.until('a standby resumes', 3 * takeoverMs, () => ledger.writer !== ledger.leased);
    await linger(site);
    return 'tail';
  },
  async 'crash beside two standbys'(site) {
    for (let left = 2; left > 0; left--) await deploy(site, { isAlone: true });
    await site.sleep(takeoverMs);
    for (const one of site.serving) one.kill();
    // The last probe of one standby is slow, so the next thing that it reads is a record of another one.
    const late = site.scheduler.pick(site.standbys);
    await site.sleep(site.scheduler.between(0.7, 1) * takeoverMs);
    late.reach = 'slow';
    await site.until('a standby resumes', 3 * takeoverMs, () => site.serving.length > 0);
    const successor = site.serving[0]!;
    late.reach = 'good';
    if (await site.waitFor(2 * takeoverMs, () => successor.node?.isStandby === true))
      throw new Violation('two-clusters', 'a second standby replaces the one that has just resumed');
    return 'tail';
  },
  async 'storage outage'(site) {
    await stopAll(site.standbys);
    await site.sleep(2 * takeoverMs);
    for (const one of site.running) one.reach = 'down';
    await site.sleep(1.5 * takeoverMs);
    const serves = site.scheduler.nowMs - site.ledger.servedMs < 2_000;
    if (serves && site.maxAgeMs > 0) throw new Violation('lost-writes', 'writes go on beyond the maximum age');
    if (!serves && site.maxAgeMs === 0) throw new Violation('liveness', 'the storage stops writes without a standby');
    return 'nothing';
  },
};

/** The same for episodes that need a certain number of instances, or disks. */
export const special: Readonly<Record<string, Episode>> = {
  async 'replaced while frozen'(site) {
    const only = single(site);
    if (!only) return undefined;
    const { ledger } = site;
    const process = only.process!;
    const { leaseTable, log } = only.node!.replica;
    log.renewLease();
    await site.sleep(2 * takeoverMs);
    ledger.leased = ledger.writer;
    only.reach = site.choose('store', ['good', 'down']);
    const next = site.start({ side: site.newId() });
    const how = site.choose('freeze', ['pause', 'sleep', 'throttle']);
    if (how === 'throttle') only.reach = 'down';
    else process[how](100 * takeoverMs);
    for (let left = 30; left > 0 && !next.isReady; left--) {
      process.pause(0.4 * takeoverMs);
      await site.sleep(0.4 * takeoverMs + 1);
    }
    // Requests and the reads of other threads come before any timer of the node.
    process.resume();
    if (new LeaseView(leaseTable.memory, process.clock, () => {}).checkOpen())
      throw new Violation('two-clusters', `${only.id} allows accelerated reads after it was replaced (${how})`);
    void site.write(only);
    await linger(site);
    return 'tail';
  },
  async 'one-off command after a crash'(site) {
    const only = single(site);
    if (!only || !site.isDurable) return undefined;
    await site.write(only);
    only.kill();
    const command = site.start({ lacksVolume: true, isAlone: only.isAlone });
    await site.sleep(4 * takeoverMs);
    if (command.isReady) throw new Violation('lost-writes', `${command.id} has discarded the volume of ${only.id}`);
    const isVolumeGone = site.choose('isVolumeGone', [false, false, true]);
    if (isVolumeGone) site.start({ isAlone: true });
    else only.start();
    if (!isVolumeGone) await site.until('the command runs', startMs, () => command.isReady);
    await command.stop();
    return isVolumeGone ? 'tail' : 'nothing';
  },
  async 'route during a handover'(site) {
    if (!site.hasPeers || site.usesDiscovery || !single(site)) return undefined;
    const state = site.choose('state', ['claiming', 'member']);
    const next = site.start({ side: site.newId() });
    await site.until(`it is ${state}`, startMs, () => next.node!.backup!.failover.state.name === state);
    site.move([next], 0);
    await site.until(`${next.id} is ready`, startMs, () => next.isReady);
    return 'nothing';
  },
  async 'stalled last upload'(site) {
    const only = single(site);
    if (!only) return undefined;
    only.reach = 'stalls';
    await Promise.race([only.stop(), site.sleep(5_000)]);
    only.kill();
    await deploy(site);
    return 'nothing';
  },
  async 'deleted objects'(site) {
    const only = single(site);
    if (!only) return undefined;
    const folder = site.choose('prefix', ['', 'log', 'parts', 'snapshots']);
    for (const name of [...site.bucket.objects.keys()]) if (name.startsWith(folder)) site.bucket.objects.delete(name);
    await linger(site);
    await only.stop();
    await deploy(site);
    return 'nothing';
  },
  async 'one of two killed'(site) {
    const pair = site.serving;
    if (
      site.usesDiscovery ||
      pair.length !== 2 ||
      site.running.length !== 2 ||
      pair[0]!.node!.replica.log.otherMemberIds().length !== 1
    )
      return undefined;
    const [killed, { writer }] = [site.scheduler.pick(pair), site.ledger];
    // If it leads, the survivor does not hear of this commit.
    await site.write(killed);
    killed.kill();
    if (site.scheduler.chance(0.5)) site.start({ expect: 2 });
    const killedMs = site.scheduler.nowMs;
    await site.until('the survivor serves', 3_000, () => site.ledger.servedMs > killedMs);
    if (site.ledger.writer !== writer) throw new Violation('liveness', 'the survivor of two has restored the backup');
    return 'nothing';
  },
  async 'takeover at a minority'(site) {
    if (site.serving.length < 3 || site.serving[0]!.node!.replica.log.otherMemberIds().length >= site.serving.length)
      return undefined;
    const apart = site.scheduler.pick(site.serving);
    site.move([apart], site.newId());
    site.isIdle = site.scheduler.chance(0.5);
    await site.sleep(4_000);
    const [answer] = await Promise.allSettled([apart.node!.forceQuorum()]);
    if (answer.status === 'fulfilled') throw new Violation('two-clusters', `${apart.id} goes on beside its majority`);
    return 'nothing';
  },
  async 'copied folder'(site) {
    const only = single(site);
    if (!only?.isAlone || !site.isDurable) return undefined;
    site.isIdle = site.scheduler.chance(0.5);
    await linger(site);
    const folder = await only.folder.copy();
    await linger(site);
    site.start({ folder });
    await site.sleep(2 * takeoverMs);
    return 'tail';
  },
  async 'disk behind its backup'(site) {
    const only = single(site);
    if (!only?.isAlone || !site.isDurable) return undefined;
    const folder = await only.folder.copy();
    await site.sleep(2_500);
    only.kill();
    only.folder = folder;
    // Without the storage, it writes other entries at the same indexes.
    only.reach = site.choose('store', ['good', 'down']);
    only.start();
    await linger(site, 6_000);
    return 'tail';
  },
};

/** Several faults at random moments, each of which meets the effects of the others. */
export async function storm(site: Site): Promise<Loss> {
  const { scheduler } = site;
  const faults: Readonly<Record<string, (one: Instance) => unknown>> = {
    start: () => site.running.length < 5 && site.start({ side: scheduler.pick([0, 0, 1]) }),
    stop: (one) => one.stop(),
    kill: (one) => one.kill(),
    restart: (one) => {
      one.kill();
      one.start();
    },
    pause: ({ process }) => process!.pause(scheduler.between(0, 3 * takeoverMs)),
    partition: (one) => site.move([one], scheduler.pick([0, 1, 2])),
    storage: (one) => {
      const reach = scheduler.pick(['good', 'slow', 'lossy', 'down'] as const);
      for (const hit of scheduler.chance(0.3) ? site.running : [one]) hit.reach = reach;
      site.note(`the storage is ${site.running.map(({ id, reach }) => `${reach} for ${id}`).join(', ')}`);
    },
    takeover: ({ node, process }) => process!.post(() => node?.forceQuorum().catch(() => {})),
    snapshot: ({ node, process }) => process!.post(() => Promise.allSettled([(async () => node?.backup?.save())()])),
    idleness: () => (site.isIdle = !site.isIdle),
  };
  for (let left = 3 + scheduler.below(8); left > 0; left--) {
    if (site.running.length === 0) site.start();
    const [name, one] = [scheduler.pick(['start', 'storage', ...Object.keys(faults)]), scheduler.pick(site.running)];
    site.note(`fault: ${name} at ${one.id}`);
    faults[name]!(one);
    await linger(site, scheduler.pick([300, 2_000, 8_000]));
  }
  return 'tail';
}
