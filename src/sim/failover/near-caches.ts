import { goodNetwork } from '../network.ts';
import { ClientCalls } from '../nodes/calls.ts';
import { ChangeLog } from '../nodes/change-log.ts';
import { NearClient } from '../nodes/near-client.ts';
import { VirtualProcess } from '../platform/process.ts';
import type { Site } from './site.ts';

/**
 * Starts two clients whose near caches have leases. They reach all instances, also across a partition, and add their
 * requests to the history of the present period. The returned function ends them.
 */
export function startNearCaches(site: Site): () => void {
  const { scheduler } = site;
  const process = new VirtualProcess(scheduler, 1, 0);
  const world = {
    scheduler,
    history: site.period.history,
    log: new ChangeLog(() => scheduler.nowMs),
    longestLagMs: 0,
    members: () =>
      site.instances.map((one) => ({
        id: one.folder.raftId,
        process: one.process,
        node: one.application && one.server,
      })),
    quality: () => goodNetwork,
    note: () => {},
    counted: (event: string) => site.count(event),
    isQuiet: () => site.isIdle,
    nextClient: () => site.newId(),
    nextValue: () => String(site.newId()),
  };
  for (let left = 2; left > 0; left--)
    new NearClient(world, process, new ClientCalls(world, process), 'lease')
      .work(() => process.isEnded)
      .catch((error: Error) => site.fail('exception', String(error.stack)));
  return () => process.end();
}
