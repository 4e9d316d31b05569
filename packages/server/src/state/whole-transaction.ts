import { equalBytes } from '@dcache/base';
import {
  type Check,
  CommandType,
  ConditionType,
  ItemsOperationType,
  type Reply,
  ReplyType,
  type TransactionCommand,
  type TransactionWrite,
  UpdateType,
} from '@dcache/protocol/commands';
import type { Store } from '@dcache/store';

/** The parts of `CacheContent` that a transaction uses. */
interface TransactionHost {
  readonly store: Store;
  readonly revision: number;
}

const full: Reply = { type: ReplyType.full, revision: 0 };

/** A check that is always true, for a key that never exists. Nodes of earlier versions accept it, too. */
const markWith = (kind: number): Check => ({
  key: Uint8Array.of(0xff, 0xfe, 0x64, 0x62, 0xfe, 0xff, kind),
  condition: { type: ConditionType.absent, revision: 0 },
});

/**
 * A transaction with checks is applied completely or not at all in a cache without eviction, so one that has no other check needs
 * this one. Without it, the writes are independent: pipelined commands that only share an entry of the log.
 */
export const wholeCheck: Check = markWith(2);
/** With this check, a transaction is applied completely even if the cache is full. */
export const exceedingCheck: Check = markWith(3);

/** Whether a transaction depends on what its client has read before. */
export function dependsOnReads(checks: readonly Check[]): boolean {
  return checks.some((check) => !isSame(check, wholeCheck) && !isSame(check, exceedingCheck));
}

function isSame({ key }: Check, mark: Check): boolean {
  return equalBytes(key, mark.key);
}

/**
 * Applies all writes of a script or transaction in a cache without eviction, or none: if it was applied in part, the data of a
 * queue could be broken. As in Redis, only its first change can be refused because the cache is full. The others may exceed the
 * limit, and then nothing grows until there is room again. If the transaction is refused, each write has this reply. Other errors,
 * such as a wrong type, concern one write.
 */
export function applyWhole(
  host: TransactionHost,
  { checks, writes }: TransactionCommand,
  apply: (write: TransactionWrite) => Reply,
): readonly Reply[] {
  const { store } = host;
  const { liveBytes, maxBytes } = store.stats();
  const mayExceed = checks.some((check) => isSame(check, exceedingCheck));
  if (!mayExceed && liveBytes > maxBytes && writes[0] && mayGrow(writes[0])) return writes.map(() => full);
  const before = host.revision;
  const results: Reply[] = [];
  let isLimited = true;
  try {
    for (const write of writes) {
      if (isLimited && (mayExceed || host.revision !== before)) {
        store.setMaxBytes(Number.MAX_SAFE_INTEGER);
        isLimited = false;
      }
      const reply = apply(write);
      if (hasNoRoom(reply) && host.revision === before) return writes.map(() => reply);
      results.push(reply);
    }
  } finally {
    store.setMaxBytes(maxBytes);
  }
  return results;
}

/** Whether a write was refused because of its size. */
export function hasNoRoom({ type }: Reply): boolean {
  return type === ReplyType.full || type === ReplyType.tooLarge;
}

/** Whether a write can need more memory than before. */
function mayGrow(write: TransactionWrite): boolean {
  if (write.type === CommandType.set) return true;
  if (write.type !== CommandType.update) return false;
  const { update } = write;
  if (update.type === UpdateType.move) return update.keeps === true;
  if (update.type !== UpdateType.items) return update.type !== UpdateType.expire;
  const shrinking: readonly ItemsOperationType[] = [
    ItemsOperationType.remove,
    ItemsOperationType.cut,
    ItemsOperationType.drop,
    ItemsOperationType.transfer,
  ];
  return !shrinking.includes(update.operation.type);
}
