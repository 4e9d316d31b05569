import { silentLogger } from '@dcache/base';
import { ClusterWatch, datedClusterId, type GossipMember } from 'dcache/simulation';
import { Violation } from '../violation.js';
import type { Fleet } from './fleet.js';
import type { Member } from './member.js';

/** The longest time that gossip needs to tell a node of the other cluster, in milliseconds. */
const gossipMs = 2_000;

/**
 * Joins the gossip pools of two clusters, and lets each node decide as the server does. Throws a `Violation` if a node of the older
 * cluster stops, or one of the younger cluster goes on.
 */
export async function meet(older: Fleet, younger: Fleet): Promise<void> {
  const { scheduler } = older.cluster;
  const idOf = (atMs: number): string => datedClusterId((0x1000 + scheduler.below(0xf000)).toString(16), atMs);
  // The random digits must not decide.
  const ids = new Map([
    [older, idOf(0)],
    [younger, idOf(scheduler.nowMs + 1_000)],
  ]);
  const pool = (): GossipMember[] => [...ids].flatMap(([fleet, id]) => announced(fleet, id));
  for (const [fleet, cluster] of ids)
    for (const member of fleet.running) {
      const { clock } = member.process!;
      const watch = new ClusterWatch({
        serf: { members: pool },
        log: { cluster, isDurable: fleet.cluster.settings.isDurable, dataDir: '' },
        name: `${cluster} ${member.name}`,
        joins: true,
        isStandalone: false,
        yields: true,
        isWrittenTo: () => fleet.acknowledged.length > 0,
        adopt: async () => {},
        onFatal: ({ message }) => {
          if (fleet === younger) fleet.kill(member);
          else older.cluster.fail(new Violation('two-clusters', `node ${member.id} of the older one: ${message}`));
        },
        clock,
        logger: silentLogger,
      });
      if (member.id === 1) watch.founded();
      clock.every(scheduler.between(200, gossipMs), () => void watch.poll());
    }
  await older.sleep(3 * gossipMs);
  if (younger.running.length > 0)
    throw new Violation('two-clusters', `${younger.running.length} nodes of the younger cluster go on`);
}

/** The members of a cluster with the tags of embedded nodes. */
function announced({ cluster }: Fleet, id: string): GossipMember[] {
  const leads = (name: string) => (member: Member) => member.name === name && member.node?.group.log.isLeader;
  return cluster.gossip.members().map((one) => {
    const isLeader = [...cluster.members.values()].some(leads(one.name));
    const tags = new Map([...one.tags, ['cluster', id], ['leads', isLeader ? 'yes' : 'no']]);
    return { ...one, name: `${id} ${one.name}`, tags };
  });
}
