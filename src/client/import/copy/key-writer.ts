import { CollectionType, fromLatin1, type Item } from '#base';
import {
  checkKey,
  DcacheError,
  type DumpedEntry,
  databaseCount,
  defaultLimits,
  FileMark,
  type FileVisitor,
  type KeyHead,
  keyIn,
  keySizeFault,
  type Limits,
  lengthBytes,
  PayloadError,
  ServerError,
  type StreamEnd,
  type StreamId,
  sealed,
  type ValuePart,
  valueSizeFault,
} from '#protocol';
import { textOf } from '../../redis/wire.ts';
import type { KeyName, Report } from '../report/report.ts';
import type { SourceKey } from '../source/source-key.ts';
import { Batches, type OutgoingKey, type Write } from '../target/batches.ts';
import type { Target } from '../target/target.ts';
import { deletedPendingMessage, entryWrite, itemWrites, streamEndWrites } from '../target/value-writes.ts';
import { visitShifted } from '../time/shifted-times.ts';
import type { CopiedKeys } from './copied-keys.ts';
import { MemoryEstimate } from './memory-estimate.ts';

/** Collections are written in pieces of about this size, counting `itemOverheadBytes` of overhead per item. */
const pieceBytes = 262_144;
const itemOverheadBytes = 64;
/** A stream up to this size is sent as a single `RESTORE`, which also preserves its consumers' timestamps. */
const maxRestoreStreamBytes = 2 * 1_048_576;

/**
 * Versions of Redis encode a stream item of these sizes differently, and crash on each other's encoding.
 * (docs/design/commands.md#copies-for-redis)
 */
const ambiguousSizes = [16_378, 2_097_146];

/** The key that is being read. */
interface CurrentKey extends OutgoingKey {
  /** Whether the rest of the key is ignored, because it has expired or cannot be imported. */
  isDropped: boolean;
  hasWrites: boolean;
  /** Whether a stream must be rebuilt with individual commands instead of `RESTORE`. */
  needsCommands: boolean;
  readonly memory: MemoryEstimate;
  /** Undefined for a string. */
  type: CollectionType | undefined;
  /** The number of items or entries that were written. */
  written: number;
  /** The IDs of a stream's first and last entries so far. */
  firstId: StreamId | undefined;
  topId: StreamId | undefined;
  /** The data that has not been written yet, and its size. `nodes` holds a stream's raw RDB nodes for `RESTORE`. */
  items: Item[];
  entries: DumpedEntry[];
  nodes: Uint8Array[];
  bufferedBytes: number;
}

/**
 * Converts source keys and function libraries into writes, estimates the memory that they need, and reports anything
 * that cannot be imported. A key arrives as a call to `begin`, one `add` for each part of its value, and `end`. If
 * `isWriting` is false, the writer fills in the report without writing.
 */
export class KeyWriter implements FileVisitor {
  readonly #report: Report;
  readonly #target: Target | undefined;
  /** Undefined in a dry run. */
  readonly #batches: Batches | undefined;
  readonly #limits: Limits;
  /** The code of the function libraries that have not been sent yet. */
  readonly #libraries: Uint8Array[] = [];
  /** The libraries that the target has accepted. */
  readonly loadedLibraries: Map<string, Uint8Array> = new Map();
  #current!: CurrentKey;
  /** The keys seen so far, to detect duplicates across files. Set only if several files are imported. */
  seenKeys: CopiedKeys | undefined;

  constructor(report: Report, target: Target | undefined, isWriting: boolean) {
    this.#report = report;
    this.#target = target;
    this.#batches = target && isWriting ? new Batches(target, report) : undefined;
    this.#limits = target?.limits ?? defaultLimits;
  }

