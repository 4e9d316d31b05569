import { CollectionType, type Item } from '#base';
import { type DumpedEntry, idText, type StreamEnd, type StreamId } from '#protocol';
import type { Write } from './batches.ts';

/*
 * The commands that create a collection piece by piece. Each piece is idempotent.
 *
 * A piece is a run of items that is sent in one batch. If a command fails when it is sent twice, its
 * `alreadyAppliedPattern` matches that error, so that a retry counts as a success. For hash items, `score` is the
 * expiry time, or 0 for none.
 */

/** Returns the commands for one piece of a collection. `offset` is the number of items in earlier pieces. */
export function itemWrites(key: Uint8Array, type: CollectionType, items: readonly Item[], offset: number): Write[] {
  const args: (string | Uint8Array)[] = [commandOf(type), key];
  if (type === CollectionType.list) {
    for (const { value } of items) args.push(value);
    const append = { args, expectedReply: offset + items.length };
    // First remove any items that an earlier attempt at this piece has appended.
    return offset > 0 ? [{ args: ['LTRIM', key, '0', String(offset - 1)] }, append] : [append];
  }
  const expiryWrites: Write[] = [];
  for (const { member, value, score } of items) {
    if (type === CollectionType.sortedSet) args.push(String(score).replace('Infinity', 'inf'), member);
    else if (type === CollectionType.hash) {
      args.push(member, value);
      if (score !== 0) expiryWrites.push({ args: ['HPEXPIREAT', key, String(score), 'FIELDS', '1', member] });
    } else args.push(member);
  }
  return [{ args }, ...expiryWrites];
}

function commandOf(type: CollectionType): string {
  if (type === CollectionType.list) return 'RPUSH';
  if (type === CollectionType.hash) return 'HSET';
  return type === CollectionType.set ? 'SADD' : 'ZADD';
}

/** Returns the command that appends one entry to a stream. */
export function entryWrite(key: Uint8Array, { id, fields }: DumpedEntry): Write {
  return { args: ['XADD', key, idText(id), ...fields], alreadyAppliedPattern: /equal or smaller/ };
}

/** The loss to report for pending entries that were deleted from the stream, which `XCLAIM` cannot recreate. */
export const deletedPendingMessage = 'entries that were deleted from the stream are no longer pending';

/**
 * Yields the commands that restore a stream's counters and consumer groups. `written` is the number of entries already
 * copied, and `topId` is the last entry's id.
 */
export function* streamEndWrites(
  key: Uint8Array,
  { about: metadata, groups }: StreamEnd,
  { written: entryCount, topId: lastEntryId }: { readonly written: number; readonly topId: StreamId | undefined },
  canSetCounters: boolean,
): Generator<Write> {
  if (canSetCounters) {
    // XSETID needs an existing stream. Create an empty one by adding an entry that MAXLEN 0 immediately removes.
    if (entryCount === 0)
      yield { args: ['XADD', key, 'MAXLEN', '0', '0-1', '', ''], alreadyAppliedPattern: /equal or smaller/ };
    const counterArgs = ['ENTRIESADDED', String(metadata.added), 'MAXDELETEDID', idText(metadata.highestDeletedId)];
    yield { args: ['XSETID', key, idText(metadata.lastId), ...counterArgs] };
  } else if (metadata.lastId !== lastEntryId) yield* lastIdWrites(key, metadata.lastId);
  yield { args: ['XLEN', key], expectedReply: entryCount };
  for (const { name: groupName, lastId, read: entriesRead, consumers, pending } of groups) {
    const positionArgs = [idText(lastId), ...(canSetCounters ? ['ENTRIESREAD', String(entriesRead ?? -1)] : [])];
    yield { args: ['XGROUP', 'CREATE', key, groupName, ...positionArgs], alreadyAppliedPattern: /^BUSYGROUP/ };
    for (const consumer of consumers) yield { args: ['XGROUP', 'CREATECONSUMER', key, groupName, consumer.name] };
    for (const { id, consumer, deliveredMs: deliveredAtMs, deliveries } of pending) {
      const deliveryArgs = ['TIME', String(deliveredAtMs), 'RETRYCOUNT', String(deliveries)];
      const args = ['XCLAIM', key, groupName, consumer, '0', idText(id), ...deliveryArgs, 'FORCE', 'JUSTID'];
      yield { args, lossIfEmpty: deletedPendingMessage };
    }
  }
}

/**
 * Sets a stream's last ID without `XSETID`, by adding and deleting an entry. For ID 0, it creates an empty stream
 * through a temporary group.
 */
function lastIdWrites(key: Uint8Array, id: StreamId): Write[] {
  if (id === 0n)
    return [
      { args: ['XGROUP', 'CREATE', key, 'dcache-export', '0', 'MKSTREAM'], alreadyAppliedPattern: /^BUSYGROUP/ },
      { args: ['XGROUP', 'DESTROY', key, 'dcache-export'] },
    ];
  return [
    { args: ['XADD', key, idText(id), '-', '-'], alreadyAppliedPattern: /equal or smaller/ },
    { args: ['XDEL', key, idText(id)] },
  ];
}
