import { type Collection, type CollectionType, type Item, item, utf8 } from '#base';
import {
  atomically,
  CommandType,
  type Condition,
  ConditionType,
  databaseOf,
  ExpireOnly,
  ExpiryType,
  ifAbsent,
  ifPresent,
  keyIn,
  type Reply,
  ReplyType,
  restoring,
  type StampedCommand,
  type TransactionWrite,
  UpdateType,
} from '#protocol/commands';

/** Limits for the size and number of the items in one command. */
const maxBatchBytes = 512 * 1024;
const maxBatchItems = 1_024;
/** If a restore is interrupted, its incomplete collections expire after this time. */
const temporaryKeyTtlMs = 3_600_000;

export interface SavedCollection {
  readonly key: Uint8Array;
  readonly collection: Collection;
  /** The expiry time, or 0 if the collection never expires. */
  readonly expiresAtMs: number;
  /** Used in the temporary key's name. Must be unique across the cluster. */
  readonly name: string;
  /** Whether the temporary key must have no TTL, because a TTL would allow the cache to evict it. */
  readonly isPinned: boolean;
}

/**
 * Restores a collection from a snapshot, unless its key exists. A large collection is built under a temporary key and
 * then renamed, so that clients never see it incomplete. If the collection is not restored, the result is:
 *
 * - `disturbed` if the temporary key was changed, deleted or evicted, or the key of a large collection exists.
 * - `skipped` if an item is too large, the key of a small collection exists, or a write failed for another reason.
 */
export async function restoreCollection(
  source: SavedCollection,
  maxItemBytes: number,
  write: (command: StampedCommand) => Promise<Reply>,
): Promise<'restored' | 'skipped' | 'disturbed'> {
  const { key, collection, expiresAtMs, name, isPinned } = source;
  const temporaryKey = keyIn(databaseOf(key), utf8(`dcache-restore-${name}`));
  const expire = (target: Uint8Array, type: ExpiryType, ms: number): TransactionWrite => ({
    type: CommandType.update,
    key: target,
    update: { type: UpdateType.expire, expiry: { type, ms }, only: ExpireOnly.always },
  });
  const expiryWrites = (target: Uint8Array): readonly TransactionWrite[] =>
    expiresAtMs === 0 ? [] : [expire(target, ExpiryType.at, expiresAtMs)];
  const targetIsAbsent = { key, condition: ifAbsent };
  const discardTemporaryKey = async ({ type }: Reply): Promise<'skipped' | 'disturbed'> => {
    await write({ type: CommandType.delete, key: temporaryKey });
    return type === ReplyType.preconditionFailed ? 'disturbed' : 'skipped';
  };
  let isFirstBatch = true;
  // What the temporary key must look like if nothing else has touched it since the previous batch.
  let condition: Condition = ifAbsent;
  for (const items of batchesOf(collection)) {
    if (items.some(({ member, value }) => Math.max(member.length, value.length) > maxItemBytes)) {
      if (!isFirstBatch) await write({ type: CommandType.delete, key: temporaryKey });
      return 'skipped';
    }
    if (isFirstBatch && items.length === collection.size) {
      // The whole collection fits in one command, so it needs no temporary key.
      const writes = [restoreWrite(key, collection.type, items), ...expiryWrites(key)];
      const reply = await write({
        type: CommandType.transaction,
        checks: [targetIsAbsent],
        writes,
        atomic: atomically,
      });
      return wasWritten(reply) ? 'restored' : 'skipped';
    }
    const writes = [restoreWrite(temporaryKey, collection.type, items)];
    if (isFirstBatch && !isPinned) writes.push(expire(temporaryKey, ExpiryType.after, temporaryKeyTtlMs));
    // A full cache may reject these items or evict the earlier items. Either would leave an incomplete collection.
    const temporaryChecks = [{ key: temporaryKey, condition }];
    const reply = await write({ type: CommandType.transaction, checks: temporaryChecks, writes, atomic: atomically });
    if (!wasWritten(reply)) return discardTemporaryKey(reply);
    // An expiring field would also change the revision, so in that case check only that the key exists.
    condition =
      collection.expiring > 0 ? ifPresent : { type: ConditionType.revision, revision: reply.results!.at(-1)!.revision };
    isFirstBatch = false;
  }
  // Replace the temporary TTL with the saved expiry time, and rename the key, all in one transaction.
  const move = { type: UpdateType.move, to: key, isCareful: true } as const;
  const reply = await write({
    type: CommandType.transaction,
    checks: [targetIsAbsent, { key: temporaryKey, condition }],
    writes: [
      expire(temporaryKey, ExpiryType.never, 0),
      ...expiryWrites(temporaryKey),
      { type: CommandType.update, key: temporaryKey, update: move },
    ],
    atomic: atomically,
  });
  return wasWritten(reply) ? 'restored' : discardTemporaryKey(reply);
}

function wasWritten({ type, results }: Reply): boolean {
  return type === ReplyType.ok && (results ?? []).every((result) => result.type === ReplyType.ok);
}

function restoreWrite(key: Uint8Array, collection: CollectionType, items: readonly Item[]): TransactionWrite {
  const operation = restoring(collection, items);
  return {
    type: CommandType.update,
    key,
    update: { type: UpdateType.items, collection, operation, event: 'restore', replaces: false },
  };
}

/** Splits a collection into batches that each fit in one command. Items with a TTL include their expiry time. */
function* batchesOf(collection: Collection): Generator<readonly Item[]> {
  let batch: Item[] = [];
  let bytes = 0;
  for (let rank = 0; rank < collection.size; rank++) {
    const entry = collection.at(rank)!;
    const size = entry.member.length + entry.value.length;
    if (batch.length === maxBatchItems || (batch.length > 0 && bytes + size > maxBatchBytes)) {
      yield batch;
      batch = [];
      bytes = 0;
    }
    batch.push(collection.expiring === 0 ? entry : item(entry.member, entry.value, collection.expiryOf(entry.member)));
    bytes += size;
  }
  yield batch;
}