  begin({ database, key, expiresAtMs }: KeyHead): void {
    const fault = this.#keyFault({ database, key });
    const hasExpired = expiresAtMs !== 0 && expiresAtMs <= (this.#target?.nowMs ?? Date.now());
    this.#current = {
      database,
      key,
      expiresAtMs,
      isCounted: false,
      hasFailed: false,
      isDropped: hasExpired || fault !== undefined,
      hasWrites: false,
      needsCommands: this.#target?.canRestore === false,
      memory: new MemoryEstimate(database, key),
      type: undefined,
      written: 0,
      firstId: undefined,
      topId: undefined,
      items: [],
      entries: [],
      nodes: [],
      bufferedBytes: 0,
    };
    // A new copy of a key supersedes any earlier report that it was incomplete, except across several files.
    if (!this.seenKeys) this.#report.partial.delete(this.#current);
    if (hasExpired) this.#report.expired++;
    else if (fault) this.#report.skipped.add(this.#current, fault);
  }

  add(part: ValuePart): void {
    const current = this.#current;
    if (current.isDropped) return;
    if ('value' in part) this.#addString(part.value);
    else if ('items' in part) this.#addItems(part.collection, part.items);
    else if ('entries' in part) this.#addEntries(part.entries, part.raw);
    else if ('end' in part) this.#endStream(part.end, part.type, part.raw);
    else this.#drop('fault' in part ? `it cannot be read: ${part.fault}` : `it is ${part.foreign}`);
  }

  /**
   * Finishes the current key: writes its remaining items, sets a collection's TTL, and counts the key in the report.
   */
  end(): void {
    const current = this.#current;
    if (current.isDropped || current.hasFailed) return;
    const { key, expiresAtMs, type, items } = current;
    if (items.length > 0) this.#writeItems();
    if (!current.hasWrites) return;
    current.isCounted = true;
    // Record the key with a constant checksum and expiry time, so that `record` returns false only for a repeated key.
    const isDuplicate = this.seenKeys?.record(current, 0, 0, 0) === false;
    if (isDuplicate) this.#report.partial.add(current, 'it occurs in several files, and only the last value is kept');
    else this.#report.keys++;
    this.#report.databases.add(current.database);
    this.#report.neededBytes += current.memory.bytes;
    if (type !== undefined && expiresAtMs !== 0) this.#write([{ args: ['PEXPIREAT', key, String(expiresAtMs)] }]);
  }

