import { ByteReader, BytesError, ByteWriter, collectGarbage, hostLimits } from '#base';
import {
  type Command,
  CommandType,
  decodeLogEntry,
  type Found,
  idempotentSalvageLevel,
  latestLevel,
  missesLevel,
  type Reply,
  ReplyType,
  type SessionStamp,
  takesSession,
} from '#protocol/commands';
import {
  ConfChangeType,
  type ConfChangeV2,
  type ConfState,
  type SnapshotMetadata,
  type StateMachine,
  type StateMachineSnapshot,
} from '#raft';
import { type EvictionPolicy, isEvictionPolicy, type Store, type StoreOptions, type StoreRestorer } from '#store';
import { CacheContent } from './cache-content.ts';
import type { ChangeListener } from './changes.ts';
import type { Preparations } from './collections/preparations.ts';
import { damageMessage, skippedWriteMessage, type WarningListener } from './damage.ts';
import { keyCountOf } from './database-content.ts';
import { Directory } from './directory.ts';
import { librariesIn, restoreLibraries } from './kept-libraries.ts';
import { IdempotencyTable } from './sessions/idempotency-table.ts';
import { SessionTable } from './sessions/session-table.ts';
import { readSnapshotStream, writeSnapshotStream } from './snapshot-stream.ts';

/**
 * Format 2 adds idempotency keys, and format 3 adds the feature level. Format 3 is written only once the log uses a
 * feature that needs it, so that older nodes can read snapshots during an upgrade. Starting at `missesLevel`, the size
 * of the eviction policy's small queue (S3-FIFO) is stored after the level.
 */
const snapshotFormat = 3;
/** The format that is written while the log is still at feature level 1. */
const formatWithoutLevel = 2;

/** The cache's limits. They are replicated through the log, so they are the same on all nodes. */
export interface Bounds {
  readonly maxBytes: number;
  readonly eviction: EvictionPolicy;
}

/** Called with log time when an entry or a snapshot changes it. */
export type StampListener = (stampMs: number) => void;

const ok = (revision: number): Reply => ({ type: ReplyType.ok, revision });
/** Whether a write, or any write of a transaction, was rejected because the cache is full. */
const isFull = ({ type, results }: Reply): boolean => type === ReplyType.full || results?.some(isFull) === true;
const isLoad = ({ type }: Command): boolean => type === CommandType.load;
const notFound: Reply = { type: ReplyType.notFound, revision: 0 };

/**
 * The replicated cache: bytes -> Command -> Store -> Reply. It is a pure function of the applied entries, so all nodes
 * have the same state at the same log index. It uses no clock, no random numbers, and no option that could differ
 * between nodes.
 */
export class CacheStateMachine implements StateMachine<readonly Reply[]> {
  readonly #content: CacheContent;
  /** The name and address of each cluster member. Restoring a snapshot replaces this object. */
  directory: Directory = new Directory();
  /** Called for each `SealCommand`, which reports that a backup handover has started or stopped. */
  onSeal: (isSealed: boolean) => void = () => {};
  /**
   * Whether anything may read the entries during `restore`. If not, they are dropped first, so that a node that has
   * restarted far behind the others does not hold two states in memory.
   */
  hasReaders: () => boolean = () => true;
  /** The number of log entries with a write that did not fit. Local, not replicated. */
  refusals = 0;
  /** The applied log bytes that belong to large values or restores (see `StateMachine.bulkBytes`). Not replicated. */
  bulkBytes = 0;
  #sessions = new SessionTable();
  #idempotency = new IdempotencyTable();
  #onReceipt: (content: Uint8Array | undefined) => void = () => {};
  readonly #onStamp: StampListener;
  /** Called after a `configure` command or a snapshot has set the limits. */
  readonly #onBounds: (bounds: Bounds) => void;

  constructor(options: StoreOptions, onStamp: StampListener = () => {}, onBounds: (bounds: Bounds) => void = () => {}) {
    this.#content = new CacheContent(options);
    this.#onStamp = onStamp;
    this.#onBounds = onBounds;
  }

  /** The current store. Do not retain the reference, because a snapshot or `configure` can replace it. */
  get store(): Store {
    return this.#content.store;
  }

