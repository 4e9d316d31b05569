import { CollectionType, TextSet } from '#base';
import { type Command, CommandType, ExpiryType, ItemsOperationType, UpdateType } from '#protocol/commands';
import { changedKeysOf, estimateMovedItems, maxUnpreparedItems, nameOf } from '#state';
import { keysIn } from '../syntax/key-places.ts';
import { estimateReplyBytes } from './reads.ts';
import { mayNeedTask, type Step } from './step.ts';
import { canAlwaysEvict, maxBatchReadBytes, writeCount } from './write-batch.ts';

/** The maximum total argument size of the steps in one batch or task. */
export const maxGroupBytes = 262_144;
/**
 * The size limit for a batch's reply. The replicated state keeps at most 64 KiB of a reply for a retried write, so a
 * larger reply could be lost if the leader fails.
 */
const maxStoredReplyBytes = 49_152;
/** The size of a write's result, excluding any returned value. */
const resultOverheadBytes = 32;
/** A key with a shorter TTL than this may expire before the next log entry. */
const minTtlMs = 1_000;

/**
 * Decides which consecutive steps go to the leader together, and whether they form a batch or a task. A batch is
 * cheaper: it is one log command, and this node serves its reads while applying it. A task runs on the leader, which
 * sees both the data and the blocked clients.
 *
 * A plan accepts steps one at a time. It starts as a batch and may become a task, but never the reverse. It stops
 * before a step that must run alone or exceeds a limit, and after a step that nothing may follow.
 *
 * Invariant: the steps return the same replies as they would if run one by one. The plan therefore becomes a task if:
 * - a step reads before it writes;
 * - a step must be atomic and is not the only step; or
 * - a step reads or removes items added by an earlier step, because blocked clients must receive those items first.
 *
 * Example: `RPUSH q x`, `SET a 1` and `GET a` form a batch. Adding `LLEN q` makes them a task, because a client blocked
 * in `BLPOP q` must take `x` before `LLEN` counts it.
 */
export class BatchPlan {
  readonly #valueBytes: number;
  #stepCount = 0;
  #isTask = false;
  /** Whether a step must be atomic. A batch guarantees that only if it has a single step. */
  #needsOwnBatch = false;
  /** Once set, the plan accepts no more steps. */
  #isClosed = false;
  /** Whether a write made a value's size unpredictable, so that no read may follow. */
  #hasUnpredictableSize = false;
  /** The total sizes of the arguments, the read replies and the write results, respectively. */
  #argumentBytes = 0;
  #readBytes = 0;
  #resultBytes = 0;
  /** Keys that earlier steps added items to, and on which clients may be blocked. */
  readonly #filledKeys: Uint8Array[] = [];
  /** The names of the first `#indexedCount` filled keys. Built lazily, because most plans never need it. */
  #filledNames: TextSet | undefined;
  #indexedCount = 0;

  /** `valueBytes` is the expected size of the value that a write returns. */
  constructor(valueBytes: number) {
    this.#valueBytes = valueBytes;
  }

  get isTask(): boolean {
    return this.#isTask || (this.#needsOwnBatch && this.#stepCount > 1);
  }

