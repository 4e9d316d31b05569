import { type Clock, collectGarbage, collectionTypeOf, equalBytes, pause } from '#base';
import type { RestoreResult } from '#protocol';
import {
  type Command,
  CommandType,
  checkReply,
  DcacheError,
  type EntryWrite,
  ExpiryType,
  ifAbsent,
  isLibrariesKey,
  librariesKey,
  maxLimits,
  type Reply,
  ReplyType,
  RespError,
  type StampedCommand,
  type TransactionCommand,
  type UpdateCommand,
  UpdateType,
  WriteSequence,
  withSession,
} from '#protocol/commands';
import { type EvictionPolicy, hasExpired, type ScanEntry, type Store } from '#store';
import { recordName as optionRecordName } from '../../capacity/option-record.ts';
import { entriesPerTurn, isKept, isOversized, nextTurn } from './restore-check.ts';
import { restoreCollection, type SavedCollection } from './restore-collection.ts';

/** The cluster that a snapshot is restored into. */
export interface RestoreTarget {
  /** Sends one command to the leader. */
  readonly write: (command: Command) => Promise<Reply>;
  readonly clock: Clock;
  /** Returns the log time, the clock by which the cluster expires entries. */
  readonly nowMs: () => number;
  /**
   * True for an external engine, whose clock may differ. It is sent each entry's remaining TTL instead of its expiry
   * time.
   */
  readonly hasOwnClock?: boolean;
  /** Longer values are skipped, because no server accepts them. */
  readonly maxValueBytes: number;
  /** The cluster's eviction policy. Undefined for an external engine, which reports its own lack of memory. */
  readonly eviction?: EvictionPolicy;
  /** Returns this node's store, after it has applied every acknowledged write. */
  readonly waitForStore: () => Promise<Pick<Store, 'get' | 'has' | 'stats' | 'keptBytes'>>;
}

type SavedValue = Pick<EntryWrite, 'key' | 'value' | 'flags'> & Pick<ScanEntry, 'expiresAtMs'>;

/** Maximum size of one command. It is less than a log batch, which leaves room for client writes. */
const maxBatchBytes = 512 * 1024;
const maxBatchEntries = 1_024;
/** How long a batch is retried while there is no leader, in milliseconds. */
const retryTimeoutMs = 60_000;
const retryDelayMs = 100;
/** Maximum number of attempts to restore a collection whose temporary key clients keep changing. */
const maxCollectionAttempts = 3;
const sessionTtlMs = 300_000;
/**
 * A restore may fill a cluster to this multiple of its memory limit. A snapshot that fits can still be rejected at the
 * limit: a write reserves room for its worst case, a temporary key has a longer name, and clients write meanwhile.
 */
const maxFill = 1.25;
/**
 * Garbage is collected each time this much of the snapshot has been written. V8 would wait until the replaced data and
 * the written part of the snapshot have far exceeded the planned memory.
 */
const collectionIntervalBytes = 64 * 1_048_576;

/**
 * Writes the entries of a snapshot into the cluster through the log. They are written in bounded batches, so that
 * clients are served meanwhile. Only missing keys are written, so concurrent client writes take precedence. All batches
 * use one session, so that each is applied once, even if the leader changes.
 *
 * Entries keep their expiry time, and expired ones are skipped. They get new revisions, because a revision is a write's
 * sequence number.
 */
export class SnapshotRestore {
  readonly #target: RestoreTarget;
  #writeSequence: WriteSequence | undefined;
  /** The number of entries that the cluster would never evict, but had no room for. */
  #rejectedCount = 0;
  /** The number of entries that were skipped although the cluster does not have their key. */
  #droppedCount = 0;

  constructor(target: RestoreTarget) {
    this.#target = target;
  }

