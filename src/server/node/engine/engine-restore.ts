import type { Clock } from '#base';
import type { EngineLink } from '#engine';
import { bulkLane, describeKey, EngineError, hasUserKeys, listUsedDatabases } from '#engine';
import type { RestoreResult } from '#protocol';
import {
  type Command,
  DcacheError,
  databaseCount,
  databaseOf,
  hasTypePrefix,
  isLibrariesKey,
  keyWithoutDatabase,
  librariesKey,
  type Reply,
  splitTyped,
} from '#protocol/commands';
import { dumpCollection, dumpLibraries, dumpString, FunctionLibraries } from '#redis';
import { type FrozenEntry, hasExpired, Store } from '#store';
import { TimeSlices } from '../../api/time-slices.ts';
import { SnapshotRestore } from '../admin/snapshot-restore.ts';

/** Limits for one pipelined batch. */
const maxBatchKeys = 250;
const maxBatchBytes = 4 * 1_048_576;

export interface RestoreContext {
  readonly link: EngineLink;
  readonly clock: Clock;
  readonly maxValueBytes: number;
  /** Writes a value and its media type to database 0. */
  readonly write: (command: Command) => Promise<Reply>;
}

/**
 * Restores a snapshot's keys and functions into an engine. Each key is written atomically, and only if it is missing.
 */
export class EngineRestore {
  readonly #context: RestoreContext;
  readonly #snapshot: Store;
  readonly #slices = new TimeSlices();
  readonly #counts = { restored: 0, expired: 0, skipped: 0 };

  /** The restore modifies `snapshot`. */
  constructor(context: RestoreContext, snapshot: Store) {
    this.#context = context;
    this.#snapshot = snapshot;
  }