  /** Writes a `DUMP` payload. Returns false if the key has expired or cannot be imported. */
  restore(head: SourceKey, payload: Uint8Array): boolean {
    this.begin(head);
    try {
      if (!visitShifted(payload, head.shiftMs, (part) => this.add(part))) this.#drop('checksum mismatch');
    } catch (error) {
      if (!(error instanceof PayloadError)) throw error;
      this.#drop(error.message);
    }
    this.end();
    if (this.#current.isCounted && payload[0] === FileMark.keyMetadata)
      this.#report.partial.add(head, 'its module metadata is skipped');
    return this.#current.isCounted;
  }

  /** Like `restore`, for a collection that arrives in pages. */
  async writePages(head: KeyHead, parts: AsyncIterable<ValuePart>): Promise<boolean> {
    this.begin(head);
    this.#current.needsCommands = true;
    for await (const part of parts) {
      this.add(part);
      await this.advance();
    }
    this.end();
    return this.#current.isCounted;
  }

  /** Queues the deletion of a key from the target, unless its name cannot be imported. */
  delete(name: KeyName): void {
    if (this.#keyFault(name) !== undefined) return;
    this.#report.partial.delete(name);
    const owner = { ...name, expiresAtMs: 0, isCounted: false, hasFailed: false };
    this.#batches?.add(owner, [{ args: ['DEL', name.key] }]);
  }

  /** Queues a function library for `loadLibraries`, unless the same code is already queued. */
  library(code: Uint8Array): void {
    if (this.#libraries.some((other) => Buffer.compare(code, other) === 0)) return;
    this.#libraries.push(code);
    this.#report.neededBytes += code.length;
  }

  /** Reports unsupported content other than keys, such as module state. */
  leaveOut(text: string): void {
    this.#report.problems.add(text);
  }

  /** Applies backpressure: resolves when more data can be accepted. */
  async advance(): Promise<void> {
    await this.#batches?.advance();
  }

  /** Waits until all keys are written. */
  async flush(): Promise<void> {
    await this.#batches?.flush();
  }

  /** Loads the function libraries that have arrived since the last call. */
  async loadLibraries(): Promise<void> {
    const report = this.#report;
    for (const code of this.#libraries.splice(0)) {
      // The start of the first line identifies the library in messages, and serves as its name in a dry run.
      const title = /^.{0,100}/.exec(fromLatin1(code))![0];
      const args = ['FUNCTION', 'LOAD', 'REPLACE', code];
      // Use the name that the target returns, because parsing the first line here could give a different name.
      const [reply] = this.#batches ? await this.#target!.write([{ database: 0, args }]) : [title];
      const name = textOf(reply);
      if (reply instanceof ServerError) {
        report.problems.add(`skipped the library ${JSON.stringify(title)}: ${reply.message}`);
        continue;
      }
      if (this.loadedLibraries.has(name))
        report.problems.add(`several files contain the library ${name}, and only the last version is kept`);
      this.loadedLibraries.set(name, code);
    }
    report.libraries = this.loadedLibraries.size;
  }

  /** Returns why a key with this name cannot be imported, or undefined if it can. */
  #keyFault({ database, key }: KeyName): string | undefined {
    if (this.#target?.isFence({ database, key })) return 'this name is reserved for the import';
    if (database >= databaseCount) return `only databases 0 to ${databaseCount - 1} are supported`;
    try {
      if (key.length === 0) checkKey(key, this.#limits);
      return keySizeFault(keyIn(database, key).length, this.#limits);
    } catch (error) {
      if (!(error instanceof DcacheError)) throw error;
      return error.message;
    }
  }

  #addString(value: Uint8Array): void {
    const { key, expiresAtMs, memory } = this.#current;
    if (!this.#acceptSizeOrDrop(value.length)) return;
    memory.addString(value.length);
    this.#write([{ args: expiresAtMs === 0 ? ['SET', key, value] : ['SET', key, value, 'PXAT', String(expiresAtMs)] }]);
  }

  #addItems(type: CollectionType, items: readonly Item[]): void {
    const current = this.#current;
    current.type = type;
    for (const item of items) {
      const bytes = item.value.length + (type === CollectionType.list ? 0 : item.member.length);
      if (!this.#acceptSizeOrDrop(Math.max(item.member.length, item.value.length))) return;
      // In a hash, `score` is the field's expiry time, or 0 if it has none.
      const isExpiringField = type === CollectionType.hash && item.score !== 0;
      current.memory.addItem(type, bytes, isExpiringField ? item.member.length : undefined);
      if (current.items.length > 0 && current.bufferedBytes + bytes > pieceBytes) this.#writeItems();
      current.items.push(item);
      current.bufferedBytes += bytes + itemOverheadBytes;
    }
  }

  #writeItems(): void {
    const current = this.#current;
    const { key, type, items, written } = current;
    this.#write(itemWrites(key, type!, items, written));
    current.written = written + items.length;
    current.items = [];
    current.bufferedBytes = 0;
  }

  /** Adds stream entries. `raw` is the RDB node that encodes them, which is kept while `RESTORE` remains possible. */
  #addEntries(entries: readonly DumpedEntry[], raw: Uint8Array): void {
    const current = this.#current;
    current.type = CollectionType.stream;
    current.firstId ??= entries[0]?.id;
    for (const entry of entries) {
      const bytes = entry.fields.reduce((sum, field) => sum + field.length, 0);
      if (!this.#acceptSizeOrDrop(bytes)) return;
      current.memory.addEntry(bytes + entry.fields.length);
      current.entries.push(entry);
      current.topId = entry.id;
      if (this.#report.direction.verb === 'export')
        current.needsCommands ||= entry.fields.some(({ length }) => ambiguousSizes.includes(length));
      current.bufferedBytes += bytes + itemOverheadBytes;
    }
    current.bufferedBytes += raw.length;
    if (this.#canRestoreStream()) current.nodes.push(raw);
    else this.#writeEntries();
  }

  /** Whether the current stream can still be sent as a single `RESTORE`. */
  #canRestoreStream(): boolean {
    const current = this.#current;
    return (
      !current.needsCommands && current.bufferedBytes <= Math.min(maxRestoreStreamBytes, this.#limits.maxValueBytes)
    );
  }

  /** Writes the buffered stream entries. `bufferedBytes` is not reset, so the stream stays too large for `RESTORE`. */
  #writeEntries(): void {
    const current = this.#current;
    for (const entry of current.entries) this.#write([entryWrite(current.key, entry)]);
    current.written += current.entries.length;
    current.entries = [];
  }

  /** Finishes a stream, either with a single `RESTORE` or with commands for its remaining entries and its groups. */
  #endStream(end: StreamEnd, rdbType: number, raw: Uint8Array): void {
    const current = this.#current;
    const { key, nodes, memory } = current;
    current.type = CollectionType.stream;
    memory.addGroups(end.groups);
    if (end.hasProducers) this.#report.partial.add(current, 'the idempotency IDs of XADD … IDMP are not copied');
    current.bufferedBytes += raw.length;
    if (this.#canRestoreStream()) {
      const payload = sealed([Uint8Array.of(rdbType), lengthBytes(nodes.length), ...nodes, raw]);
      this.#write([{ args: ['RESTORE', key, '0', payload, 'REPLACE'] }]);
      return;
    }
    this.#writeEntries();
    const canSetCounters = this.#target?.canSetCounters ?? true;
    for (const write of streamEndWrites(key, end, current, canSetCounters)) this.#write([write]);
    if (!canSetCounters)
      this.#report.notes.add('the target cannot set stream counters, so entries-added and lag in XINFO may differ');
    if (end.groups.some(({ consumers }) => consumers.length > 0))
      this.#report.notes.add('in large streams, the idle times of consumers are reset');
    if (!this.#batches) this.#reportDeletedPending(end);
  }

  /**
   * In a dry run, reports pending entries whose stream entry was deleted. It finds only some of them, because entry ids
   * are not retained.
   */
  #reportDeletedPending(end: StreamEnd): void {
    const current = this.#current;
    const { firstId } = current;
    const { highestDeletedId } = end.about;
    const ids = end.groups.flatMap(({ pending }) => pending.map(({ id }) => id));
    if (ids.some((id) => firstId === undefined || id < firstId || id === highestDeletedId))
      this.#report.partial.add(current, deletedPendingMessage);
    else if (ids.some((id) => id < highestDeletedId))
      this.#report.notes.add('large streams may have pending entries that were deleted; a dry run cannot detect these');
  }

  /** Queues writes for the current key. A collection's first write also deletes any old value. */
  #write(writes: Write[]): void {
    const current = this.#current;
    if (!current.hasWrites && current.type !== undefined) writes.unshift({ args: ['DEL', current.key] });
    current.hasWrites = true;
    this.#batches?.add(current, writes);
  }

  /** Returns true if a value of this size is within the limit. Otherwise, drops the current key. */
  #acceptSizeOrDrop(bytes: number): boolean {
    const fault = valueSizeFault(bytes, this.#limits);
    if (fault) this.#drop(fault);
    return fault === undefined;
  }

  /** Reports the current key as skipped, and deletes any part of it that was already written. */
  #drop(reason: string): void {
    const current = this.#current;
    if (current.isDropped) return;
    current.isDropped = true;
    this.#report.skipped.add(current, reason);
    if (current.hasWrites) this.delete({ database: current.database, key: current.key });
  }
}
