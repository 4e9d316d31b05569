import { type Clock, CollectionType, type Item, type Logger, pause } from '#base';
import {
  DcacheError,
  type Dumped,
  databaseCount,
  defaultLimits,
  isKeyOf,
  keyIn,
  librariesKey,
  readDump,
  typedValue,
} from '#protocol/commands';
import { type FunctionFlag, FunctionLibraries, loadDumpedStream, Stream } from '#redis';
import { hasExpired, Store } from '#store';
import type { EngineLink, EnginePrimary } from './engine-link.ts';
import { bulkLane, describeKey, listUsedDatabases, scanUserKeys } from './keyspace.ts';
import { parseStoredType } from './media-type.ts';
import { companionKey, revisionOf } from './names.ts';
import { fetchPlacement } from './placement.ts';
import { EngineError, type EngineReply } from './wire/reply.ts';
import { fieldsOf, textOf } from './wire/topology.ts';

/** How often to scan the engine, and how long to wait in between, if its keys keep moving. */
const maxScans = 10;
const scanPauseMs = 500;
const { maxKeyBytes } = defaultLimits;

type DumpedCollection = Exclude<Dumped, { readonly value: Uint8Array }>;

/**
 * Copies an engine's functions and the keys of all its databases into a store. Each key is read atomically, but the
 * copy is not a point-in-time snapshot. Anything that the store cannot hold fails the whole copy, so that a backup is
 * never incomplete.
 */
export class EngineBackup {
  readonly #link: EngineLink;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #store: Store;
  readonly #maxBytes: number;
  #revision = 0;

  constructor(link: EngineLink, clock: Clock, logger: Logger, maxBytes: number) {
    this.#link = link;
    this.#clock = clock;
    this.#logger = logger;
    this.#maxBytes = maxBytes;
    this.#store = new Store({ maxBytes, eviction: 'none' });
  }

