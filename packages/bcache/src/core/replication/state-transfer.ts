// The format of a full state, and its two ends. Example: a sends b eight chunks. b asks for another one after each that
// it has merged, so that a slow b does not fill the memory of a.

import { ByteReader, BytesError, ByteWriter } from '@dcache/base';
import type { HashedTombstone } from '../deletions/hashed-tombstones.js';
import type { Change } from '../record/change.js';
import { readChange, writeChange } from '../record/change-codec.js';
import { latestStamp } from '../record/cluster-time.js';
import { allRecords, removeLocal, removeOutdated } from '../store/contents.js';
import type { Voucher } from '../store/merge.js';
import type { LocalStore } from '../store/store.js';
import { type Message, type MessageType, type PositionEntry, statusOf } from './message.js';

/** Limits of one chunk. Making or merging it must not delay the event loop by more than a few milliseconds. */
const chunkBytes = 64 * 1024;
const chunkRecords = 1024;
/** Chunks that are sent before the receiver has to ask for more. */
const window = 8;
const maxOrigins = 100_000;

const part = { change: 0, hashedTombstone: 1 } as const;

/**
 * The sending side of a full state. A chunk consists of parts:
 *
 * ```
 * u8 0, varint index of the origin (a new one is followed by its text), change   a record, as the first one of a run
 * u8 1, f64 hash, varint stamp, u32 rank                                          the version of a key that is gone
 * ```
 */
export class StateDonor {
  readonly id: number;
  readonly to: string;
  readonly #records: Iterator<Change>;
  readonly #hashedTombstones: Iterator<HashedTombstone>;
  readonly #origins = new Map<string, number>();
  #credit = window;
  /** Number of the next chunk. `stateBegin` has the number 0. */
  index = 1;
  /** Monotonic time of the receiver's last message. */
  heardAtMs: number;

  constructor(id: number, to: string, store: LocalStore, nowMs: number) {
    this.id = id;
    this.to = to;
    this.#records = allRecords(store);
    this.#hashedTombstones = store.deletions.hashedTombstones.entries();
    this.heardAtMs = nowMs;
  }

  get mayGive(): boolean {
    return this.#credit > 0;
  }

  more(nowMs: number): void {
    this.#credit++;
    this.heardAtMs = nowMs;
  }

  /** The next chunk, or undefined at the end. `convert` is applied to each record. */
  chunk(convert: (record: Change) => Change = (record) => record): Uint8Array | undefined {
    const writer = new ByteWriter(chunkBytes + 4096);
    // Hashed tombstones go first, so that the receiver takes nothing older from another node meanwhile.
    while (writer.length < chunkBytes) {
      const next = this.#hashedTombstones.next();
      if (next.done) break;
      writer.u8(part.hashedTombstone).f64(next.value[0]).varint(next.value[1]).u32(next.value[2]);
    }
    for (let count = 0; count < chunkRecords && writer.length < chunkBytes; count++) {
      const next = this.#records.next();
      if (next.done) break;
      writer.u8(part.change);
      this.#writeOrigin(writer, next.value.origin);
      writeChange(writer, { dot: 0, space: undefined }, convert(next.value));
    }
    if (writer.length === 0) return undefined;
    this.#credit--;
    return writer.finish();
  }

  #writeOrigin(writer: ByteWriter, origin: string): void {
    const known = this.#origins.get(origin);
    if (known !== undefined) {
      writer.varint(known);
      return;
    }
    writer.varint(this.#origins.size).text(origin);
    this.#origins.set(origin, this.#origins.size);
  }
}

export type StatePart = Extract<
  Message,
  { readonly type: typeof MessageType.stateBegin | typeof MessageType.stateChunk | typeof MessageType.stateEnd }
>;

export class StateReceiver {
  readonly id: number;
  readonly from: string;
  /** The sender's positions when it began. */
  positions: readonly PositionEntry[] = [];
  heardAtMs: number;
  records = 0;
  /** Chunks that were merged, and for which this node has not asked for another one yet. */
  unconfirmed = 0;
  /** The records only add to an earlier state (`top-up.ts`). */
  readonly isTopUp: boolean;
  hasHashedTombstones = false;
  voucher: Voucher | undefined;
  /** How many more keys than this node the sender had when the state began. */
  surplus = 0;
  /** By how many keys a top-up has made this node grow, without those that updates would have brought anyway. */
  keysGained = 0;
  /** The store that this state replaces. Undefined for a top-up or a file, which remove nothing. */
  #store: LocalStore | undefined;
  /** Whether hashed tombstones have arrived that this node has not compared with its values yet. */
  #hasNewTombstones = false;
  readonly #origins: string[] = [];
  /** 1 for each slot that was in use at the beginning, and whose key the sender has not named so far. */
  #unnamed = new Uint8Array(0);
  /** Number of the next part. Later parts wait for it. */
  #next = 0;
  readonly #early = new Map<number, StatePart>();

