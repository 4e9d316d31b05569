import type { Clock } from '@dcache/base';
import { type Command, CommandType, evictionLevel } from '@dcache/protocol/commands';
import type { CacheStateMachine } from '@dcache/state';

/** After a start from a backup, the deployment may still be rolled back to an instance that is no member, but reads that backup. */
const rollbackMs = 600_000;

interface UpgradeContext {
  readonly stateMachine: CacheStateMachine;
  readonly isLeader: () => boolean;
  /** Rejects while a member cannot read the command. */
  readonly append: (command: Command) => Promise<unknown>;
  readonly isFromBackup: boolean;
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

/**
 * Returns the periodic task that switches a cluster to the current eviction algorithms. Version 0.7.0 cannot read the log
 * afterwards, so the leader waits until the cache has evicted a key (docs/design/store.md#eviction).
 */
export function evictionUpgrade({ stateMachine, isLeader, append, isFromBackup, clock }: UpgradeContext): () => void {
  const earliestMs = clock.monotonicMs() + (isFromBackup ? rollbackMs : 0);
  let isUnderWay = false;
  const done = (): void => {
    isUnderWay = false;
  };
  return () => {
    const { level, eviction, store } = stateMachine;
    if (level >= evictionLevel || eviction === 'fifo' || eviction === 'none') return;
    if (isUnderWay || !isLeader() || clock.monotonicMs() < earliestMs || store.stats().evictions === 0) return;
    isUnderWay = true;
    append({ type: CommandType.raise, level: evictionLevel }).then(done, done);
  };
}
