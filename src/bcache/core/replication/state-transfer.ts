// The format of a full state, and its sender and receiver. Transfers are flow-controlled: the sender starts with eight
// chunks, and the receiver requests one more for each chunk that it merges. A slow receiver therefore cannot exhaust
// the sender's memory.
//
// A full state is a copy of all records of a node, preceded by its hashed tombstones: the versions of keys that it no
// longer holds. Positions say how many updates a node has seen from each origin (one run of a node). A stamp is the
// time of a write, and a dot is the time at which its record was issued.

import { ByteReader, BytesError, ByteWriter } from '#base';
import type { HashedTombstone } from '../deletions/hashed-tombstones.ts';
import type { Change } from '../record/change.ts';
import { readChange, writeChange } from '../record/change-codec.ts';
import { latestStamp } from '../record/cluster-time.ts';
import { allRecords, removeOutdated, removeUnreplicated, valuesOf } from '../store/contents.ts';
import type { Voucher } from '../store/merge.ts';
import type { LocalStore } from '../store/store.ts';
import { type Message, type MessageType, type PositionEntry, statusOf } from './message.ts';

/** A transfer has failed if its sender sends nothing for this many milliseconds. */
export const idleTimeoutMs = 5_000;
/** The other side of a transfer to or from a file. */
export const noPeer = '';
/** Chunk size limits. Building or merging a chunk must not delay the event loop by more than a few milliseconds. */
const chunkBytes = 64 * 1024;
const chunkRecords = 1024;
/** Extra buffer space, because a chunk's last item ends beyond `chunkBytes`. */
const chunkSlackBytes = 4096;
/** Chunks that are sent before the receiver has to ask for more. */
const windowChunks = 8;
/** Maximum number of origins (runs of a node) that a state may name. */
const maxOrigins = 100_000;

/** The first byte of each item in a chunk. */
const ItemKind = { change: 0, hashedTombstone: 1 } as const;

