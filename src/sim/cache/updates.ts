import {
  CommandType,
  ConditionType,
  ExpireOnly,
  type Expiry,
  ExpiryType,
  keepExpiry,
  type TransactionCommand,
  type TransactionWrite,
  type Update,
  type UpdateCommand,
  UpdateType,
} from '#protocol';
import type { Scheduler } from '../scheduler.ts';
import { itemsUpdateOf } from './items.ts';

const maxBytes = 4_000;

/** A random operation on the value of a key. Most values are not numbers, so that some additions are refused. */
export function updateOf(scheduler: Scheduler, keyOf: () => Uint8Array): UpdateCommand {
  const type = scheduler.pick(Object.values(UpdateType));
  if (type === UpdateType.items || scheduler.chance(0.4)) return itemsUpdateOf(scheduler, keyOf);
  return { type: CommandType.update, key: keyOf(), update: randomUpdate(scheduler, type, keyOf) };
}

/** A random transaction with several writes. Its conditions are often true, and often false. */
export function transactionOf(
  scheduler: Scheduler,
  keyOf: () => Uint8Array,
  writeOf: () => TransactionWrite,
): TransactionCommand {
  const checks = Array.from({ length: scheduler.below(2) }, () => ({
    key: keyOf(),
    condition: { type: scheduler.pick([ConditionType.absent, ConditionType.present]), revision: 0 },
  }));
  return { type: CommandType.transaction, checks, writes: Array.from({ length: 1 + scheduler.below(4) }, writeOf) };
}

function randomUpdate(
  scheduler: Scheduler,
  type: Exclude<UpdateType, typeof UpdateType.items>,
  keyOf: () => Uint8Array,
): Update {
  const bytes = new Uint8Array(scheduler.below(100)).fill(scheduler.below(256));
  switch (type) {
    case UpdateType.add:
      return { type: UpdateType.add, amount: BigInt(scheduler.below(100) - 50), expiry: randomExpiry(scheduler) };
    case UpdateType.append:
      return { type: UpdateType.append, bytes, maxBytes };
    case UpdateType.setRange:
      return { type: UpdateType.setRange, offset: scheduler.below(300), bytes, maxBytes };
    case UpdateType.replace:
      return { type: UpdateType.replace, value: bytes, flags: 0, expiry: randomExpiry(scheduler) };
    case UpdateType.named:
      return { type: UpdateType.replace, value: bytes, flags: 0, expiry: randomExpiry(scheduler), event: 'restore' };
    case UpdateType.expire:
      return {
        type: UpdateType.expire,
        expiry: randomExpiry(scheduler),
        only: scheduler.pick(Object.values(ExpireOnly)),
      };
    case UpdateType.move:
      return {
        type: UpdateType.move,
        to: keyOf(),
        isCareful: scheduler.chance(0.5),
        ...scheduler.pick([{}, { keeps: true }]),
      };
  }
}

function randomExpiry(scheduler: Scheduler): Expiry {
  const after = { type: ExpiryType.after, ms: 1 + scheduler.below(500) };
  return scheduler.pick([keepExpiry, { type: ExpiryType.never, ms: 0 }, after]);
}
