import { hostLimits } from '@dcache/base';
import { type Command, CommandType, DcacheError, ItemsOperationType, UpdateType } from '@dcache/protocol/commands';
import type { Store } from '@dcache/store';

const maxSortedElements = hostLimits().request.sortedElements;

/**
 * Refuses a write whose application would exhaust the heap, at once and after each restart. Only `SORT … STORE` keeps
 * all elements in the heap; other operations work in the memory of the store. Throws a `DcacheError`.
 */
export function checkApplyMemory(command: Command, store: Pick<Store, 'borrow'>): void {
  if (command.type === CommandType.transaction) for (const write of command.writes) checkApplyMemory(write, store);
  if (command.type !== CommandType.update && command.type !== CommandType.prepare) return;
  const { update } = command;
  if (update.type !== UpdateType.items || update.operation.type !== ItemsOperationType.sort) return;
  if ((store.borrow(update.operation.from)?.collection?.size ?? 0) > maxSortedElements)
    throw new DcacheError(
      'too-large',
      `the memory of this node allows sorting at most ${maxSortedElements} elements; nothing was done`,
    );
}