  /** Changes the seed of the store's key hash. This does not change the replicated state. */
  reseed(seed: number): void {
    this.#content.reseed(seed);
  }

  get preparations(): Preparations {
    return this.#content.preparations;
  }

  /** Call periodically to free unused memory. Does not change replicated state. Returns whether more work remains. */
  tidy(): boolean {
    const hasMore = this.store.tidy();
    this.preparations.tidy();
    return hasMore;
  }

  get sizeBytes(): number {
    return this.store.liveBytes;
  }

  /** The number of entries that clients see. */
  get keyCount(): number {
    return keyCountOf(this.store);
  }

  get revision(): number {
    return this.#content.revision;
  }

  /**
   * Sets the revision, so that numbering continues from a state that this one replaces. This bypasses the log, so call
   * it only on a state that no other node shares.
   */
  continueAfter(revision: number): void {
    this.#content.revision = revision;
  }

  /**
   * Moves log time backwards, and discards all sessions and idempotency keys. If `keepsTtls` is set, keys keep their
   * remaining TTL instead of their absolute expiry time. This bypasses the log, so call it only on a state that no
   * other node shares.
   */
  setTimeBack(stampMs: number, keepsTtls: boolean): void {
    this.store.setTimeBack(stampMs, keepsTtls ? this.stampMs - stampMs : 0);
    this.#content.stampMs = stampMs;
    // Both tables expire oldest first, so an entry with a future timestamp would block the expiry of later entries.
    this.#sessions = new SessionTable();
    this.#idempotency = new IdempotencyTable();
  }

  /** The `Change.index` of the last applied entry, ignoring Raft's internal entries. */
  get appliedIndex(): number {
    return this.#content.index;
  }

  /** The offset from a log index to the corresponding change index or watch position. */
  get indexBase(): number {
    return this.#content.indexBase;
  }

  get eviction(): EvictionPolicy {
    return this.#content.eviction;
  }

  /** The feature level that the log uses. */
  get level(): number {
    return this.#content.level;
  }

  /** Log time: the highest timestamp of the applied entries. */
  get stampMs(): number {
    return this.#content.stampMs;
  }

  get sessionCount(): number {
    return this.#sessions.size;
  }

  /** Whether the write with this stamp has already been processed. False if its session is unknown. */
  hasPassed(stamp: SessionStamp): boolean {
    return this.#sessions.hasPassed(stamp);
  }

  /** Called for each change while an entry is applied. The listener must not call this object. */
  set onChange(listener: ChangeListener | undefined) {
    this.#content.onChange = listener;
  }

  /** Called with the encoded function libraries whenever they may have changed. */
  set onLibraries(listener: CacheContent['onLibraries']) {
    this.#content.onLibraries = listener;
  }

  /**
   * Called with each applied receipt, which holds the results of commands that the leader ran for another node (see
   * `Atomic`). Receives undefined if receipts may be missing, which happens after a snapshot or if one of the
   * transaction's writes was rejected. The listener must not call this object.
   */
  set onReceipt(listener: (content: Uint8Array | undefined) => void) {
    this.#onReceipt = listener;
    this.#content.onReceipt = listener;
  }

  /** Sets the function that finds the observer, if any, to call between a transaction's writes. */
  set observerOf(find: CacheContent['observerOf']) {
    this.#content.observerOf = find;
  }

  /** Called for recoverable damage in a log entry or snapshot, and when a collection without a TTL is first evicted. */
  set onWarning(listener: WarningListener) {
    this.#content.onWarning = listener;
  }

  /** Called when the log shows that the cluster has continued after a majority lost its data. */
  set onRenewal(listener: CacheContent['onRenewal']) {
    this.#content.onRenewal = listener;
  }

