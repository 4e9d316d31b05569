import type { Clock } from '#base';
import type { CacheStateMachine } from '#state';
import type { LogTime } from './log-time.ts';
import type { RaftReplicatedLog } from './replicated-log.ts';
import type { WriteBatcher } from './write-batcher.ts';

/** How often the leader checks whether an entry has expired, in milliseconds. */
const intervalMs = 100;

/**
 * Expires keys while there are no writes, by having the leader propose log entries that contain only a timestamp. Each
 * entry removes a limited number of keys, so this repeats until none are due. Returns a function that stops it.
 */
export function startExpiry(
  log: RaftReplicatedLog,
  writeBatcher: WriteBatcher,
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
        await writeBatcher.appendTime();
      }
    } catch {
      // The proposal was rejected or leadership was lost. The next check retries.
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