  constructor(id: number, from: string, nowMs: number, isTopUp = false) {
    this.isTopUp = isTopUp;
    this.id = id;
    this.from = from;
    this.heardAtMs = nowMs;
  }

  /** The parts that can be taken now that this one has arrived, in order. */
  *due(index: number, part: StatePart): Generator<StatePart> {
    if (index < this.#next || index > this.#next + window + 1) return;
    this.#early.set(index, part);
    for (;;) {
      const next = this.#early.get(this.#next);
      if (next === undefined) return;
      this.#early.delete(this.#next++);
      yield next;
    }
  }

  begin(store: LocalStore, positions: readonly PositionEntry[], voucher: Voucher | undefined): void {
    const { entries, deletions } = store;
    this.positions = positions;
    this.surplus = (statusOf(positions)?.keys ?? 0) - entries.size;
    this.voucher = voucher;
    // The voucher reads the log now, while few updates are missing at the sender.
    if (deletions.hashedTombstones.forgotten > 0) voucher?.(latestStamp);
    if (this.isTopUp) return;
    this.#store = store;
    this.#unnamed = new Uint8Array(entries.slots.highWater);
    for (const slot of entries.all()) this.#unnamed[slot] = 1;
  }

  /** Passes each record of a chunk to `take`, and each hashed tombstone to `takeTombstone`. */
  read(body: Uint8Array, take: (change: Change) => void, takeTombstone: (tombstone: HashedTombstone) => void): void {
    const reader = new ByteReader(body);
    while (reader.remaining > 0) {
      const kind = reader.u8();
      if (kind === part.hashedTombstone) {
        takeTombstone(readTombstone(reader));
        this.#hasNewTombstones = true;
      } else if (kind === part.change) {
        this.#applyTombstones();
        const origin = this.#readOrigin(reader);
        const change = readChange(reader, { dot: 0, space: undefined }, origin);
        this.records++;
        take(change);
        this.#name(change);
      } else throw new BytesError(`a full state contains a part of the unknown kind ${kind}`);
    }
  }

  #name({ space, key }: Change): void {
    if (this.#store === undefined || this.#unnamed.length === 0) return;
    const slot = this.#store.space(space).index.find(key);
    if (slot >= 0 && slot < this.#unnamed.length) this.#unnamed[slot] = 0;
  }

  /** The hashed tombstones precede the records. A new node has few values at that time, so this is short. */
  #applyTombstones(): void {
    if (this.#hasNewTombstones && this.#store !== undefined) removeOutdated(this.#store);
    this.#hasNewTombstones = false;
  }

  /**
   * Removes what the sender has seen and no longer holds. It was deleted, however long ago. The sender has seen all updates
   * that this node has seen up to the dot `sharedUpTo`.
   */
  end(store: LocalStore, sharedUpTo: number): void {
    const { entries, counters } = store;
    const seen = new Map(this.positions.map(({ origin, dot }) => [origin, dot]));
    this.#applyTombstones();
    removeLocal(store);
    for (let slot = this.#unnamed.indexOf(1); slot >= 0; slot = this.#unnamed.indexOf(1, slot + 1)) {
      // For a counter, the deletions that the sender has sent determine what remains.
      if (entries.slots.keyAt(slot) === undefined || counters.has(slot)) continue;
      const { stamp, origin, dot } = entries.versionAt(slot);
      const seenDot = seen.get(origin) ?? 0;
      // A renewal has the dot of the renewing node, which the position of its origin may never reach.
      if (dot <= seenDot || (stamp <= seenDot && dot <= sharedUpTo)) entries.remove(slot, 'delete');
    }
  }

  #readOrigin(reader: ByteReader): string {
    const index = reader.varint();
    if (index < this.#origins.length) return this.#origins[index]!;
    if (index !== this.#origins.length || index >= maxOrigins)
      throw new BytesError(`a full state names origin ${index} after ${this.#origins.length} others`);
    const origin = reader.text();
    this.#origins.push(origin);
    return origin;
  }
}

function readTombstone(reader: ByteReader): HashedTombstone {
  const [hash, stamp, rank] = [reader.f64(), reader.varint(), reader.u32()];
  if (stamp > latestStamp) throw new BytesError(`a full state contains the stamp ${stamp}`);
  return [hash, stamp, rank];
}
