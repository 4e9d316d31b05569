import type { Limits } from '../core/memory/budget.ts';
import type { ReplicatorOptions } from '../core/replication/context.ts';
import type { StoreOptions } from '../core/store/store.ts';
import type { EvictionName } from '../eviction/policies.ts';
import type { Classes } from '../value/classes.ts';
import type { Codec, CopyMode } from '../value/copy.ts';

type Listeners = Pick<
  StoreOptions,
  'onSet' | 'onRemove' | 'onMark' | 'onUnreadable' | 'onEvict' | 'onTooLarge' | 'onSpaceLimit'
>;

export interface ReplicaOptions
  extends Limits,
    Listeners,
    Pick<StoreOptions, 'namespaces'>,
    Omit<ReplicatorOptions, 'store'> {
  readonly eviction: EvictionName;
  readonly copy: CopyMode;
  readonly codec?: Codec | undefined;
  readonly valueClasses?: Classes | undefined;
  /** Size of the hashed tombstone table. Simulations use a small table so that it fills quickly. */
  readonly hashedTombstones?: number;
  /** False if the cache has no peers, in which case no replication data is retained. */
  readonly isShared: boolean;
  /** Monotonic milliseconds for reads between two calls of `advance`. Default: the time of the last `advance`. */
  readonly now?: (deadlineMs?: number) => number;
}
