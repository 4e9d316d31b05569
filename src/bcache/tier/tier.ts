import { redactKey, show } from '#base';
import { type Change, ChangeKind, noTags } from '../core/record/change.ts';
import { isCounter } from '../core/record/counter.ts';
import { CacheError } from '../errors.ts';
import type { KeyEvent } from '../events/events.ts';
import type { FillLeases } from '../fill/fill-leases.ts';
import type { Host } from '../node/host.ts';
import { inNextTurn } from '../time/turn.ts';
import { KeepAlive, singleFlight, withTimeout } from '../time/wait.ts';
import { Marks } from './marks.ts';
import { mayPrecede } from './recent-writes.ts';
import { readRecord, storeKeyOf } from './record.ts';
import { GuardedStore, type KeyvStore } from './store.ts';
import { writeExclusively } from './write-exclusively.ts';
import { StoreWriter } from './writer.ts';

/** Maximum number of keys listed in a `writes-lost` error. */
const maxLostKeys = 1_000;
/** How many of those keys the error's message names. */
const maxKeysInMessage = 5;
/** Time limit for the lock around a counter's read and write, as a multiple of the store timeout. */
const lockTimeoutFactor = 4;
/** Delay before saving marks (cleared namespaces and invalidations), so that other nodes' marks can be included. */
const saveDelayMs = 500;

/**
 * The second tier: a store that all nodes share, for data that does not fit in their memory. An entry is stored as the
 * record that nodes exchange. Its version lets any node recognize an outdated entry, whoever wrote it.
 */
export class Tier {
  readonly #host: Host;
  readonly #store: GuardedStore;
  readonly #writer: StoreWriter;
  /** Records of cleared namespaces and invalidated tags and prefixes, which hide older entries in the store. */
  readonly #marks = new Marks();
  readonly #marksKey: string;
  #areMarksRead = false;
  #isSaveScheduled = false;
  /** Increases with each change to the marks that this node must save. */
  #marksRevision = 0;
  #savedMarksRevision = 0;
  /** The cluster time at which this node's last write of the marks ended. Infinity while one is running. */
  #marksWrittenAtMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;
  /** Values that were lost since the last `flush`. */
  #lostKeys: KeyEvent[] = [];
  #lostCount = 0;
  #isReportScheduled = false;
  #hasWarnedOfMarks = false;
  hits = 0;
  misses = 0;

