import type { Clock } from '@dcache/base';
import type { CacheStateMachine } from '@dcache/state';
import type { GroupCommit } from './group-commit.js';
import type { LogTime } from './log-time.js';
import type { RaftReplicatedLog } from './replicated-log.js';

/** How often the leader checks whether an entry has expired, in milliseconds. */
const intervalMs = 100;

/**
 * Lets entries expire if there are no writes. The leader then proposes log entries that contain only the time. It
 * proposes one after the other, because each of them removes only a limited number. Returns a function that ends this.
 */
export function expireInTime(
  log: RaftReplicatedLog,
  groupCommit: GroupCommit,
  stateMachine: CacheStateMachine,
  time: LogTime,
  clock: Pick<Clock, 'every'>,
): () => void {
  let isStopped = false;
  let isProposing = false;
  const propose = async (): Promise<void> => {
    if (isProposing) return;
    isProposing = true;
    try {
      while (!isStopped && log.isLeader) {
        const dueMs = stateMachine.store.nextExpiryMs();
        if (dueMs === undefined || dueMs > time.nowMs()) return;
        await groupCommit.appendTime();
      }
    } catch {
      // If it was refused or the leadership was lost, the next check proposes it again.
    } finally {
      isProposing = false;
    }
  };
  const cancel = clock.every(intervalMs, () => void propose());
  return () => {
    isStopped = true;
    cancel();
  };
}
