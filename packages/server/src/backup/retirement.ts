import { EntryType, type LogStorage } from '@dcache/raft';
import type { BackupBasis } from './basis.js';
import type { Handover } from './handover.js';
import { ForeignBackupError } from './uploader.js';

/*
 * The two ways in which a node gives its cluster up. Both stop Raft, and keep the process and its ports: if the process ended, its
 * supervisor would start it again, and it would ask for the backup as a new instance.
 */

/** Another writer has the backup. Returns whether that has all writes of this node. */
export async function giveWay(basis: BackupBasis, handover: Handover): Promise<boolean> {
  const { group, chain, node, hooks, logger } = basis;
  group.requests.close('another cluster has taken over the data of this one; ask that cluster');
  group.rest();
  // Followers poll the storage only after a seal. It also binds a later leader that cannot reach the storage.
  if (group.log.isLeader) await handover.seal().catch(() => {});
  const isSaved = hasSavedAll(basis, handover.isSealed);
  const { message } = new ForeignBackupError(chain.archive.url, chain.head!, node.cluster()!);
  const lost = isSaved ? '' : '; the last writes of this cluster are not in the backup';
  logger.warn({}, `${message}${lost}. This node refuses all requests, and stands by until the other one has ended`);
  hooks.onHandedOver?.();
  if (!isSaved) hooks.onWritesLost?.();
  await group.stop();
  return isSaved;
}

/**
 * The cluster has lost its majority. The node applies the rest of its log, as a new leader would: the old one may have acknowledged
 * entries whose commit this node has not heard of. So the survivor of two voters has every acknowledged write.
 */
export async function giveUp({ group, machine, node, logger }: BackupBasis, storage: LogStorage): Promise<void> {
  group.requests.close('this cluster has lost its majority, and continues from its backup; try again in a moment');
  group.rest();
  logger.warn(
    {},
    `cluster ${node.cluster()} has no leader, and none answers through the backup; it continues from there`,
  );
  const [from, end] = [group.log.status().appliedIndex + 1, storage.lastIndex() + 1];
  const rest = (from < end && storage.entries(from, end, Number.POSITIVE_INFINITY)) || [];
  // Copies, because the log frees its memory when it stops.
  const writes = rest
    .filter(({ type, data }) => type === EntryType.normal && data.length > 0)
    .map(({ index, data }) => ({ index, data: new Uint8Array(data) }));
  await group.stop();
  for (const entry of writes) if (entry.index > machine.buffer.last.index) machine.apply(entry);
}

/** If in doubt, false: a needless event is better than a silent loss. */
function hasSavedAll({ group, machine, chain, uploader, node }: BackupBasis, isSealed: boolean): boolean {
  const { cluster, predecessors, revisions, sequence } = chain.head!;
  const { appliedIndex, lastIndex } = group.log.status();
  // The place was emptied, and the other cluster has begun without any data.
  if (cluster !== node.cluster() && sequence <= (uploader.head?.sequence ?? 0)) return false;
  const saved = revisions?.[predecessors.indexOf(node.cluster()!)] ?? uploader.head?.position.revision ?? 0;
  return (isSealed || appliedIndex === lastIndex) && saved >= machine.revision;
}
