import { EntryType } from '#raft';
import type { BackupContext } from '../backup-context.ts';
import { reasons } from '../policy/failover-policy.ts';
import type { RetirementCause } from '../policy/failover-state.ts';
import { ForeignBackupError } from '../upload/uploader.ts';
import type { Handover } from './handover.ts';

type Context = Pick<
  BackupContext,
  'replica' | 'localNode' | 'machine' | 'chain' | 'uploader' | 'node' | 'hooks' | 'logger'
>;

/**
 * Stops this node's replica permanently, and returns whether the backup has all of this node's writes.
 * `hasServedClients` is false if the process has served no client since it started. It affects only the logged warning.
 *
 * The process keeps running with its ports open. If it exited, its supervisor would restart it, and it would request a
 * handover as a new instance.
 */
export async function retireNode(
  context: Context,
  handover: Handover,
  cause: RetirementCause,
  hasServedClients: boolean,
): Promise<boolean> {
  const { replica, localNode } = context;
  replica.serving.close(cause === 'failed-over' ? reasons.failingOver : reasons.replaced);
  replica.stopTasks();
  if (cause === 'failed-over') return stopForFailover(context);
  if (cause === 'replaced' || cause === 'overtaken') return stopReplaced(context, handover, hasServedClients);
  // The remaining cause is `unreachable`: no leader has admitted this process. Nothing more is uploaded, so the backup
  // is known to be complete only if this node's log has no history.
  const isEmpty = !localNode.openLog.hasHistory;
  await replica.stop();
  return isEmpty;
}

/** Stops Raft after another cluster has taken over, and reports lost writes. Returns true if there are none. */
async function stopReplaced(context: Context, handover: Handover, hasServedClients: boolean): Promise<boolean> {
  const { replica, chain, node, hooks, logger } = context;
  // Append a seal, the log entry that stops all writes. It makes followers poll the object store, and also stops a
  // later leader that cannot reach the store.
  if (replica.log.isLeader) await handover.seal().catch(() => {});
  const isSaved = hasSavedAll(context, handover.isSealed);
  const { message } = chain.newerFormat ?? new ForeignBackupError(chain.archive.url, chain.head!, node.cluster()!);
  // A backup record lists the final revisions of only the most recent previous writers. If a process starts with the
  // data of a cluster that is no longer listed, it cannot tell what was saved, so it warns only of a possible loss.
  const isLossCertain = hasServedClients || chain.head?.predecessors.includes(node.cluster()!);
  const lossNotice = isSaved
    ? ''
    : `; the last writes of this cluster ${isLossCertain ? 'are not' : 'may not be'} in the backup`;
  const nextStep = hasServedClients
    ? 'This node is entering standby, and will reject all requests until it can join or replace the other cluster'
    : 'This node is ignoring the outdated data in its directory';
  logger.warn({}, `${message}${lossNotice}. ${nextStep}`);
  hooks.onHandedOver?.();
  if (!isSaved) hooks.onWritesLost?.();
  await replica.stop();
  return isSaved;
}

/**
 * Stops Raft and applies the uncommitted tail of the log, as a new leader would. The old leader may have acknowledged
 * those entries, so this gives the survivor of two voters every acknowledged write. Returns whether the backup already
 * has all of this node's writes.
 */
async function stopForFailover({ replica, localNode, machine, chain, node, logger }: Context): Promise<boolean> {
  const { storage, hasHistory } = localNode.openLog;
  const { head } = chain;
  logger.warn({}, `cluster ${node.cluster()} has no leader, and no leader responded through the backup; failing over`);
  const startIndex = replica.log.status().appliedIndex + 1;
  const endIndex = storage.lastIndex() + 1;
  const hasTail = startIndex < endIndex;
  const tail = hasTail ? (storage.entries(startIndex, endIndex, /* maxBytes */ Number.POSITIVE_INFINITY) ?? []) : [];
  // Copy the entries, because the log frees its memory when it stops.
  const writes = tail
    .filter(({ type, data }) => type === EntryType.normal && data.length > 0)
    .map(({ index, data }) => ({ index, data: new Uint8Array(data) }));
  await replica.stop();
  // Skip the entries that Raft applied while it was stopping.
  for (const entry of writes) if (entry.index > machine.buffer.last.index) machine.apply(entry);
  return !hasHistory || (head?.isReleased === true && head.position.revision >= machine.revision);
}

/** Whether the backup has all writes. False if in doubt, because a false alarm is better than silent data loss. */
function hasSavedAll({ replica, machine, chain, uploader, node }: Context, isSealed: boolean): boolean {
  if (!chain.head) return false;
  const { cluster, predecessors, revisions, sequence } = chain.head;
  const { appliedIndex, lastIndex } = replica.log.status();
  // A successor's records would have higher sequence numbers than this cluster's last record. If they do not, the other
  // cluster started in an emptied location, so the backup has none of this cluster's writes.
  if (cluster !== node.cluster() && sequence <= (uploader.head?.sequence ?? 0)) return false;
  // `revisions[i]` is the final revision of `predecessors[i]`. If this cluster is not listed, use its last record.
  const savedRevision = revisions?.[predecessors.indexOf(node.cluster()!)] ?? uploader.head?.position.revision ?? 0;
  // Unapplied entries may contain further writes, unless a seal has stopped them.
  return (isSealed || appliedIndex === lastIndex) && savedRevision >= machine.revision;
}
