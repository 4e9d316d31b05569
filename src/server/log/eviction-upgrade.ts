import {
  adaptiveEvictionLevel,
  type Command,
  CommandType,
  evictionLevel,
  missesLevel,
  recencyEvictionLevel,
} from '#protocol/commands';
import type { CacheStateMachine } from '#state';
import type { EvictionPolicy } from '#store';

const s3FifoLevels = [evictionLevel, missesLevel, adaptiveEvictionLevel, recencyEvictionLevel];

/** The feature levels at which the algorithm of each policy has changed. */
const levelsByPolicy: Readonly<Record<EvictionPolicy, readonly number[]>> = {
  sieve: s3FifoLevels,
  s3fifo: s3FifoLevels,
  volatile: [evictionLevel, adaptiveEvictionLevel, recencyEvictionLevel],
  fifo: [],
  none: [],
};

interface UpgradeContext {
  readonly stateMachine: CacheStateMachine;
  readonly isLeader: () => boolean;
  /** Appends a command to the log. Rejects if any member is too old to read it. */
  readonly append: (command: Command) => Promise<unknown>;
}

/**
 * Returns the periodic task that switches a cluster to the current eviction algorithms. Earlier versions cannot read
 * the log afterwards, so the leader waits until the cache has evicted a key (docs/design/store.md#eviction).
 */
export function createEvictionUpgrade({ stateMachine, isLeader, append }: UpgradeContext): () => void {
  let isUpgrading = false;
  const endAttempt = (): void => {
    isUpgrading = false;
  };
  // Raise one level at a time, so that a member running an older version blocks only the steps that it cannot read.
  const raiseLevels = async (levels: readonly number[]): Promise<void> => {
    for (const level of levels) await append({ type: CommandType.raise, level });
  };
  return () => {
    const { level, eviction, store } = stateMachine;
    const levels = levelsByPolicy[eviction].filter((step) => step > level);
    if (levels.length === 0) return;
    if (isUpgrading || !isLeader() || store.stats().evictions === 0) return;
    isUpgrading = true;
    // After a failure, the next run of the task tries again.
    raiseLevels(levels).then(endAttempt, endAttempt);
  };
}
