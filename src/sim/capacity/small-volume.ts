import { utf8 } from '#base';
import { type Command, CommandType, checkReply } from '#protocol';
import { DataDirectory } from '../failover/data-directory.ts';
import type { Site } from '../failover/site.ts';
import { Violation } from '../violation.ts';

const mib = 1_048_576;
const value = new Uint8Array(20_000);

/**
 * Writes more than a volume holds, while other files come and go. A cache must accept every write. A node that does not
 * evict must refuse only near its limit, keep its keys, and accept deletions.
 */
export async function fillSmallVolume(site: Site): Promise<void> {
  const { scheduler } = site;
  const evicts = scheduler.chance(0.6);
  const folder = new DataDirectory(site.newId(), true);
  const disk = folder.disk!;
  const volumeBytes = Math.round(scheduler.between(5.2, 6) * mib);
  disk.capacityBytes = volumeBytes;
  const settings = {
    ...(evicts && { eviction: 'sieve' as const }),
    ...(scheduler.chance(0.5) && { maxBytes: 20 * mib }),
  };
  const instance = site.start({ isAlone: true, folder, settings });
  site.isIdle = true;
  site.count(evicts ? 'cache on a small volume' : 'store on a small volume');
  const stats = () => instance.node!.replica.stateMachine.store.stats();
  const write = (command: Command) => instance.node!.replica.requests.write(command).then(checkReply);
  const stored: Uint8Array[] = [];

  for (const share of [1, evicts ? scheduler.between(0.7, 0.9) : 0.97]) {
    await site.until('the node is ready', 30_000, () => instance.isReady);
    disk.capacityBytes = Math.round(share * volumeBytes);
    for (let left = 160; left > 0; left--) {
      const key = utf8(`page ${site.newId()}`);
      try {
        await write({ type: CommandType.set, key, value, ttlMs: 0, flags: 0 });
        stored.push(key);
      } catch (error) {
        if (evicts || stats().liveBytes < 0.3 * volumeBytes)
          throw new Violation('volume', `at ${stats().liveBytes} bytes of data: ${error}`);
      }
      await site.sleep(scheduler.between(20, 100));
    }
    if (scheduler.chance(0.5)) continue;
    instance.kill();
    instance.start();
  }

  await site.until('the node is ready', 30_000, () => instance.isReady);
  // A missing key rejects.
  if (!evicts) for (const key of stored) await write({ type: CommandType.delete, key });
  disk.capacityBytes = 100 * mib;
  await site.until('the limit follows the enlarged volume', 10_000, () => stats().maxBytes >= 20 * mib);
}
