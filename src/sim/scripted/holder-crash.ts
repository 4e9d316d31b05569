import { assert } from '#base';
import { ScriptedCluster, type ScriptedOptions } from './cluster.ts';
import type { NodeVersion } from './released-node.ts';

export interface HolderCrashOptions extends Pick<ScriptedOptions, 'versions' | 'rewrite'> {
  /** The version with which the holder, node 3, restarts. Default: this one. */
  readonly restartsAs?: NodeVersion | undefined;
}

/**
 * The holder of a lease counts a write, loses it in a power failure, and asks for a new lease. Only then does the write reach a quorum.
 * Random faults hardly find this order. Returns whether any node could read the old value after the write was acknowledged.
 */
export function simulateHolderCrash(options: HolderCrashOptions = {}): Promise<{ readonly hasStaleRead: boolean }> {
  const { versions, restartsAs, rewrite = (message) => message } = options;
  let losesEntries = false;
  const cluster = new ScriptedCluster({
    hopMs: 0.35,
    syncMs: 2,
    versions,
    rewrite: (message) => rewrite(losesEntries && message.to === 3 ? { ...message, entries: [] } : message),
  });
  const { members } = cluster;
  const [leader, follower, holder] = members;
  return cluster.run(async () => {
    const holdLeases = (): boolean => members.every((member) => member.mayRead('key'));
    await leader.set('first', 'new');
    for (const member of members) member.keepReading();
    await cluster.sleep(50);
    assert(holdLeases(), 'all nodes have a lease at first');

    follower.syncMs = 300;
    holder.syncMs = 300;
    const written = leader.set('key', 'new');
    await cluster.sleep(5);
    holder.crash();
    losesEntries = true;
    follower.syncMs = 2;
    holder.syncMs = 2;
    await holder.start(restartsAs);
    holder.keepReading();
    await written;
    const key = Buffer.from('key');
    const hasStaleRead = members.some(
      (member) => member.mayRead('key') && !member.node.replica.stateMachine.store.peekMeta(key),
    );

    losesEntries = false;
    await cluster.sleep(1_000);
    assert(holdLeases(), 'all nodes have a lease again');
    return { hasStaleRead };
  });
}
