import type { Clock } from '@dcache/base';
import { type Command, CommandType, evictionLevel, missesLevel } from '@dcache/protocol/commands';
import type { CacheStateMachine } from '@dcache/state';
import type { EvictionPolicy } from '@dcache/store';

/** After a start from a backup, the deployment may still be rolled back to an instance that is no member, but reads that backup. */
const rollbackMs = 600_000;

/** The feature level from which each policy has its current algorithm. */
const levels: Readonly<Record<EvictionPolicy, number>> = {
  sieve: missesLevel,
  s3fifo: missesLevel,
  volatile: evictionLevel,
  fifo: 1,
  none: 1,
};

interface UpgradeContext {
  readonly stateMachine: CacheStateMachine;
  readonly isLeader: () => boolean;
  /** Rejects while a member cannot read the command. */
  readonly append: (command: Command) => Promise<unknown>;
  readonly isFromBackup: boolean;
  readonly clock: Pick<Clock, 'monotonicMs'>;
}

/**
 * Returns the periodic task that switches a cluster to the current eviction algorithms. Earlier versions cannot read the log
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
    const wanted = levels[eviction];
    if (level >= wanted) return;
    if (isUnderWay || !isLeader() || clock.monotonicMs() < earliestMs || store.stats().evictions === 0) return;
    isUnderWay = true;
    // A member of version 0.8.0 prevents only the second step.
    append({ type: CommandType.raise, level: level < evictionLevel ? evictionLevel : wanted }).then(done, done);
  };
}