/**
 * The sending side of a full state. A chunk consists of items:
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
  /** Number of chunks that may still be sent without another request. */
  #credit = windowChunks;
  /** Number of the next chunk. `stateBegin` has the number 0. */
  index = 1;
  /** Monotonic time of the receiver's last message. */
  heardAtMs: number;

  /** With `spaces`, the state consists only of the values of these namespaces. */
  constructor(id: number, to: string, store: LocalStore, nowMs: number, spaces?: readonly string[]) {
    this.id = id;
    this.to = to;
    this.#records = spaces === undefined ? allRecords(store, to === noPeer ? 'file' : 'peer') : valuesOf(store, spaces);
    this.#hashedTombstones = spaces === undefined ? store.deletions.hashedTombstones.entries() : [].values();
    this.heardAtMs = nowMs;
  }

  get canSend(): boolean {
    return this.#credit > 0;
  }

  /** Allows one more chunk, at the receiver's request. */
  more(nowMs: number): void {
    this.#credit++;
    this.heardAtMs = nowMs;
  }

  /** Encodes the next chunk and uses up one credit. Returns undefined at the end. `convert` maps each record. */
  chunk(convert: (record: Change) => Change = (record) => record): Uint8Array | undefined {
    const writer = new ByteWriter(chunkBytes + chunkSlackBytes);
    // Send hashed tombstones first, so that the receiver rejects older records from other nodes during the transfer.
    while (writer.length < chunkBytes) {
      const next = this.#hashedTombstones.next();
      if (next.done) break;
      writer.u8(ItemKind.hashedTombstone).f64(next.value[0]).varint(next.value[1]).u32(next.value[2]);
    }
    for (let count = 0; count < chunkRecords && writer.length < chunkBytes; count++) {
      const next = this.#records.next();
      if (next.done) break;
      writer.u8(ItemKind.change);
      this.#writeOrigin(writer, next.value.origin);
      writeChange(writer, { dot: 0, space: undefined }, convert(next.value));
    }
    if (writer.length === 0) return undefined;
    this.#credit--;
    return writer.finish();
  }

  #writeOrigin(writer: ByteWriter, origin: string): void {
    const originIndex = this.#origins.get(origin);
    if (originIndex !== undefined) {
      writer.varint(originIndex);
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

/** The values that this node needs from one peer because its limits have changed. See `refetch.ts`. */
export interface Refetch {
  /** The namespaces to fetch, or undefined for all. */
  readonly spaces: readonly string[] | undefined;
  /** This node's positions. A peer that is behind them may hold values that were deleted or overwritten. */
  readonly positions: readonly PositionEntry[];
  /** Monotonic time at which the limits changed. */
  readonly sinceMs: number;
  /** Monotonic time until which `ready` waits for the peer. Each of its reports extends it. */
  awaitedUntilMs: number;
}

/** The receiving side of a full state. It reorders and decodes the chunks. */
export class StateReceiver {
  readonly id: number;
  readonly from: string;
  /** The sender's positions when the transfer began. */
  positions: readonly PositionEntry[] = [];
  heardAtMs: number;
  /** Number of records read so far. */
  records = 0;
  /** Number of merged chunks that have not yet been acknowledged with `stateMore`. */
  unconfirmed = 0;
  /** Whether this transfer only supplements an earlier, partial state (`top-up.ts`). */
  readonly isTopUp: boolean;
  /** Set if the top-up fetches values for new limits (`refetch.ts`). */
  readonly refetch: Refetch | undefined;
  /**
   * Looks up the updates that this node has seen but the sender had not, so that a merge can tell whether a record is
   * current (`voucher.ts`).
   */
  voucher: Voucher | undefined;
  /** How many more keys than this node the sender had when the transfer began. */
  surplus = 0;
  /** Number of keys that a top-up has added, excluding keys that regular updates would have delivered anyway. */
  keysGained = 0;
  /** The lowest stamp among the entries that this node had when the transfer began. */
  oldestOwnStamp: number = Number.POSITIVE_INFINITY;
  /** The store that this state replaces. Undefined for a top-up or a file, which remove nothing. */
  #store: LocalStore | undefined;
  /** Whether hashed tombstones have arrived that this node has not compared with its values yet. */
  #hasNewTombstones = false;
  readonly #origins: string[] = [];
  /** 1 for each slot that was in use when the transfer started and whose key has not appeared in the state yet. */
  #unseenSlots = new Uint8Array(0);
  /** Index of the next expected part. Later parts are buffered until it arrives. */
  #nextPartIndex = 0;
  readonly #reorderBuffer = new Map<number, StatePart>();

  constructor(id: number, from: string, nowMs: number, isTopUp = false, refetch?: Refetch) {
    this.refetch = refetch;
    this.isTopUp = isTopUp;
    this.id = id;
    this.from = from;
    this.heardAtMs = nowMs;
  }

  /** Buffers a part, and yields all parts that can now be processed in order. */
  *due(index: number, part: StatePart): Generator<StatePart> {
    // Ignore duplicates, and parts beyond the sender's window of chunks and the `stateEnd` that may follow it.
    if (index < this.#nextPartIndex || index > this.#nextPartIndex + windowChunks + 1) return;
    this.#reorderBuffer.set(index, part);
    for (;;) {
      const next = this.#reorderBuffer.get(this.#nextPartIndex);
      if (next === undefined) return;
      this.#reorderBuffer.delete(this.#nextPartIndex++);
      yield next;
    }
  }

  /** Starts a transfer. Unless it is a top-up, notes the existing entries, so that `end` can remove outdated ones. */
  begin(store: LocalStore, positions: readonly PositionEntry[], voucher: Voucher | undefined): void {
    const { entries, deletions } = store;
    this.positions = positions;
    this.surplus = (statusOf(positions)?.keys ?? 0) - entries.size;
    this.voucher = voucher;
    // Call the voucher only for its side effect: it reads the update log now, while the sender is only a few updates
    // behind. The argument is the highest possible stamp, because a voucher skips the read for a stamp that is too old.
    if (deletions.hashedTombstones.forgotten > 0) voucher?.(latestStamp);
    if (this.isTopUp) return;
    this.#store = store;
    this.#unseenSlots = new Uint8Array(entries.slots.highWater);
    for (const slot of entries.all()) {
      this.#unseenSlots[slot] = 1;
      this.oldestOwnStamp = Math.min(this.oldestOwnStamp, entries.stampAt(slot));
    }
  }

  /**
   * Passes each record of a chunk to `onRecord`, and each hashed tombstone to `onTombstone`. If the state replaces a
   * store's contents, this also removes the values that the tombstones outdate, and notes each key for `end`.
   */
  read(body: Uint8Array, onRecord: (change: Change) => void, onTombstone: (tombstone: HashedTombstone) => void): void {
    const reader = new ByteReader(body);
    while (reader.remaining > 0) {
      const kind = reader.u8();
      if (kind === ItemKind.hashedTombstone) {
        onTombstone(readTombstone(reader));
        this.#hasNewTombstones = true;
      } else if (kind === ItemKind.change) {
        this.#applyTombstones();
        const origin = this.#readOrigin(reader);
        const change = readChange(reader, { dot: 0, space: undefined }, origin);
        this.records++;
        onRecord(change);
        this.#markSeen(change);
      } else throw new BytesError(`state transfer contains unknown item kind ${kind}`);
    }
  }

  #markSeen({ space, key }: Change): void {
    if (this.#store === undefined || this.#unseenSlots.length === 0) return;
    const slot = this.#store.space(space).index.find(key);
    if (slot >= 0 && slot < this.#unseenSlots.length) this.#unseenSlots[slot] = 0;
  }

  /**
   * Removes values that the received tombstones outdate. Tombstones precede records, so a new node has few values to
   * scan.
   */
  #applyTombstones(): void {
    if (this.#hasNewTombstones && this.#store !== undefined) removeOutdated(this.#store);
    this.#hasNewTombstones = false;
  }

  /**
   * Removes values that the sender has seen but no longer holds, treating them as deleted regardless of age. Up to the
   * dot `sharedUpTo`, the sender has seen every update that this node has.
   */
  end(store: LocalStore, sharedUpTo: number): void {
    const { entries, counters } = store;
    const senderDots = new Map(this.positions.map(({ origin, dot }) => [origin, dot]));
    this.#applyTombstones();
    removeUnreplicated(store);
    for (let slot = this.#unseenSlots.indexOf(1); slot >= 0; slot = this.#unseenSlots.indexOf(1, slot + 1)) {
      // For a counter, the deletions that the sender has sent determine what remains.
      if (entries.slots.keyAt(slot) === undefined || counters.has(slot)) continue;
      const { stamp, origin, dot } = entries.versionAt(slot);
      const seenDot = senderDots.get(origin) ?? 0;
      // A renewal (a new TTL for the same write) gets its dot from the renewing node, so the origin's position may
      // never reach that dot. It counts as seen if the sender has the original write and all updates up to the renewal.
      if (dot <= seenDot || (stamp <= seenDot && dot <= sharedUpTo)) entries.remove(slot, 'delete');
    }
  }

  #readOrigin(reader: ByteReader): string {
    const index = reader.varint();
    if (index < this.#origins.length) return this.#origins[index]!;
    if (index !== this.#origins.length || index >= maxOrigins)
      throw new BytesError(
        `state transfer refers to origin ${index}, but has defined only ${this.#origins.length} origins`,
      );
    const origin = reader.text();
    this.#origins.push(origin);
    return origin;
  }
}

function readTombstone(reader: ByteReader): HashedTombstone {
  const hash = reader.f64();
  const stamp = reader.varint();
  const rank = reader.u32();
  if (stamp > latestStamp) throw new BytesError(`state transfer contains invalid stamp ${stamp}`);
  return [hash, stamp, rank];
}