  /** Copies the engine's data, and returns the filled store. Rejects with a `DcacheError`. */
  async run(): Promise<Store> {
    this.#store.advance(this.#clock.wallMs());
    await this.#copyLibraries();
    // A scan misses keys that move to a server that it has already passed, so repeat it until nothing has moved.
    for (let scan = 0; scan < maxScans; scan++) {
      const { primaries, signature } = await fetchPlacement(this.#link);
      if (signature !== undefined) {
        await this.#copyKeys(primaries);
        if (signature === (await fetchPlacement(this.#link)).signature) return this.#store;
      }
      await pause(this.#clock, scanPauseMs);
    }
    throw new DcacheError(
      'busy',
      'the engine is moving keys between shards, so the snapshot could miss some; try again when no slot is migrating',
    );
  }

  async #copyKeys(primaries: readonly EnginePrimary[]): Promise<void> {
    const databases = await listUsedDatabases(primaries);
    const unsupportedDatabase = databases.find(({ database }) => database >= databaseCount);
    if (unsupportedDatabase)
      throw new DcacheError(
        'unsupported',
        `the engine has keys in database ${unsupportedDatabase.database}, but snapshots support only databases 0 to ` +
          `${databaseCount - 1}; move the keys, or use the engine's backup tools`,
      );
    for (const used of databases)
      for await (const keys of scanUserKeys(used))
        await Promise.all(keys.map((key) => this.#copyKey(used.database, key)));
  }

  async #copyKey(database: number, key: Uint8Array): Promise<void> {
    const link = this.#link;
    const unsupportedKey = (reason: string): DcacheError =>
      new DcacheError(
        'unsupported',
        `${describeKey(database, key)} cannot be saved: ${reason}; delete it, or use the engine's backup tools`,
      );
    if (!isKeyOf(database, key)) throw unsupportedKey('it starts with a prefix that is reserved for other databases');
    // In database 0, a value's media type is stored under a separate "companion" key.
    const typeKey = companionKey('type', key);
    const commands = [
      ['DUMP', key],
      ['PTTL', key],
    ];
    const [reply, type] = await Promise.all([
      link
        .send({ key, isRead: true, commands: [['MULTI'], ...commands, ['EXEC']], lane: bulkLane(database) })
        .then((replies) => replies.at(-1)!),
      database === 0 ? link.read(typeKey, ['GET', typeKey], bulkLane(0)) : null,
    ]);
    const [payload, ttlMs] = reply as unknown as readonly [Uint8Array | EngineError | null, number];
    const prefixedKey = keyIn(database, key);
    // The key has been deleted since the scan, or the scan returned it twice.
    if (payload === null || this.#store.has(prefixedKey)) return;
    let dump: Dumped | undefined;
    try {
      if (payload instanceof EngineError) throw payload;
      dump = readDump(payload);
    } catch (error) {
      throw unsupportedKey((error as Error).message);
    }
    if (!dump) throw unsupportedKey('checksum mismatch');
    // PTTL is negative for a key that never expires. The store uses 0 for such a key.
    const expiresAtMs = ttlMs < 0 ? 0 : this.#clock.wallMs() + Math.max(1, Number(ttlMs));
    if (prefixedKey.length > maxKeyBytes) throw unsupportedKey('the key is too long');
    this.#add(prefixedKey, dump, Math.min(expiresAtMs, Number.MAX_SAFE_INTEGER), type as Uint8Array | null);
  }

  /** Stores a key, or throws if the store is full. `storedType` is its encoded media type, if it has one. */
  #add(key: Uint8Array, dump: Dumped, expiresAtMs: number, storedType: Uint8Array | null): void {
    const store = this.#store;
    const revision = ++this.#revision;
    let isStored = this.#isWithinLimit();
    if (isStored && 'value' in dump) {
      const { flags = 0, contentType } = storedType ? parseStoredType(storedType, revisionOf(dump.value)) : {};
      const value = contentType === undefined ? dump.value : typedValue(contentType, dump.value).value;
      isStored = store.set(key, value, { revision, expiresAtMs, flags }) === 'stored';
    } else if (isStored && !('value' in dump)) {
      this.#addCollection(key, dump, revision, expiresAtMs);
    }
    if (!isStored || !this.#isWithinLimit())
      throw new DcacheError(
        'too-large',
        `the engine holds more than ${this.#maxBytes} bytes, the limit set by this node's --max-bytes`,
      );
  }

  #addCollection(key: Uint8Array, dump: DumpedCollection, revision: number, expiresAtMs: number): void {
    const store = this.#store;
    const [type, items] = itemsOf(dump);
    const change: Parameters<Store['edit']>[3] = (draft) => {
      for (const item of items) {
        // For a hash field, `score` holds the expiry time, or 0 if there is none.
        const fieldExpiresAtMs = type === CollectionType.hash ? item.score : 0;
        if (type === CollectionType.list) draft.insert(draft.size, item.value);
        else if (!hasExpired(fieldExpiresAtMs, store.nowMs)) draft.put(item);
        if (fieldExpiresAtMs > store.nowMs) draft.expire(item.member, fieldExpiresAtMs);
      }
      return true;
    };
    store.edit(key, type, revision, change, expiresAtMs);
  }

  #isWithinLimit(): boolean {
    return this.#store.stats().liveBytes <= this.#maxBytes;
  }

  /** Copies the function libraries from one shard, because all shards have the same functions. */
  async #copyLibraries(): Promise<void> {
    let listReply: EngineReply;
    try {
      listReply = await this.#link.read(undefined, ['FUNCTION', 'LIST', 'WITHCODE']);
    } catch (error) {
      const { cause } = error as Error;
      // Continue without functions only if the engine forbids or lacks this command, because this node's clients then
      // cannot have created any.
      if (!(cause instanceof EngineError) || !/^(NOPERM|ERR unknown command)/.test(cause.message)) throw error;
      this.#logger.info(
        { reason: cause.message },
        "failed to list the engine's functions; saving the snapshot without them",
      );
      return;
    }
    const libraries = (listReply as readonly EngineReply[]).map(fieldsOf).map((library) => ({
      name: textOf(library.get('library_name')),
      code: library.get('library_code') as Uint8Array,
      functions: (library.get('functions') as readonly EngineReply[]).map(fieldsOf).map((fields) => ({
        name: textOf(fields.get('name')),
        description: fields.get('description') ? textOf(fields.get('description')) : undefined,
        flags: (fields.get('flags') as readonly EngineReply[]).map((flag) => textOf(flag) as FunctionFlag),
      })),
    }));
    if (libraries.length === 0) return;
    const value = new FunctionLibraries(libraries).encode();
    this.#add(librariesKey, { value }, /* expiresAtMs */ 0, /* storedType */ null);
  }
}

function itemsOf(dump: DumpedCollection): readonly [CollectionType, readonly Item[]] {
  if ('items' in dump) return [dump.collection, dump.items];
  const stream = new Stream(undefined);
  loadDumpedStream(stream, dump.stream);
  return [CollectionType.stream, stream.newItems];
}
