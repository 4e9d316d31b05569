import { pause } from '#base';
import { type Change, ChangeKind, isWithdrawal } from '../core/record/change.ts';
import { isCounter } from '../core/record/counter.ts';
import { compareVersions } from '../core/record/version.ts';
import { inNextTurn } from '../time/turn.ts';
import { RecentWrites } from './recent-writes.ts';
import { writeRecord } from './record.ts';
import { type GuardedStore, type StoreEntry, WriteError } from './store.ts';
import { Tickets } from './tickets.ts';
import { deletionOf, type PendingWrite, type QueueOptions, WriteQueue } from './write-queue.ts';

export interface WriterOptions extends QueueOptions {
  readonly store: GuardedStore;
  /** Reads the record of a key from the store. Rejects if the store does not respond. */
  readonly read: (change: Change, includesHidden?: boolean) => Promise<Change | undefined>;
  /** Runs `write` under a best-effort, cluster-wide lock on the key. */
  readonly runExclusively: (change: Change, write: () => Promise<void>) => Promise<void>;
  /** Called when the store has repeatedly rejected a value. The key is deleted from the store instead. */
  readonly onRejected: (change: Change, cause: Error) => void;
}

const maxConcurrentCalls = 32;
/** A batch ends once it has this many values, or exceeds this size in bytes. */
const maxBatchValues = 500;
const maxBatchBytes = 1024 * 1024;
/** How long to wait for a failed call to end before it counts as lost, in milliseconds. */
const outcomeTimeoutMs = 30_000;
/** Number of rejections after which a value is dropped. */
const maxRejections = 3;
const minRetryDelayMs = 50;

type NamedWrite = readonly [storeKey: string, write: PendingWrite];

/**
 * Writes to the second tier in the background. Writes to the same key never overlap, and only the latest value is
 * written. Writes stay queued while the store is down, and are batched if it supports `setMany`.
 */
export class StoreWriter {
  readonly #options: WriterOptions;
  readonly queue: WriteQueue;
  readonly #inFlight = new Map<string, PendingWrite>();
  readonly #recentWrites = new RecentWrites();
  /** Whether a write is in flight that must run with no concurrent writes. */
  #isExclusiveWriteRunning = false;
  #activeCalls = 0;
  #isPumpScheduled = false;
  #isClosed = false;
  readonly #tickets = new Tickets();

