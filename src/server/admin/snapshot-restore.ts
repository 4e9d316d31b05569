import { type Clock, collectGarbage, collectionTypeOf, equalBytes, pause } from '#base';
import type { RestoreResult } from '#protocol';
import {
  type Command,
  CommandType,
  checkReply,
  DcacheError,
  type EntryWrite,
  ExpiryType,
  hasTypePrefix,
  ifAbsent,
  isLibrariesKey,
  librariesKey,
  maxLimits,
  maxTypePrefixBytes,
  type Reply,
  ReplyType,
  RespError,
  type StampedCommand,
  type UpdateCommand,
  UpdateType,
  WriteSequence,
  withSession,
} from '#protocol/commands';
import { hasExpired, type ScanEntry, type Store } from '#store';
import { recordName as optionRecordName } from '../capacity/option-record.ts';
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
  /** Returns this node's store, after it has applied every acknowledged write. */
  readonly waitForStore: () => Promise<Pick<Store, 'get' | 'has' | 'stats'>>;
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
/** Other tasks can run after this many entries, even if none of them is written. */
const entriesPerTurn = 1_024;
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

  constructor(target: RestoreTarget) {
    this.#target = target;
  }

  /**
   * Moves the entries of `source` into the cluster. If `replace` is set, deletes every entry first. Rejects with a
   * `DcacheError`, in which case the entries already written remain.
   */
  async run(source: Store, replace: boolean): Promise<RestoreResult> {
    const { nowMs, waitForStore } = this.#target;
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
      if (expiresAtMs !== 0 && hasExpired(expiresAtMs, nowMs())) expired++;
      else if (!this.#isAccepted(entry)) skipped++;
      else if (collection) {
        // The session ID and the running count make the temporary key's name unique.
        const name = `${session}-${restored + skipped}`;
        if (await this.#restoreCollection({ key, collection, expiresAtMs, name })) restored++;
        else skipped++;
      } else {
        if (batchBytes + valueBytes > maxBatchBytes && batch.length > 0) await flush();
        batch.push(entry);
        batchBytes += key.length + valueBytes;
        if (batch.length === maxBatchEntries) await flush();
      }
      if (++entryCount % entriesPerTurn === 0) await new Promise((resolve) => setImmediate(resolve));
    }
    if (batch.length > 0) await flush();
    await this.#sendWithRetries({ type: CommandType.closeSession, id: session }).catch(() => {
      // The session expires by itself.
    });
    // The counter also includes temporary keys and the keys of concurrent clients, so this is an estimate.
    const evicted = Math.min(restored, (await waitForStore()).stats().evictions - evictionsBefore);
    return { restored: restored - evicted, expired, skipped, evicted };
  }

  /** Writes the values whose keys are missing, and returns how many were written. */
  async #restoreValues(values: readonly SavedValue[]): Promise<number> {
    const { nowMs, hasOwnClock } = this.#target;
    const entries: EntryWrite[] = [];
    const writes: UpdateCommand[] = [];
    for (const { key, value, flags, expiresAtMs } of values) {
      // 0 means no expiry, both as an expiry time and as a TTL.
      if (expiresAtMs === 0) entries.push({ key, value, flags, ttlMs: 0 });
      else if (hasOwnClock) entries.push({ key, value, flags, ttlMs: Math.max(1, expiresAtMs - nowMs()) });
      else {
        // Use an absolute expiry time. A TTL in `load` would start when the leader accepts the command, possibly a
        // minute later.
        const update = { type: UpdateType.replace, value, flags, expiry: { type: ExpiryType.at, ms: expiresAtMs } };
        writes.push({ type: CommandType.update, key, update, condition: ifAbsent });
      }
    }
    const loaded =
      entries.length === 0 ? 0 : ((await this.#writeInSession({ type: CommandType.load, entries })).count ?? 0);
    if (writes.length === 0) return loaded;
    const { results = [] } = await this.#writeInSession({ type: CommandType.transaction, checks: [], writes });
    return loaded + results.filter(({ type }) => type === ReplyType.ok).length;
  }

  /** Restores a collection with retries. Returns false if it is skipped because it exists or does not fit. */
  async #restoreCollection(source: SavedCollection): Promise<boolean> {
    const { maxValueBytes, waitForStore } = this.#target;
    let evictionsBeforeAttempt = 0;
    for (let attempt = 1; attempt <= maxCollectionAttempts; attempt++) {
      const outcome = await restoreCollection(source, maxValueBytes, (command) => this.#writeInSession(command));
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
    if (value.length > this.#target.maxValueBytes) return 1;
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
  #isAccepted({ key, flags, valueBytes }: ScanEntry): boolean {
    if (key.length > maxLimits.maxKeyBytes || isLibrariesKey(key)) return false;
    const maxBytes = this.#target.maxValueBytes + (hasTypePrefix(flags) ? maxTypePrefixBytes : 0);
    return collectionTypeOf(flags) !== undefined || valueBytes <= maxBytes;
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
