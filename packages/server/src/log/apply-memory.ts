import { hostLimits } from '@dcache/base';
import { type Command, CommandType, DcacheError, ItemsOperationType, UpdateType } from '@dcache/protocol/commands';
import type { Store } from '@dcache/store';

const maxSortedElements = hostLimits().request.sortedElements;

/**
 * Throws a `DcacheError` if applying a write would exhaust the heap. Such a write must stay out of the log, because it
 * would crash the node again on every restart. Only `SORT … STORE` holds all elements on the heap; other operations
 * work in the store's memory.
 */
export function checkApplyMemory(command: Command, store: Pick<Store, 'borrow'>): void {
  if (command.type === CommandType.transaction) for (const write of command.writes) checkApplyMemory(write, store);
  if (command.type !== CommandType.update && command.type !== CommandType.prepare) return;
  const { update } = command;
  if (update.type !== UpdateType.items || update.operation.type !== ItemsOperationType.sort) return;
  if ((store.borrow(update.operation.from)?.collection?.size ?? 0) > maxSortedElements)
    throw new DcacheError(
      'too-large',
      `this node has enough memory to sort at most ${maxSortedElements} elements; nothing was done`,
    );
}