  constructor(options: WriterOptions) {
    this.#options = options;
    this.queue = new WriteQueue(options, this.#tickets);
  }

  /** Number of writes that are not in the store yet. */
  get pending(): number {
    return this.queue.size + this.#inFlight.size;
  }

  write(storeKey: string, change: Change): void {
    // A withdrawal must spare a newer value that a peer has saved.
    this.queue.add(storeKey, change, isWithdrawal(change) ? { reason: 'replacement' } : undefined);
    this.#schedulePump();
  }

  /** Writes a peer's record too, if an older write of this node may reach the store after it, or may have done so. */
  supersede(storeKey: string, record: Change): void {
    const queuedWrite = this.queue.peek(storeKey);
    const pendingWrite = queuedWrite ?? this.#inFlight.get(storeKey);
    const { mode } = this.#options.host.replica.store.space(record.space);
    const isAtRisk =
      pendingWrite === undefined
        ? this.#recentWrites.mayHaveOverwritten(storeKey, record, mode)
        : compareVersions(record, pendingWrite.change) > 0;
    if (!isAtRisk) return;
    const reason = queuedWrite === undefined || queuedWrite.reason === 'repair' ? 'repair' : 'replacement';
    // Copy the value, because it is a view of a whole message.
    this.queue.add(storeKey, { ...record, value: new Uint8Array(record.value) }, { reason });
    this.#schedulePump();
  }

  /** The latest write to a key that the store may not have yet. */
  pendingWriteOf(storeKey: string): PendingWrite | undefined {
    return this.queue.get(storeKey) ?? this.#inFlight.get(storeKey);
  }

  /**
   * Waits for the earlier writes of a key, or of all keys, to reach the store. Returns false if the store is down or this writer is
   * closed while writes are still pending.
   */
  async waitForWrites(storeKey?: string): Promise<boolean> {
    if (!this.#tickets.isOpen(storeKey)) return true;
    return !this.#isClosed && !this.#options.store.breaker.isOpen && this.#tickets.wait(storeKey);
  }

  close(): void {
    this.#isClosed = true;
    this.#tickets.fail();
  }

  #schedulePump(delayMs = 0): void {
    if (this.#isPumpScheduled || this.#isClosed) return;
    this.#isPumpScheduled = true;
    const pump = (): void => {
      this.#isPumpScheduled = false;
      this.#pump();
    };
    if (delayMs > 0) this.#options.host.options.clock.after(delayMs, pump);
    else inNextTurn(pump);
  }

  /** Starts queued writes, up to the concurrency limit. */
  #pump(): void {
    const { breaker } = this.#options.store;
    if (this.#isClosed) return;
    if (breaker.waitMs > 0) {
      this.#schedulePump(breaker.waitMs);
      return;
    }
    // While the breaker is open, send only a single trial write.
    const callLimit = breaker.isOpen ? 1 : maxConcurrentCalls;
    for (const [storeKey, { isExclusive }] of this.queue.all()) {
      const isAtLimit = this.#activeCalls >= (isExclusive ? 1 : callLimit);
      if (isAtLimit || this.#isExclusiveWriteRunning) return;
      if (this.#inFlight.has(storeKey)) continue;
      this.#isExclusiveWriteRunning = isExclusive;
      const mustSendAlone = isExclusive || breaker.isOpen;
      void this.#send(mustSendAlone ? [this.#take(storeKey)] : this.#takeBatch(storeKey));
    }
  }

  /** Dequeues a key's write and marks it as in flight. */
  #take(storeKey: string): NamedWrite {
    const write = this.queue.take(storeKey)!;
    this.#inFlight.set(storeKey, write);
    return [storeKey, write];
  }

  /** Dequeues a key's write, and other writes that can share its batch. */
  #takeBatch(firstKey: string): NamedWrite[] {
    const batch = [this.#take(firstKey)];
    if (!this.#options.store.supportsSetMany || !this.#isBatchable(batch[0]![1])) return batch;
    let batchBytes = 0;
    for (const [storeKey, write] of this.queue.all()) {
      if (batch.length === maxBatchValues || batchBytes > maxBatchBytes) break;
      if (write.isExclusive || !this.#isBatchable(write) || this.#inFlight.has(storeKey)) continue;
      const next = this.#take(storeKey);
      batch.push(next);
      batchBytes += next[1].change.value.length;
    }
    return batch;
  }

  /** Whether a write can be batched: it stores a value that is not a counter and has not been rejected before. */
  #isBatchable({ change, rejections }: PendingWrite): boolean {
    return change.kind === ChangeKind.set && rejections === 0 && !isCounter(change.tags);
  }

  /** Sends dequeued writes, and then schedules the next ones, with a delay if the store has failed. */
  async #send(dequeued: readonly NamedWrite[]): Promise<void> {
    this.#activeCalls++;
    const repairs = dequeued.filter(([, { reason }]) => reason === 'repair');
    if (repairs.length > 0) await Promise.all(repairs.map((repair) => this.#dropIfNeedless(repair)));
    const writes = dequeued.filter(([storeKey, write]) => this.#inFlight.get(storeKey) === write);
    let isStoreHealthy = true;
    // A write that turned into a deletion needs a separate call.
    const batch = writes.filter(([, write]) => this.#isBatchable(write));
    const others = writes.filter(([, write]) => !this.#isBatchable(write));
    if (batch.length > 1) isStoreHealthy = await this.#sendBatch(batch);
    else others.push(...batch);
    const results = await Promise.all(others.map(([storeKey, write]) => this.#sendOne(storeKey, write)));
    const failedWrites = [...(isStoreHealthy ? [] : batch), ...others.filter((_, index) => !results[index])];
    const failedKeys = new Set(failedWrites.map(([storeKey]) => storeKey));
    const { host } = this.#options;
    host.advance();
    for (const [storeKey, { change }] of writes) {
      this.#inFlight.delete(storeKey);
      if (this.queue.has(storeKey) && failedKeys.has(storeKey)) this.#tickets.requeued(storeKey);
      else this.#tickets.finished(storeKey);
      this.#recentWrites.add(storeKey, change, host.replica.replicator.nowMs);
    }
    this.#activeCalls--;
    if (this.#activeCalls === 0) this.#isExclusiveWriteRunning = false;
    if (this.#options.store.breaker.isOpen) this.#tickets.fail();
    const hasFailed = !isStoreHealthy || results.includes(false);
    if (this.queue.size > 0)
      this.#schedulePump(hasFailed ? Math.max(minRetryDelayMs, this.#options.store.breaker.waitMs) : 0);
  }

  /**
   * Ends the repairs of a key if a later write has replaced this node's last one in the store. Each repair can overlap a
   * further record, so they would otherwise continue for as long as a peer keeps writing the key.
   */
  async #dropIfNeedless([storeKey, { change }]: NamedWrite): Promise<void> {
    const written = this.#recentWrites.lastWriteOf(storeKey) ?? change;
    // A missing value is this node's fault only if it has deleted the key. Otherwise, a peer has deleted it.
    const mayHaveDeleted = written.kind !== ChangeKind.set && change.kind === ChangeKind.set;
    const isNeedless = await this.#options.read(change, /* includesHidden */ true).then(
      (stored) => (stored === undefined ? !mayHaveDeleted : compareVersions(stored, written) > 0),
      () => false,
    );
    if (!isNeedless) return;
    this.#inFlight.delete(storeKey);
    this.#tickets.finished(storeKey);
    this.#recentWrites.forget(storeKey);
    if (this.queue.peek(storeKey)?.reason !== 'repair') return;
    this.queue.take(storeKey);
    this.#tickets.finished(storeKey);
  }

  /**
   * Writes a batch, and returns whether the store is healthy. If a healthy store rejects the batch, each value is
   * retried separately, because any one of them may be the cause.
   */
  async #sendBatch(writes: readonly NamedWrite[]): Promise<boolean> {
    try {
      await this.#options.store.setMany(writes.map(([storeKey, { change }]) => this.#entryOf(storeKey, change)));
      return true;
    } catch (error) {
      await this.#awaitOutcome(error);
      const isRejected = error instanceof WriteError && error.isRejected;
      for (const [storeKey, { change }] of writes)
        if (!this.queue.has(storeKey)) this.queue.add(storeKey, change, { rejections: isRejected ? 1 : 0 });
      return false;
    }
  }

  /** Sends one write, and returns whether it succeeded. */
  async #sendOne(storeKey: string, { change, rejections, reason }: PendingWrite): Promise<boolean> {
    try {
      if (isCounter(change.tags))
        await this.#options.runExclusively(change, () => this.#writeCounter(storeKey, change));
      else if (reason !== 'change' && change.kind === ChangeKind.delete) await this.#deleteOlder(storeKey, change);
      else await this.#write(storeKey, change);
      return true;
    } catch (error) {
      const isWritten = await this.#awaitOutcome(error);
      // Retry the write, unless a newer write is queued.
      if (!isWritten && !this.queue.has(storeKey)) {
        if (error instanceof WriteError && error.isRejected) this.#onRejected(storeKey, change, rejections + 1, error);
        else this.queue.add(storeKey, change, { rejections });
      }
      return isWritten;
    }
  }

  /** Repeats a peer's deletion, but spares a newer value. With `mode: 'invalidate'`, a peer's `set` arrives as a deletion. */
  async #deleteOlder(storeKey: string, deletion: Change): Promise<void> {
    const stored = await this.#options.read(deletion);
    if (stored !== undefined && compareVersions(stored, deletion) < 0) await this.#write(storeKey, deletion);
  }

  /**
   * Merges a counter with its parts in the store, then writes it. This node may be missing those parts because of an
   * eviction or a restart, so they are also added to the cache.
   */
  async #writeCounter(storeKey: string, change: Change): Promise<void> {
    const { host, read } = this.#options;
    const storedCounter = await read(change);
    const mergedCounter = storedCounter === undefined ? change : host.replica.joinCounters(change, storedCounter);
    if (mergedCounter !== change && !host.isClosed) {
      host.advance();
      host.replica.recover(mergedCounter);
      host.changed();
    }
    await this.#write(storeKey, mergedCounter);
  }

  /**
   * Waits until a failed call has ended, because the store could still execute it after a later one. Returns whether it
   * was successful.
   */
  async #awaitOutcome(error: unknown): Promise<boolean> {
    if (!(error instanceof WriteError)) return false;
    // The failure may have opened the breaker, which ends `waitForWrites`.
    if (this.#options.store.breaker.isOpen) this.#tickets.fail();
    return (await Promise.race([error.ended, pause(this.#options.host.options.clock, outcomeTimeoutMs)])) ?? false;
  }

  /**
   * Handles a value that a healthy store has rejected. After `maxRejections` attempts, the key is deleted from the
   * store instead.
   */
  #onRejected(storeKey: string, change: Change, rejections: number, cause: WriteError): void {
    if (rejections < maxRejections) this.queue.add(storeKey, change, { rejections, isExclusive: cause.isUncertain });
    else if (change.kind !== ChangeKind.set) {
      this.queue.add(storeKey, change, { rejections });
      this.#tickets.fail(storeKey);
    } else {
      this.queue.add(storeKey, deletionOf(change));
      this.#options.onRejected(change, cause);
    }
  }

  #write(storeKey: string, change: Change): Promise<void> {
    const { store } = this.#options;
    const remainingMs = this.#remainingMsOf(change);
    if (change.kind !== ChangeKind.set || (remainingMs !== undefined && remainingMs <= 0))
      return store.delete(storeKey);
    return store.set(this.#entryOf(storeKey, change));
  }

  #entryOf(storeKey: string, queuedChange: Change): StoreEntry {
    const { replica } = this.#options.host;
    // Correct the expiry for any time during which the machine was suspended (`suspensions.ts`).
    const change = replica.toStored(replica.shortened(queuedChange));
    const remainingMs = this.#remainingMsOf(change);
    // An expired value is stored for a moment, so that it replaces an older one.
    return {
      name: storeKey,
      text: writeRecord(change),
      ttlMs: remainingMs === undefined ? undefined : Math.max(1, Math.ceil(remainingMs)),
    };
  }

  /** How long the store must keep a value, or undefined if it never expires. */
  #remainingMsOf({ expiresAtMs, graceMs }: Change): number | undefined {
    return expiresAtMs === 0 ? undefined : expiresAtMs + graceMs - this.#options.host.replica.replicator.nowMs;
  }
}
