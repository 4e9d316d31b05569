import { gossipPort } from '../platform/pool.ts';
import { Violation } from '../violation.ts';
import type { Fleet } from './fleet.ts';
import { hostOf } from './layout.ts';

/**
 * A new instance has the address of one node of each cluster, and so brings them together. The older cluster answers
 * later. Throws a `Violation` if a node of the younger cluster goes on. A node of the older one must never stop.
 */
export async function meet(older: Fleet, younger: Fleet): Promise<void> {
  const { scheduler } = older.cluster;
  const late = scheduler.pick(older.running);
  late.process!.pause(scheduler.between(40, 300));
  younger.cluster.mayBeSuperseded = true;
  const bridge = younger.cluster.add();
  bridge.start(
    false,
    [late, scheduler.pick(younger.running)].map(({ id }) => `${hostOf(id)}:${gossipPort}`),
  );
  await older.sleep(6_000);
  if (younger.running.length > 0)
    throw new Violation('two-clusters', `${younger.running.length} nodes of the younger cluster go on`);
}