  /** Accepts as many leading steps as possible and returns their count. Always accepts a first step that writes. */
  take(steps: readonly Step[]): number {
    let count = 0;
    while (count < steps.length && this.#tryAdd(steps[count]!)) count++;
    return count;
  }

  #tryAdd(step: Step): boolean {
    const { kind } = step;
    if (kind === 'alone' || kind === 'engine' || kind === 'message' || this.#isClosed) return false;
    if (this.#stepCount > 0 && this.#argumentBytes + step.bytes > maxGroupBytes) return false;
    if (kind === 'read' && !this.#tryAddRead(step)) return false;
    if (kind === 'task') this.#isTask = true;
    if (kind === 'write' && !this.#tryAddWrite(step)) return false;
    this.#argumentBytes += step.bytes;
    this.#stepCount++;
    return true;
  }

  /** Accepts a write or a MULTI transaction. A write that `needsPreparation` must be the plan's only step. */
  #tryAddWrite(step: Step): boolean {
    const { members } = step;
    if (members ? members.some(needsPreparation) : needsPreparation(step)) {
      if (this.#stepCount > 0) return false;
      this.#isClosed = true;
    }
    if (members) {
      // Record the filled keys afterwards, because blocked clients are not served in the middle of a transaction.
      for (const member of members) this.#accountForWrite(member, 'transaction');
      for (const member of members) this.#recordFilledKey(member);
    } else {
      this.#accountForWrite(step, 'pipeline');
      this.#recordFilledKey(step);
    }
    this.#needsOwnBatch ||= members ? !canAlwaysEvict(step) : mayNeedTask(step);
    this.#isClosed ||= this.#resultBytes > maxStoredReplyBytes;
    return true;
  }

  /** Accepts a read if its reply fits. Earlier writes may enlarge the reply by the size of their arguments. */
  #tryAddRead(step: Step): boolean {
    if (this.#hasUnpredictableSize) return false;
    this.#readBytes += estimateReplyBytes(step) + this.#argumentBytes;
    if (this.#readBytes > maxBatchReadBytes) return false;
    // Blocked clients must get their items before this read, and only the leader knows those clients.
    this.#isTask ||= this.#filledKeys.length > 0 && this.#hasFilled(keysIn(step.command, step.args) ?? []);
    return true;
  }

  /** Updates the plan for one write. `origin` is `transaction` if the step was queued by MULTI. */
  #accountForWrite(step: Step, origin: 'transaction' | 'pipeline'): void {
    const { write } = step;
    if (!write) return;
    this.#resultBytes += writeCount(write) * resultOverheadBytes + this.#valueBytes;
    if (write.type === CommandType.update)
      this.#hasUnpredictableSize ||= write.update.type === UpdateType.setRange || write.update.type === UpdateType.move;
    else if (write.type === CommandType.setMany || write.type === CommandType.transaction) {
      const isConditional =
        write.type === CommandType.setMany ? write.sets.some(({ condition }) => condition) : write.checks.length > 0;
      // A multi-key write that may fail must do so as a whole, without affecting other steps.
      const mayFail =
        isConditional || (write.type === CommandType.setMany && (!canAlwaysEvict(step) || step.bytes > maxGroupBytes));
      this.#needsOwnBatch ||= mayFail;
      this.#isTask ||= mayFail && origin === 'transaction';
    }
    // Blocked clients must get their items before this write, and only the leader knows those clients.
    this.#isTask ||= this.#filledKeys.length > 0 && this.#removesAddedItems(write, step);
  }

  /** Records the key that a write adds items to, if clients may be blocked on it. */
  #recordFilledKey({ write }: Step): void {
    if (write?.type !== CommandType.update) return;
    const { update } = write;
    if (update.type === UpdateType.move) this.#filledKeys.push(update.to);
    if (update.type !== UpdateType.items) return;
    if (update.operation.type === ItemsOperationType.transfer) this.#filledKeys.push(update.operation.to);
    else if (canBeAwaited(update.collection) && (update.replaces || addsItems(write))) this.#filledKeys.push(write.key);
  }

  /** Whether a write can remove items that earlier steps have added. */
  #removesAddedItems(write: Command, { owner }: Step): boolean {
    if (addsItems(write) || expiresLater(write, owner.clockReading().nowMs)) return false;
    const keys = changedKeysOf(write);
    return keys === 'all' || this.#hasFilled(keys);
  }

  /** Whether an earlier step added items to any of these keys. */
  #hasFilled(keys: readonly Uint8Array[]): boolean {
    this.#filledNames ??= new TextSet();
    const names = this.#filledNames;
    for (const key of this.#filledKeys.slice(this.#indexedCount)) names.add(nameOf(key));
    this.#indexedCount = this.#filledKeys.length;
    return keys.some((key) => names.has(nameOf(key)));
  }
}

/** Whether commands such as BLPOP can block on this type in order to remove its items. */
function canBeAwaited(type: CollectionType): boolean {
  return type === CollectionType.list || type === CollectionType.sortedSet;
}

function addsItems(write: Command): boolean {
  if (write.type !== CommandType.update || write.update.type !== UpdateType.items) return false;
  const { type } = write.update.operation;
  return type === ItemsOperationType.put || type === ItemsOperationType.insert;
}

/** Whether a write only sets a TTL that is long enough for the leader to serve blocked clients first. */
function expiresLater(write: Command, nowMs: number): boolean {
  if (write.type !== CommandType.update || write.update.type !== UpdateType.expire) return false;
  const { type, ms } = write.update.expiry;
  if (type === ExpiryType.after) return ms >= minTtlMs;
  if (type === ExpiryType.at) return ms - nowMs >= minTtlMs;
  return true;
}

/**
 * Whether a write moves so many items that the leader prepares it in advance. Earlier writes in the same batch would
 * invalidate that work.
 */
function needsPreparation({ write, owner }: Step): boolean {
  if (write?.type !== CommandType.update || write.update.type !== UpdateType.items) return false;
  return (
    estimateMovedItems(owner.client.server.cache.store, write.key, write.update, maxUnpreparedItems) >
    maxUnpreparedItems
  );
}
