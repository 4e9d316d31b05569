import { type Info, listOf } from '../../redis/wire.ts';
import type { Source } from '../source/source.ts';

/** Whether `min-replicas-to-write` is set. Only then does `INFO` have this field. */
export function needsGoodReplicas(info: Info): boolean {
  return info.has('min_slaves_good_slaves');
}

/** Explains why connecting as a replica that stores nothing could harm this server. Undefined if no risk is known. */
export async function describeReplicaRisk(source: Source, address: string): Promise<string | undefined> {
  if (needsGoodReplicas(await source.fetchInfo(address, 'replication')))
    return 'the import would count toward min-replicas-to-write';
  // Each Sentinel subscribes to this channel on the servers that it watches.
  const [reply] = await source.send(address, 0, [['PUBSUB', 'NUMSUB', '__sentinel__:hello']]);
  return Number(listOf(reply)[1]) > 0 ? 'its Sentinels would register the import as a replica' : undefined;
}
