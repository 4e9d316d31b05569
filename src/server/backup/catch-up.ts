import type { BackupContext } from './backup-context.ts';

export type CaughtUpLog = Pick<BackupContext['replica']['log'], 'isLeader' | 'status' | 'settled' | 'readBarrier'>;

/**
 * Waits until all committed entries are applied. A sole voter that has applied its whole log skips the read barrier,
 * because the barrier fails once the node has left its cluster.
 */
export async function catchUp({ replica: { log } }: { replica: { log: CaughtUpLog } }): Promise<void> {
  const { confState, appliedIndex, lastIndex } = log.status();
  if (log.isLeader && confState.voters.length === 1 && appliedIndex === lastIndex) return;
  await log.settled();
  await log.readBarrier();
}

/**
 * Like `catchUp`, but gives up when `term` ends. A node that has left its cluster never passes the read barrier, so
 * waiting for it would block the final upload.
 */
export async function catchUpIn(
  context: Pick<BackupContext, 'replica' | 'node'>,
  term: number | undefined,
): Promise<void> {
  const { replica, node } = context;
  if (node.leaderTerm() !== term) return;
  let stopWatching = (): void => {};
  const termEnded = new Promise<void>((resolve) => {
    stopWatching = replica.log.onLeaderChange(() => {
      if (node.leaderTerm() !== term) resolve();
    });
  });
  await Promise.race([catchUp(context), termEnded]).finally(stopWatching);
}
