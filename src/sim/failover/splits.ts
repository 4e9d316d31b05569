import { utf8 } from '#base';
import { CommandType } from '#protocol';
import { Violation } from '../violation.ts';
import { startCluster } from './fault-tolerance.ts';
import { type Instance, takeoverMs } from './instance.ts';
import type { Site } from './site.ts';

/* Mistakes of an operator that could leave two clusters with the same id. */

/** Each machine has its own backup directory, and each has written to it as the leader. Then the network splits. */
export async function separateBackups(site: Site): Promise<void> {
  const all = await startCluster(site, Array(site.choose('size', [2, 3])).fill('separate'));
  for (const [at, next] of all.slice(1).entries()) {
    await all[at]!.node!.replica.log.transferLeadership(next.folder.raftId);
    await site.sleep(4_000);
  }
  const isWarned = ({ status }: Instance): boolean => /is not shared/.test(String(status.faultTolerance?.warnings));
  const wasWarned = all.every(isWarned);
  const apart = site.choose('role', ['leader', 'follower']) === 'leader' ? all.at(-1)! : all[0]!;
  site.move([apart], site.newId());
  const restarts = site.isDurable && site.choose('restarts', [false, true]);
  if (restarts) {
    apart.kill();
    apart.start();
  }
  await site.sleep(10_000 + 2 * takeoverMs);
  const sides = new Set(all.filter(({ servedMs }) => servedMs > site.scheduler.nowMs - 2_000).map(({ side }) => side));
  if (sides.size > 1) throw new Violation('two-clusters', 'both sides of a partition take writes');
  if (sides.size === 0 && !restarts) throw new Violation('liveness', 'neither side of a partition takes writes');
  if (!wasWarned) throw new Violation('status', 'a node does not report the separate backups');
  site.move(all, 0);
  await expectWrites(site, all);
  await site.ledger.checkData(apart, false);
}

/** The majority that a takeover has abandoned continues behind a partition, which then heals. */
export async function returnAfterTakeover(site: Site): Promise<void> {
  const size = site.choose('size', [3, 5]);
  const all = await startCluster(site, Array(size).fill('none'));
  const survivors = all.slice(0, size >> 1);
  const abandoned = all.slice(size >> 1);
  const side = site.newId();
  site.move(abandoned, side);
  await site.sleep(5_000);
  await site.scheduler.pick(survivors).node!.forceQuorum();
  const key = utf8('written after the takeover');
  await survivors[0]!.node!.replica.requests.write({ type: CommandType.set, key, value: key, ttlMs: 0, flags: 0 });
  const meanwhile = site.choose('meanwhile', ['elections', 'new members', ...(site.isDurable ? ['restart'] : [])]);
  if (meanwhile === 'new members') {
    survivors.push(site.start({ settings: {}, backup: 'none' }));
    abandoned.push(site.start({ settings: {}, backup: 'none', side }));
  }
  for (const one of meanwhile === 'restart' ? all : []) {
    one.kill();
    one.start();
  }
  for (let left = meanwhile === 'elections' ? 3 : 0; left > 0; left--) {
    for (const one of abandoned) one.hearOfLaterTerm();
    await site.sleep(2_000);
  }
  await expectWrites(site, site.running);
  site.mayBeAbandoned = abandoned;
  site.move(site.instances, 0);
  await site.until('the abandoned nodes stop', 60_000, () => abandoned.every(({ process }) => !process));
  if (site.isDurable) {
    site.move(abandoned, side);
    for (const one of abandoned) one.start();
    await site.until('they do not start again', 2_000, () => abandoned.every(({ process }) => !process));
  }
  await expectWrites(site, survivors);
  for (const { id, node, status } of survivors) {
    const [found] = await node!.replica.requests.readMany([key]);
    if (!found) throw new Violation('lost-writes', `${id} has lost a write that followed the takeover`);
    if (status.servers.length !== survivors.length) throw new Violation('members', 'an abandoned node is a member');
  }
}

function expectWrites(site: Site, instances: readonly Instance[]): Promise<void> {
  const sinceMs = site.scheduler.nowMs;
  return site.until('they take writes', 45_000, () => instances.every(({ servedMs }) => servedMs > sinceMs));
}