  /**
   * Moves the entries of `source` into the cluster. If `replace` is set, deletes every entry first. Rejects with a
   * `DcacheError`, in which case the entries already written remain. Its code is `full` if the cluster had no room for an
   * entry that it would never evict.
   */
  async run(source: Store, replace: boolean): Promise<RestoreResult> {
    const { waitForStore, eviction } = this.#target;
    const session = checkReply(await this.#sendWithRetries({ type: CommandType.openSession, ttlMs: sessionTtlMs }));
    this.#writeSequence = new WriteSequence(session);
    let skipped = await this.#restoreLibraries(source, replace);
    if (replace) await this.#writeInSession({ type: CommandType.clear });
    const evictionsBefore = (await waitForStore()).stats().evictions;
    let expired = 0;
    let restored = 0;
    let batch: SavedValue[] = [];
    let batchBytes = 0;
    const flush = async (): Promise<void> => {
      const writtenCount = await this.#restoreValues(batch);
      restored += writtenCount;
      skipped += batch.length - writtenCount;
      batch = [];
      batchBytes = 0;
    };
    let entryCount = 0;
    let collectAtBytes = source.liveBytes;
    for (const entry of source.drain()) {
      if (source.liveBytes <= collectAtBytes && collectAtBytes >= collectionIntervalBytes) {
        collectGarbage();
        collectAtBytes = source.liveBytes - collectionIntervalBytes;
      }
      const { key, expiresAtMs, valueBytes, collection } = entry;
      if (this.#hasExpired(entry)) expired++;
      else if (!this.#isAccepted(entry)) {
        skipped++;
        this.#droppedCount++;
      } else if (collection) {
        // The session ID and the running count make the temporary key's name unique.
        const name = `${session}-${restored + skipped}`;
        const isPinned = eviction === 'volatile' && expiresAtMs === 0;
        if (await this.#restoreCollection({ key, collection, expiresAtMs, name, isPinned })) restored++;
        else {
          skipped++;
          if (!(await waitForStore()).has(key) && !this.#hasExpired(entry)) this.#droppedCount++;
        }
      } else {
        if (batchBytes + valueBytes > maxBatchBytes && batch.length > 0) await flush();
        batch.push(entry);
        batchBytes += key.length + valueBytes;
        if (batch.length === maxBatchEntries) await flush();
      }
      if (++entryCount % entriesPerTurn === 0) await nextTurn();
    }
    if (batch.length > 0) await flush();
    await this.#sendWithRetries({ type: CommandType.closeSession, id: session }).catch(() => {
      // The session expires by itself.
    });
    if (this.#rejectedCount > 0)
      throw new DcacheError(
        'full',
        `the restore is incomplete: ${this.#rejectedCount} of the snapshot's entries did not fit; stop the clients that ` +
          'write, or raise the limit with CONFIG SET maxmemory, and restore again with --replace',
      );
    // The counter also includes temporary keys and the keys of concurrent clients, so this is an estimate.
    const evicted = Math.min(restored, (await waitForStore()).stats().evictions - evictionsBefore);
    return { restored: restored - evicted, expired, skipped, evicted, dropped: this.#droppedCount };
  }

  /** Writes the values whose keys are missing, and returns how many were written. */
  async #restoreValues(values: readonly SavedValue[]): Promise<number> {
    const { nowMs, hasOwnClock, eviction, waitForStore } = this.#target;
    const entries: EntryWrite[] = [];
    const writes: UpdateCommand[] = [];
    for (const saved of values) {
      const { key, value, flags, expiresAtMs } = saved;
      // 0 means no expiry, both as an expiry time and as a TTL.
      if (expiresAtMs === 0) entries.push({ key, value, flags, ttlMs: 0 });
      else if (hasOwnClock) entries.push({ key, value, flags, ttlMs: Math.max(1, expiresAtMs - nowMs()) });
      // A TTL in `load` would start when the leader accepts the command, possibly a minute later.
      else writes.push(writeIfAbsent(saved));
    }
    const loaded =
      entries.length === 0 ? 0 : ((await this.#writeInSession({ type: CommandType.load, entries })).count ?? 0);
    const transaction = { type: CommandType.transaction, checks: [] } as const;
    const written =
      loaded + (writes.length === 0 ? 0 : countWritten(await this.#writeInSession({ ...transaction, writes })));
    if (written === values.length) return written;
    // `load` does not say whether a key existed or did not fit.
    const store = await waitForStore();
    const absent = values.filter((saved) => !store.has(saved.key) && !this.#hasExpired(saved));
    const missing = absent.filter((saved) => isKept(eviction, saved));
    // An absent entry may also have been written and then evicted.
    this.#droppedCount += Math.min(absent.length - missing.length, values.length - written);
    if (missing.length === 0) return written;
    const reply = await this.#writeBeyondLimit({ ...transaction, writes: missing.map(writeIfAbsent) });
    if (!reply) this.#rejectedCount += missing.length;
    return written + (reply ? countWritten(reply) : 0);
  }

  /** Sends a transaction that may exceed the memory limit. Returns undefined if the cluster is too far above it. */
  async #writeBeyondLimit(command: TransactionCommand): Promise<Reply | undefined> {
    const store = await this.#target.waitForStore();
    if (store.keptBytes() >= maxFill * store.stats().maxBytes) return undefined;
    return this.#writeInSession({ ...command, atomic: { mayExceed: true, receipts: [] } });
  }

  #hasExpired({ expiresAtMs }: Pick<ScanEntry, 'expiresAtMs'>): boolean {
    return expiresAtMs !== 0 && hasExpired(expiresAtMs, this.#target.nowMs());
  }

  /** Restores a collection with retries. Returns false if it is skipped because it exists or does not fit. */
  async #restoreCollection(source: SavedCollection): Promise<boolean> {
    const { maxValueBytes, eviction, waitForStore } = this.#target;
    const write = async (command: StampedCommand): Promise<Reply> => {
      const reply = await this.#writeInSession(command);
      const hasNoRoom = reply.results?.some(({ type }) => type === ReplyType.full || type === ReplyType.tooLarge);
      if (!hasNoRoom || command.type !== CommandType.transaction || !isKept(eviction, source)) return reply;
      const secondReply = await this.#writeBeyondLimit(command);
      if (!secondReply) this.#rejectedCount++;
      return secondReply ?? reply;
    };
    let evictionsBeforeAttempt = 0;
    for (let attempt = 1; attempt <= maxCollectionAttempts; attempt++) {
      const outcome = await restoreCollection(source, maxValueBytes, write);
      // `disturbed` means that the temporary key was changed or evicted, or that a client has created the target key.
      // Retry only if the target key is still missing.
      if (outcome !== 'disturbed') return outcome === 'restored';
      const store = await waitForStore();
      if (store.has(source.key)) return false;
      // If entries were evicted, the last attempt may have failed for lack of memory.
      if (attempt === maxCollectionAttempts && store.stats().evictions > evictionsBeforeAttempt) return false;
      evictionsBeforeAttempt = store.stats().evictions;
    }
    throw new DcacheError(
      'precondition-failed',
      'the restore is incomplete: a client deleted or changed its temporary keys "dcache-restore-…"; stop that client, and restore again',
    );
  }

  /**
   * Restores the function libraries and stored settings, and removes their hidden key from `source`. Returns how many
   * libraries were skipped. With `replace`, this deletes all of the cluster's keys if it needs their space.
   */
  async #restoreLibraries(source: Store, replace: boolean): Promise<number> {
    const value = source.get(librariesKey)?.value;
    source.delete(librariesKey);
    if (!value) return 0;
    // An oversized entry is not decoded, and counts as one skipped library.
    if (value.length > this.#target.maxValueBytes) {
      this.#droppedCount++;
      return 1;
    }
    const { FunctionLibraries } = await import('#redis');
    const savedLibraries = FunctionLibraries.decode(value);
    const currentLibraries = FunctionLibraries.decode((await this.#target.waitForStore()).get(librariesKey)?.value);
    let libraries = replace && savedLibraries.all.length > 0 ? new FunctionLibraries([]) : currentLibraries;
    let skipped = 0;
    for (const library of savedLibraries.all) {
      if (libraries.all.some(({ code }) => equalBytes(code, library.code))) continue;
      try {
        libraries = libraries.with([library], /* mayReplace */ false);
      } catch (error) {
        // As with keys, an existing library or function of the same name is kept.
        if (!(error instanceof RespError)) throw error;
        skipped++;
      }
    }
    // The entry also stores the CONFIG SET settings, which this cluster's clients rely on. The current
    // settings therefore take precedence over the saved ones.
    const savedSettings = [...savedLibraries.settings].filter(([name]) => name !== optionRecordName);
    const merged = new FunctionLibraries(libraries.all, [...savedSettings, ...currentLibraries.settings]);
    const command = { type: CommandType.set, key: librariesKey, value: merged.encode(), ttlMs: 0, flags: 0 };
    try {
      await this.#writeInSession(command);
    } catch (error) {
      // If the cache is full of keys that the restore will replace, delete them now to make room. After any other
      // error, the keys must remain intact.
      if (!replace || !(error instanceof DcacheError) || error.code !== 'full') throw error;
      await this.#writeInSession({ type: CommandType.clear });
      await this.#writeInSession(command);
    }
    return skipped;
  }

  /** Whether an entry can be restored. Excludes oversized values, and keys that version 0.2.0 wrote by mistake. */
  #isAccepted(entry: ScanEntry): boolean {
    if (entry.key.length > maxLimits.maxKeyBytes || isLibrariesKey(entry.key)) return false;
    return collectionTypeOf(entry.flags) !== undefined || !isOversized(entry, this.#target.maxValueBytes);
  }

  /**
   * Sends a command in the restore's session. Rejects on any error reply except a failed condition or a missing key.
   */
  async #writeInSession(command: StampedCommand): Promise<Reply> {
    const stamp = this.#writeSequence!.next()!;
    const reply = await this.#sendWithRetries(withSession(command, stamp));
    this.#writeSequence!.end(stamp);
    // Another client has written or deleted the key, or it was evicted.
    const toleratedReplies: readonly ReplyType[] = [ReplyType.preconditionFailed, ReplyType.notFound];
    if (!toleratedReplies.includes(reply.type)) checkReply(reply);
    return reply;
  }

  /**
   * Sends a command with retries. This is safe: opening or closing a session twice is harmless, and the session
   * deduplicates all other commands.
   */
  async #sendWithRetries(command: Command): Promise<Reply> {
    const { write, clock } = this.#target;
    const deadlineMs = clock.monotonicMs() + retryTimeoutMs;
    for (;;) {
      try {
        return await write(command);
      } catch (error) {
        const isRetryable =
          error instanceof DcacheError && ['busy', 'no-leader', 'unknown-outcome', 'disk-full'].includes(error.code);
        if (!isRetryable || clock.monotonicMs() >= deadlineMs) throw error;
      }
      await pause(clock, retryDelayMs);
    }
  }
}

/** Returns the write that stores a value with its absolute expiry time, unless its key exists. */
function writeIfAbsent({ key, value, flags, expiresAtMs }: SavedValue): UpdateCommand {
  const expiry = { type: expiresAtMs === 0 ? ExpiryType.never : ExpiryType.at, ms: expiresAtMs };
  return {
    type: CommandType.update,
    key,
    update: { type: UpdateType.replace, value, flags, expiry },
    condition: ifAbsent,
  };
}

function countWritten({ results = [] }: Reply): number {
  return results.filter(({ type }) => type === ReplyType.ok).length;
}