  /** Applies a log entry, and returns one reply for each of its commands. */
  apply(entry: { readonly data: Uint8Array; readonly index?: number; readonly term?: number }): readonly Reply[] {
    const { data, index = 0 } = entry;
    const { stampMs, commands } = decodeLogEntry(data, (command, fault) =>
      this.#content.onWarning(skippedWriteMessage(index, command, fault)),
    );
    const hasTimeAdvanced = this.#content.begin(index, stampMs);
    if (hasTimeAdvanced) {
      this.#idempotency.expire(stampMs);
      this.#onStamp(stampMs);
    }
    const replies = new Array<Reply>(commands.length);
    for (let i = 0; i < commands.length; i++) replies[i] = this.#applyOne(commands[i]!);
    if (replies.some(isFull)) this.refusals++;
    // Cap at the log entry's size, because a short command such as APPEND can write a large value.
    const largeValueBytes = Math.min(data.length, this.#content.limiter.takeBulkBytes());
    this.bulkBytes += commands.every(isLoad) ? data.length : largeValueBytes;
    return replies;
  }

  /** Updates the directory: records the identities of added nodes, and forgets former members. */
  applyMembership(change: ConfChangeV2, confState: ConfState): void {
    for (const memberChange of change.changes) {
      if (memberChange.type !== ConfChangeType.removeNode && change.context)
        this.directory.learn(memberChange.nodeId, change.context);
    }
    this.directory.retain(
      new Set([...confState.voters, ...confState.learners, ...confState.votersOutgoing, ...confState.learnersNext]),
    );
  }

  /** Looks up a key in the current state, and records a miss if it is absent. */
  read(key: Uint8Array): Found | undefined {
    return this.#content.find(key);
  }

  snapshot(): StateMachineSnapshot {
    const header = new ByteWriter();
    header
      .u8(this.#content.level === 1 ? formatWithoutLevel : snapshotFormat)
      .u64(this.#content.revision)
      .u64(this.#content.stampMs)
      .text(this.#content.eviction);
    this.directory.write(header);
    this.#sessions.write(header);
    this.#idempotency.write(header);
    this.#writeLevel(header);
    const storeSnapshot = this.store.snapshot();
    const bytes = header.copy();
    return {
      chunks: () => writeSnapshotStream(bytes, storeSnapshot.chunks()),
      close: () => storeSnapshot.close(),
    };
  }

  /**
   * Replaces the whole state. If it `hasReaders`, invalid chunks change nothing. `metadata` contains the log index of
   * the snapshot.
   */
  async restore(chunks: AsyncIterable<Uint8Array>, metadata?: Pick<SnapshotMetadata, 'index'>): Promise<void> {
    if (!this.hasReaders()) this.#dropEntries();
    const restorer = this.store.restore((damage) => this.#content.onWarning(damageMessage(damage)));
    let header: Uint8Array | undefined;
    try {
      await readSnapshotStream(
        chunks,
        (bytes) => {
          header = bytes.slice();
        },
        (bytes) => restorer.write(bytes),
      );
      this.#restoreFrom(new ByteReader(header!), restorer, metadata?.index ?? 0);
    } catch (error) {
      restorer.abort();
      throw error;
    }
  }

  /** Frees the memory of all entries, except the one with the function libraries and stored settings. */
  #dropEntries(): void {
    const { store } = this;
    const isLarge = store.liveBytes >= hostLimits().buffers.garbageBytes;
    const libraries = librariesIn(store);
    store.clear();
    if (libraries) restoreLibraries(store, libraries, this.revision);
    if (isLarge) collectGarbage();
  }

  /** Decodes the snapshot's header, and then installs the snapshot. Nothing changes until the header is validated. */
  #restoreFrom(reader: ByteReader, restorer: StoreRestorer, index: number): void {
    const format = reader.u8();
    if (format < 1 || format > snapshotFormat)
      throw new BytesError(
        `snapshot has format ${format}, but this version reads formats 1 to ${snapshotFormat}; a newer version wrote it, so run that version`,
      );
    const revision = reader.u64();
    const stampMs = reader.u64();
    const eviction = reader.text();
    if (!isEvictionPolicy(eviction)) throw new BytesError(`the snapshot has unknown eviction policy ${eviction}`);
    const directory = Directory.read(reader);
    const sessions = SessionTable.read(reader);
    const idempotency = format >= 2 ? IdempotencyTable.read(reader) : new IdempotencyTable();
    const level = format >= 3 ? reader.u8() : 1;
    if (level > latestLevel)
      throw new BytesError(
        `snapshot has feature level ${level}, but this version supports up to ${latestLevel}; a newer version wrote it, so run that version`,
      );
    const extraSmallBytes = level >= missesLevel ? reader.f64() : 0;
    if (!Number.isFinite(extraSmallBytes))
      throw new BytesError(`the snapshot has an invalid small queue size of ${extraSmallBytes} bytes`);
    reader.end();
    restorer.finish();
    const content = this.#content;
    content.setLevel(level);
    // Resize after setting the level, because the queue's bounds depend on it.
    this.store.resizeSmallQueue(extraSmallBytes);
    content.revision = revision;
    content.stampMs = stampMs;
    content.eviction = eviction;
    content.hasStoredPolicy = true;
    this.directory = directory;
    this.#sessions = sessions;
    this.#idempotency = idempotency;
    this.#onStamp(stampMs);
    this.#onBounds({ maxBytes: this.store.stats().maxBytes, eviction });
    content.emitReplaced(index);
    this.#onReceipt(undefined);
  }

  /** Hashes the whole replicated state. Nodes that have applied the same entries return the same hash. */
  stateHash(): string {
    const writer = new ByteWriter();
    writer.u64(this.#content.revision).u64(this.#content.stampMs);
    this.directory.write(writer);
    this.#sessions.write(writer);
    this.#idempotency.write(writer);
    this.#writeLevel(writer);
    return `${this.store.stateHash()}-${fnv1a(writer.finish()).toString(16).padStart(8, '0')}`;
  }

  /** Writes the feature level and the fields that depend on it. */
  #writeLevel(writer: ByteWriter): void {
    const { level } = this.#content;
    if (level > 1) writer.u8(level);
    if (level >= missesLevel) writer.f64(this.store.extraSmallBytes);
  }

  /** Applies a command, unless its session or idempotency key shows that it is a retry. */
  #applyOne(command: Command): Reply {
    const session = takesSession(command) ? command.session : undefined;
    if (session) return this.#sessions.once(session, this.#content.stampMs, () => this.#applyIdempotently(command));
    return this.#applyIdempotently(command);
  }

  #applyIdempotently(command: Command): Reply {
    const idempotency = 'idempotency' in command ? command.idempotency : undefined;
    if (!idempotency) return this.#execute(command);
    return this.#idempotency.once(idempotency, this.#content.stampMs, () => this.#execute(command));
  }

  #execute(command: Command): Reply {
    const content = this.#content;
    switch (command.type) {
      case CommandType.touch:
        for (const key of command.keys) this.store.touch(key);
        if (command.missedBytes !== undefined) {
          if (content.level < missesLevel) content.setLevel(missesLevel);
          this.store.resizeSmallQueue(command.missedBytes);
        }
        return ok(content.revision);
      case CommandType.openSession:
        this.#sessions.open(++content.revision, command.ttlMs, content.stampMs);
        return ok(content.revision);
      case CommandType.closeSession:
        return this.#sessions.close(command.id) ? ok(++content.revision) : notFound;
      case CommandType.renew:
      case CommandType.salvage:
        this.#sessions = new SessionTable();
        // The writes of idempotency keys survive with the data, so a retry must still be recognized.
        if (command.type === CommandType.renew || content.level < idempotentSalvageLevel)
          this.#idempotency = new IdempotencyTable();
        return content.apply(command);
      case CommandType.raise:
        content.setLevel(Math.max(content.level, command.level));
        return ok(content.revision);
      case CommandType.seal:
        this.onSeal(command.isSealed);
        return ok(content.revision);
      case CommandType.configure: {
        const reply = content.apply(command);
        if (reply.type === ReplyType.ok)
          this.#onBounds({ maxBytes: this.store.stats().maxBytes, eviction: content.eviction });
        return reply;
      }
      default:
        return content.apply(command);
    }
  }
}

/** 32-bit FNV-1a. Detects accidental differences, but not tampering. */
function fnv1a(bytes: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < bytes.length; i++) hash = Math.imul(hash ^ bytes[i]!, 0x01000193);
  return hash >>> 0;
}
