// The format of a full state, and its two ends. Example: a sends b eight chunks. b asks for another one after each that
// it has merged, so that a slow b does not fill the memory of a.

import { ByteReader, BytesError, ByteWriter } from '@dcache/base';
import type { Change } from './change.js';
import { readChange, writeChange } from './change-codec.js';
import { latestStamp } from './cluster-time.js';
import { allRecords, removeIf, removeOutdated, replicatedKeys } from './contents.js';
import type { HashedTombstone } from './hashed-tombstones.js';
import type { Message, MessageType, PositionEntry } from './message.js';
import { fullKey } from './space.js';
import type { LocalStore } from './store.js';

/** Bytes of one chunk. Making or merging one must not delay the event loop by more than a fraction of a millisecond. */
const chunkBytes = 64 * 1024;
/** Chunks that are sent before the receiver has to ask for more. */
const window = 8;
const maxOrigins = 100_000;

const part = { change: 0, hashedTombstone: 1 } as const;

/**
 * The sending side of a full state. A chunk consists of parts:
 *
 * ```
 * u8 0, varint index of the origin (a new one is followed by its text), change   a record, as the first one of a run
 * u8 1, f64 tag, varint stamp, u32 rank                                          the version of a key that is gone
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
    while (writer.length < chunkBytes) {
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
  /** The records only add to an earlier state (`refill.ts`). */
  readonly isRefill: boolean;
  hasHashedTombstones = false;
  /** Number of keys of this node when the state began. */
  keysBefore = 0;
  readonly #origins: string[] = [];
  /** Keys that this node held at the beginning and that the sender has not named so far. */
  readonly #unnamed = new Map<string, readonly [space: string, key: string]>();
  /** Number of the next part. Later parts wait for it. */
  #next = 0;
  readonly #early = new Map<number, StatePart>();

  constructor(id: number, from: string, nowMs: number, isRefill = false) {
    this.isRefill = isRefill;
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

  begin(store: LocalStore, positions: readonly PositionEntry[]): void {
    this.positions = positions;
    this.keysBefore = store.entries.size;
    if (this.isRefill) return;
    for (const name of replicatedKeys(store)) this.#unnamed.set(fullKey(...name), name);
  }

  /** Passes each record of a chunk to `take`, and each hashed tombstone to `takeTombstone`. */
  read(body: Uint8Array, take: (change: Change) => void, takeTombstone: (tombstone: HashedTombstone) => void): void {
    const reader = new ByteReader(body);
    while (reader.remaining > 0) {
      const kind = reader.u8();
      if (kind === part.hashedTombstone) takeTombstone(readTombstone(reader));
      else if (kind === part.change) {
        const origin = this.#readOrigin(reader);
        const change = readChange(reader, { dot: 0, space: undefined }, origin);
        this.#unnamed.delete(fullKey(change.space, change.key));
        this.records++;
        take(change);
      } else throw new BytesError(`a full state contains a part of the unknown kind ${kind}`);
    }
  }

  /** Removes what the sender has seen and no longer holds. It was deleted, however long ago. */
  end(store: LocalStore): void {
    const seen = new Map(this.positions.map(({ origin, dot }) => [origin, dot]));
    for (const [space, key] of this.#unnamed.values())
      removeIf(store, space, key, ({ origin, dot }) => dot <= (seen.get(origin) ?? 0));
    removeOutdated(store);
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
  const [tag, stamp, rank] = [reader.f64(), reader.varint(), reader.u32()];
  if (stamp > latestStamp) throw new BytesError(`a full state contains the stamp ${stamp}`);
  return [tag, stamp, rank];
}