  /**
   * Restores the snapshot. If `replace` is set, empties all databases first. Rejects with a `DcacheError`, in which
   * case the keys already written remain.
   */
  async run(replace: boolean): Promise<RestoreResult & { readonly replaced: number }> {
    const { link, clock, maxValueBytes, write } = this.#context;
    const databases = (await listUsedDatabases(await link.currentPrimaries())).filter(
      ({ database }) => database < databaseCount,
    );
    const replaced = databases.reduce((sum, { keys }) => sum + keys, 0);
    if (!replace && (await hasUserKeys(databases)))
      throw new DcacheError(
        'precondition-failed',
        `the engine holds ${replaced} ${replaced === 1 ? 'key' : 'keys'}; restore into an empty engine, or replace the existing data`,
      );
    // Validate before deleting anything.
    await this.#checkDatabases();
    await this.#restoreLibraries(replace);
    if (replace) for (const { primary, database } of databases) await primary.write(['FLUSHDB'], bulkLane(database));
    await this.#restoreDumps();
    // Only the strings in database 0 remain. They are restored with ordinary writes, which preserve media types.
    const valueResult = await new SnapshotRestore({
      write,
      clock,
      maxValueBytes,
      nowMs: () => clock.wallMs(),
      hasOwnClock: true,
      // The engine does not report which keys it has evicted, so this stand-in store reports no evictions.
      waitForStore: async () => ({
        has: () => true,
        get: () => undefined,
        stats: () => new Store().stats(),
        keptBytes: () => 0,
      }),
    }).run(this.#snapshot, /* replace */ false);
    const { restored, expired, skipped } = this.#counts;
    return {
      restored: restored + valueResult.restored,
      expired: expired + valueResult.expired,
      skipped: skipped + valueResult.skipped,
      evicted: valueResult.evicted,
      dropped: valueResult.dropped,
      replaced: replace ? replaced : 0,
    };
  }

  /** Rejects if the snapshot uses a database that the engine does not have. */
  async #checkDatabases(): Promise<void> {
    const entries = this.#snapshot.freeze();
    let highestDatabase = 0;
    try {
      for (const { key } of entries) {
        if (!isLibrariesKey(key)) highestDatabase = Math.max(highestDatabase, databaseOf(key));
        if (!this.#slices.checkTimeLeft()) await this.#slices.next();
      }
    } finally {
      entries.close();
    }
    if (highestDatabase === 0) return;
    await this.#context.link.read(undefined, ['PING'], bulkLane(highestDatabase)).catch((error: Error) => {
      if (!(error.cause instanceof EngineError)) throw error;
      throw new DcacheError(
        'unsupported',
        `the snapshot has keys in database ${highestDatabase}, which the engine does not have (${error.cause.message}); nothing was done; move the keys to database 0 before saving the snapshot`,
      );
    });
  }

  /** Restores the function libraries. As in a cluster, existing functions are kept if the snapshot has none. */
  async #restoreLibraries(replace: boolean): Promise<void> {
    const libraries = FunctionLibraries.decode(this.#snapshot.get(librariesKey)?.value);
    this.#snapshot.delete(librariesKey);
    if (libraries.all.length === 0) return;
    const payload = dumpLibraries(libraries);
    for (const { write } of await this.#context.link.currentPrimaries())
      await write(['FUNCTION', 'RESTORE', payload, replace ? 'FLUSH' : 'REPLACE']).catch((error: Error) => {
        throw withVersionAdvice("the snapshot's functions", error);
      });
  }

  /** Restores all entries except the string values in database 0, and removes them from the snapshot. */
  async #restoreDumps(): Promise<void> {
    const entries = this.#snapshot.freeze();
    let batch: (readonly [FrozenEntry, Uint8Array])[] = [];
    let batchBytes = 0;
    const flushBatch = async (): Promise<void> => {
      const results = await Promise.allSettled(batch.map(([entry, payload]) => this.#restoreKey(entry, payload)));
      for (const result of results) if (result.status === 'rejected') throw result.reason;
      batch = [];
      batchBytes = 0;
    };
    try {
      for (const entry of entries) {
        if (!this.#slices.checkTimeLeft()) await this.#slices.next();
        const isEmptyCollection = entry.collection?.size === 0;
        const isDefaultDatabaseString = !entry.collection && databaseOf(entry.key) === 0;
        if (isEmptyCollection || isDefaultDatabaseString) continue;
        const payload = await this.#dump(entry);
        batchBytes += payload.length;
        batch.push([entry, payload]);
        if (batch.length === maxBatchKeys || batchBytes >= maxBatchBytes) await flushBatch();
      }
      await flushBatch();
    } finally {
      entries.close();
    }
  }

  async #dump({ collection, value, flags }: FrozenEntry): Promise<Uint8Array> {
    if (!collection) return dumpString(hasTypePrefix(flags) ? splitTyped(value).value : value);
    const steps = dumpCollection(collection);
    for (;;) {
      const step = steps.next();
      if (step.done) return step.value;
      if (!this.#slices.checkTimeLeft()) await this.#slices.next();
    }
  }

  /** Moves one key from the snapshot to the engine, unless it has expired or the engine already has it. */
  async #restoreKey({ key: prefixedKey, expiresAtMs }: FrozenEntry, payload: Uint8Array): Promise<void> {
    const { link, clock } = this.#context;
    const database = databaseOf(prefixedKey);
    const key = Uint8Array.from(keyWithoutDatabase(prefixedKey));
    this.#snapshot.delete(Uint8Array.from(prefixedKey));
    const nowMs = clock.wallMs();
    if (hasExpired(expiresAtMs, nowMs)) {
      this.#counts.expired++;
      return;
    }
    const ttlMs = expiresAtMs === 0 ? 0 : Math.ceil(expiresAtMs - nowMs);
    try {
      await link.write(key, ['RESTORE', key, `${ttlMs}`, payload], bulkLane(database));
      this.#counts.restored++;
    } catch (error) {
      const { cause } = error as Error;
      if (!(cause instanceof EngineError && cause.message.startsWith('BUSYKEY')))
        throw withVersionAdvice(describeKey(database, key), error as Error);
      this.#counts.skipped++;
    }
  }
}

/** Adds the required engine versions to an unexpected engine error. Returns other errors unchanged. */
function withVersionAdvice(subject: string, error: Error): Error {
  if (!(error instanceof DcacheError) || error.code !== 'internal') return error;
  return new DcacheError(
    'unsupported',
    `${subject} cannot be restored: ${error.message}; streams and functions require Valkey or Redis 7, and expiring fields require Redis 7.4`,
  );
}
