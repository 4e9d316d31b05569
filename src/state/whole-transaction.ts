import {
  type Atomic,
  type Command,
  CommandType,
  ItemsOperationType,
  type Reply,
  ReplyType,
  type TransactionWrite,
  UpdateType,
} from '#protocol/commands';
import type { Store } from '#store';
import { workBudget } from './store-limiter.ts';

/** The parts of `CacheContent` that a transaction uses. */
interface TransactionHost {
  readonly store: Store;
  readonly revision: number;
}

const fullReply: Reply = { type: ReplyType.full, revision: 0 };

/**
 * Applies all or none of a transaction's writes in a cache that can become full, because a partial transaction could
 * corrupt a job queue. As in Redis, only the first change can be rejected for lack of memory, and then every write gets
 * that reply. Later changes may exceed the limit, which blocks further growth until there is room again. Other errors,
 * such as a wrong type, affect only their own write. With `mayExceed`, even the first change may exceed the limit.
 */
export function applyAllOrNothing(
  host: TransactionHost,
  writes: readonly TransactionWrite[],
  { mayExceed }: Atomic,
  apply: (write: TransactionWrite) => Reply,
): readonly Reply[] {
  const { store } = host;
  const { maxBytes } = store.stats();
  // `keptBytes` is the memory that eviction cannot free.
  const isGrowthBlocked = !mayExceed && store.keptBytes() > maxBytes;
  if (isGrowthBlocked && writes[0] && mayGrow(writes[0])) return writes.map(() => fullReply);
  const initialRevision = host.revision;
  const results: Reply[] = [];
  let isLimited = true;
  try {
    for (const write of writes) {
      // A new revision means that a write has changed something. Lift the limit, so that the rest cannot be rejected.
      if (isLimited && (mayExceed || host.revision !== initialRevision)) {
        store.setMaxBytes(Number.MAX_SAFE_INTEGER);
        isLimited = false;
      }
      const reply = apply(write);
      if (isCapacityError(reply) && host.revision === initialRevision) return writes.map(() => reply);
      results.push(reply);
    }
  } finally {
    store.setMaxBytes(maxBytes, workBudget);
  }
  return results;
}

/** Whether a write was rejected because it did not fit. */
export function isCapacityError({ type }: Reply): boolean {
  return type === ReplyType.full || type === ReplyType.tooLarge;
}

/** Whether a write may increase memory use. */
export function mayGrow(write: Command): boolean {
  if (write.type === CommandType.set || write.type === CommandType.setMany || write.type === CommandType.load)
    return true;
  if (write.type !== CommandType.update) return false;
  const { update } = write;
  if (update.type === UpdateType.move) return update.keeps === true;
  if (update.type !== UpdateType.items) return update.type !== UpdateType.expire;
  const nonGrowingTypes: readonly ItemsOperationType[] = [
    ItemsOperationType.remove,
    ItemsOperationType.expire,
    ItemsOperationType.cut,
    ItemsOperationType.drop,
    ItemsOperationType.transfer,
  ];
  return !nonGrowingTypes.includes(update.operation.type);
}
