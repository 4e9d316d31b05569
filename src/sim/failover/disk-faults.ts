import { Violation } from '../violation.ts';
import { DataDirectory } from './data-directory.ts';
import { checkSignals } from './health-signals.ts';
import type { Site } from './site.ts';

const settleMs = 14_000;
const volumeBytes = 64 * 1_048_576;

/** Fills, slows or stops the disks of some members, and checks the health signals during the fault and after it. */
export async function diskFaults(site: Site): Promise<void> {
  const size = site.choose('size', [1, 3, 5]);
  const fault = site.choose('fault', ['full log', 'full volume', 'slow', 'slow and busy', 'slow machine', 'hung']);
  // A leader on a slow machine has no node to fall behind.
  const [extents, roles] =
    fault === 'slow machine'
      ? [['one'], ['follower']]
      : [
          ['one', 'majority', 'all'],
          ['leader', 'follower'],
        ];
  const extent = site.choose('extent', size === 1 ? ['all'] : extents);
  const role = site.choose('role', extent === 'all' ? ['leader'] : roles);
  for (let left = size; left > 0; left--) {
    const folder = new DataDirectory(site.newId(), true);
    // A node measures only a finite volume. Otherwise, it notices a full disk when a write to its log fails.
    if (fault === 'full volume') folder.disk!.capacityBytes = volumeBytes;
    const instance = site.start({ settings: {}, backup: 'none', folder });
    await site.until('the new instance is ready', 30_000, () => instance.isReady);
  }
  const all = site.running;
  const count = { one: 1, majority: (size + 1) / 2 }[extent] ?? size;
  const victims = (role === 'leader' ? all : all.toReversed()).slice(0, count);
  await site.sleep(2_000);
  for (const victim of victims) {
    const { folder } = victim;
    if (fault === 'slow machine') victim.maxApplyMs = size === 1 ? 0 : 30;
    else if (fault === 'hung') folder.hangsUntilMs = site.scheduler.nowMs + 2 * settleMs;
    else if (fault === 'slow') folder.minSyncMs = 5_000;
    else if (fault === 'slow and busy') folder.minSyncMs = site.scheduler.between(2_000, 2_800);
    else folder.disk!.capacityBytes = 0;
  }
  // The current log file still has room.
  for (let left = fault === 'full log' ? 20 : 0; left > 0; left--) {
    void site.write(all[0]!, 10_000);
    await site.sleep(50);
  }
  // With few writes, a node applies ahead of its slow disk, and never falls behind.
  if (fault === 'slow and busy' || fault === 'slow machine') void site.keepWriting(all[0]!, settleMs + 8_000);
  await site.sleep(settleMs);
  await checkSignals(site);
  if (!all.some(({ isReady }) => isReady)) throw new Violation('status', 'a disk fault has made all nodes unready');

  for (const victim of victims) {
    const { folder } = victim;
    victim.maxApplyMs = 0;
    folder.minSyncMs = 0;
    folder.disk!.capacityBytes = volumeBytes;
  }
  await site.until('all signals recover', 60_000, () =>
    all.every(
      ({ isReady, status: { faultTolerance } }) => isReady && !faultTolerance?.outage && !faultTolerance?.warnings,
    ),
  );
}