  constructor(host: Host, store: KeyvStore, leases: () => FillLeases) {
    this.#host = host;
    const { clock, storeTimeoutMs, logger, cluster } = host.options;
    this.#marksKey = `${encodeURIComponent(cluster)}#deleted`;
    this.#store = new GuardedStore(store, storeTimeoutMs, {
      clock,
      onOpen: (cause) => logger.warn({ error: cause.message }, 'the second-tier store is down; continuing without it'),
      onClose: () => logger.info({ pending: this.pending }, 'the second-tier store recovered'),
    });
    this.#writer = new StoreWriter({
      host,
      store: this.#store,
      runExclusively: (change, write) =>
        host.isClosed ? write() : writeExclusively(leases(), change, storeTimeoutMs * lockTimeoutFactor, write),
      onLost: (change) => this.#onLost(change),
      read: ({ space, key }, includesHidden) => this.#readStored(space, key, includesHidden),
      onDropped: (stamp) => {
        // A deletion never reached the store, so treat all values written up to its cluster time (`stamp`) as deleted.
        this.#marks.raiseFloor(stamp);
        this.#scheduleMarksWrite();
      },
      onRejected: ({ space, key, value }, cause) => {
        const message = 'the store rejected a value; it is cached only in memory';
        logger.warn({ namespace: space, key: redactKey(key), bytes: value.length, error: cause.message }, message);
      },
    });
  }

  get isDown(): boolean {
    return this.#store.breaker.isOpen;
  }

  /** Number of writes that the store does not have yet. Unsaved marks count as one write. */
  get pending(): number {
    return this.#writer.pending + (this.#savedMarksRevision < this.#marksRevision ? 1 : 0);
  }

  /**
   * Returns the record of a key's value, which may have expired, and counts a hit or a miss. Returns undefined if the
   * key has no value or the store does not respond. If a counter's write is pending, waits for that write first.
   */
  async read(space: string, key: string): Promise<Change | undefined> {
    const storeKey = this.#storeKeyOf(space, key);
    // A queued counter may be missing other nodes' counts that only the store has. Writing it merges the two.
    if (isCounter(this.#writer.pendingWriteOf(storeKey)?.change.tags ?? noTags)) await this.written(space, key);
    // The cache can evict a value before the store has it.
    const pendingWrite = this.#writer.pendingWriteOf(storeKey);
    const record =
      pendingWrite === undefined
        ? await this.#readStored(space, key).catch(() => undefined)
        : this.#adjustForSuspensions(pendingWrite.change);
    if (record?.kind === ChangeKind.set) {
      this.hits++;
      return record;
    }
    this.misses++;
    return undefined;
  }

  /**
   * Reads a key's record from the store. A record that a mark has deleted is returned only with `includesHidden`. Rejects
   * if the store does not respond.
   */
  async #readStored(space: string, key: string, includesHidden = false): Promise<Change | undefined> {
    if (this.isDown && this.#store.breaker.waitMs > 0) throw new Error('skipped the request because the store is down');
    try {
      const pendingRead = this.#store.get(this.#storeKeyOf(space, key));
      const text = this.#areMarksRead
        ? await pendingRead
        : (await Promise.all([pendingRead, this.#readMarksOnce()]))[0];
      const change = readRecord(text);
      const isRequestedKey = change?.space === space && change.key === key;
      if (!isRequestedKey) return undefined;
      return includesHidden || !this.#marks.covers(change) ? this.#adjustForSuspensions(change) : undefined;
    } catch (error) {
      // The breaker reports the failure. Deletions that were saved meanwhile must be read again.
      this.#areMarksRead = false;
      throw error;
    }
  }

  /** Shortens a record's TTL by the time that the machine was suspended. Returns undefined if that expires it. */
  #adjustForSuspensions(record: Change): Change | undefined {
    this.#host.advance();
    return this.#host.replica.aged(record);
  }

  /**
   * Call this before evicting a value, so that a pending write can keep a copy. `record` returns the value's record.
   */
  evicting(space: string, key: string, record: () => Change): void {
    if (this.#writer.pending > 0) this.#writer.queue.beforeEvict(this.#storeKeyOf(space, key), record);
  }

  write(change: Change): void {
    this.#writer.write(this.#storeKeyOf(change.space, change.key), change);
  }

  /** Call this with each record from a peer, so that no older write of this node replaces it in the store. */
  received(record: Change): void {
    // Counters are merged with the store's content under a lock instead.
    const isPlainWrite =
      record.kind === ChangeKind.delete || (record.kind === ChangeKind.set && !isCounter(record.tags));
    if (isPlainWrite) this.#writer.supersede(this.#storeKeyOf(record.space, record.key), record);
  }

  /**
   * Remembers that a namespace was cleared, or a tag or prefix invalidated. The node that made the change
   * (`isLocal`) saves it to the store. So does a node whose own write of the marks may have overwritten it.
   */
  mark(change: Change, isLocal: boolean): void {
    if (this.#marks.add(change) && (isLocal || mayPrecede(change, this.#marksWrittenAtMs))) this.#scheduleMarksWrite();
    if (this.#hasWarnedOfMarks || !this.#marks.old.isWidened) return;
    this.#hasWarnedOfMarks = true;
    this.#host.options.logger.warn(
      {},
      'the store tracks only the last 20,000 deleted tags, prefixes and namespaces, so older values with similar names are now treated as deleted. To avoid this, delete by key',
    );
  }

  /** Resolves when a key's pending writes have reached the store, or after the store timeout. */
  async written(space: string, key: string): Promise<void> {
    const { clock, storeTimeoutMs } = this.#host.options;
    await withTimeout(clock, storeTimeoutMs, this.#writer.waitForWrites(this.#storeKeyOf(space, key)));
  }

  /** Resolves when the store has all writes. Rejects with a `CacheError` if it is down, or if writes were lost. */
  async flush(): Promise<void> {
    const isWritten = await this.#flush();
    const lostWritesError = this.#takeLostError();
    if (lostWritesError !== undefined) throw lostWritesError;
    if (!isWritten) throw new CacheError('store-unavailable', `the store is down; ${this.pending} writes are pending`);
  }

  /** Waits for all writes and saves the marks. Returns whether the store has both. */
  async #flush(): Promise<boolean> {
    const keepAlive = new KeepAlive(this.#host.options.clock);
    keepAlive.begin();
    try {
      const isWritten = await this.#writer.waitForWrites();
      return (await this.#saveMarks()) && isWritten;
    } finally {
      keepAlive.end();
    }
  }

  /** Waits at most `timeoutMs` for the remaining writes. The application closes the store itself. */
  async close(timeoutMs: number): Promise<void> {
    const { clock, logger } = this.#host.options;
    await withTimeout(clock, timeoutMs, this.#flush());
    if (this.pending > 0) logger.warn({ pending: this.pending }, 'closing with writes that did not reach the store');
    this.#isClosed = true;
    this.#writer.close();
  }

  /** Copies the values of all pending writes. Call it before the cache frees its memory. */
  holdAll(): void {
    this.#writer.queue.copyAllValues();
  }

  #onLost(change: Change): void {
    this.#lostCount++;
    if (this.#lostKeys.length < maxLostKeys) this.#lostKeys.push({ namespace: change.space, key: change.key });
    if (this.#isReportScheduled) return;
    this.#isReportScheduled = true;
    // Report a burst of losses as a single event.
    inNextTurn(() => {
      this.#isReportScheduled = false;
      const error = this.#lostError();
      if (error !== undefined) this.#host.reporter.report(error);
    });
  }

  #lostError(): CacheError | undefined {
    const keys = this.#lostKeys;
    if (keys.length === 0) return undefined;
    const names = keys.slice(0, maxKeysInMessage).map(({ key }) => show(redactKey(key)));
    const message = `${this.#lostCount} values were evicted before they reached the store and were lost: ${names.join(', ')}${this.#lostCount > maxKeysInMessage ? ', …' : ''}. Await flush() between large numbers of writes, or raise maxBytes, maxKeys or maxQueueBytes`;
    return new CacheError('writes-lost', message, { keys });
  }

  /** Returns and clears the `writes-lost` error, so that `flush` reports it only once. */
  #takeLostError(): CacheError | undefined {
    const error = this.#lostError();
    this.#lostKeys = [];
    this.#lostCount = 0;
    return error;
  }

  #storeKeyOf(space: string, key: string): string {
    return storeKeyOf(this.#host.options.cluster, space, key);
  }

  #scheduleMarksWrite(): void {
    this.#marksRevision++;
    if (this.#isSaveScheduled) return;
    this.#isSaveScheduled = true;
    this.#host.options.clock.after(saveDelayMs, () => {
      this.#isSaveScheduled = false;
      void this.#saveMarks();
    });
  }

  readonly #readMarksOnce = singleFlight(async () => {
    await this.#readMarks();
    this.#areMarksRead = true;
  });

  /** Loads the marks of all namespaces, which are stored under a single key. */
  async #readMarks(): Promise<void> {
    const text = await this.#store.get(this.#marksKey);
    if (typeof text !== 'string') return;
    // The next write must be newer than these deletions.
    this.#host.replica.replicator.observe(this.#marks.merge(text));
  }

  /** Waits until the store has the current marks. Returns false if a write fails. */
  async #saveMarks(): Promise<boolean> {
    const revision = this.#marksRevision;
    // A write that is already running may lack the latest marks, in which case a second one follows.
    while (this.#savedMarksRevision < revision) if (!(await this.#writeMarks())) return false;
    return true;
  }

  readonly #writeMarks = singleFlight(async (): Promise<boolean> => {
    try {
      // Read first, to preserve any marks that other nodes have saved in the meantime.
      await this.#readMarks();
      const revision = this.#marksRevision;
      this.#marksWrittenAtMs = Number.POSITIVE_INFINITY;
      await this.#store.set({ name: this.#marksKey, text: this.#marks.toText(), ttlMs: undefined });
      this.#savedMarksRevision = revision;
      return true;
    } catch {
      if (!this.#isClosed) this.#scheduleMarksWrite();
      return false;
    } finally {
      this.#host.advance();
      this.#marksWrittenAtMs = this.#host.replica.replicator.nowMs;
    }
  });
}
