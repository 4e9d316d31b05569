import { ByteWriter, writeItem } from '#base';
import { hasTrees } from '../collection/entry-parts.ts';
import type { StoredCollection } from '../collection/stored-collection.ts';
import { TreeItems } from '../collection/tree-items.ts';
import { StoreError } from '../errors.ts';
import type { KeyspaceView } from '../keyspace/keyspace-view.ts';
import { Bit, Queue } from '../records/entries.ts';
import { RecordView } from '../records/record.ts';
import type { StoreSnapshot } from '../types.ts';
import {
  CHUNK_BYTES,
  COLLECTIONS_VERSION,
  EntryBit,
  encodeFrame,
  FIELDS_VERSION,
  FrameKind,
  MAGIC,
  MAX_WHOLE_VALUE_BYTES,
  POLICIES,
  VERSION,
} from './snapshot-format.ts';

/** Maximum number of items that are read in one step. */
const MAX_SLICE_ITEMS = 128;

/**
 * Serializes a view as a snapshot, one chunk per `next()`. Later writes do not affect the view (see `Epochs`), so the
 * queues can be traversed safely. The writer buffers one chunk, and retains the segments and rows that existed when the
 * view was opened.
 */
export class SnapshotWriter implements StoreSnapshot {
  readonly #view: KeyspaceView;
  readonly #writer: ByteWriter = new ByteWriter(CHUNK_BYTES + MAX_WHOLE_VALUE_BYTES);
  /** The collection of the last entry, if it has trees. */
  #collection: StoredCollection | undefined;
  #hasStarted = false;
  #isClosed = false;

  constructor(view: KeyspaceView) {
    this.#view = view;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#view.close();
  }

  *chunks(): Generator<Uint8Array, void, undefined> {
    if (this.#hasStarted || this.#isClosed)
      throw new StoreError('closed', 'snapshot chunks can be read only once, and not after close()');
    this.#hasStarted = true;
    try {
      for (const chunk of this.#frames()) {
        yield chunk;
        if (this.#isClosed) throw new StoreError('closed', 'the snapshot was closed while its chunks were being read');
      }
    } finally {
      this.close();
    }
  }

  *#frames(): Generator<Uint8Array, void, undefined> {
    const writer = this.#writer;
    this.#writeHeader();
    yield this.#flushFrame(FrameKind.header);
    for (const queue of [Queue.small, Queue.main] as const) {
      for (let id = this.#view.entries.oldest[queue]; id !== 0; id = this.#view.entries.newer(id)) {
        const largeValue = this.#writeEntry(id);
        if (this.#collection) {
          yield this.#flushFrame(FrameKind.entries);
          for (const part of [this.#collection, this.#collection.times])
            if (part?.items instanceof TreeItems) yield* this.#itemFrames(part.items);
        } else if (largeValue !== undefined) {
          yield this.#flushFrame(FrameKind.entries);
          yield* partFrames(largeValue);
        } else if (writer.length >= CHUNK_BYTES) yield this.#flushFrame(FrameKind.entries);
      }
    }
    if (writer.length > 0) yield this.#flushFrame(FrameKind.entries);
    // Ghosts are the fingerprints of recently evicted keys, with two words each.
    const [from, to] = this.#view.ghostRange;
    for (let position = from; position < to; position++) {
      const [a, b] = this.#view.ghostAt(position);
      writer.u32(a).u32(b);
      if (writer.length >= CHUNK_BYTES) yield this.#flushFrame(FrameKind.ghosts);
    }
    if (writer.length > 0) yield this.#flushFrame(FrameKind.ghosts);
    writer.text(this.#view.stateHash);
    yield this.#flushFrame(FrameKind.end);
  }

  /** Yields the frames for a collection's items. Their pages do not change while the view is open. */
  *#itemFrames(items: TreeItems): Generator<Uint8Array, void, undefined> {
    const { type } = items;
    const writer = this.#writer;
    // Read about one chunk of items at a time, based on their average size.
    const itemsPerSlice = Math.ceil(Math.min(MAX_SLICE_ITEMS, (CHUNK_BYTES * items.size) / items.bytes));
    for (let rank = 0; rank < items.size; rank += itemsPerSlice) {
      for (const item of items.range(rank, itemsPerSlice)) {
        if (item.member.length + item.value.length > MAX_WHOLE_VALUE_BYTES) {
          if (writer.length > 0) yield this.#flushFrame(FrameKind.items);
          writeItem(writer, type, item);
          const encodedItem = writer.copy();
          writer.reset();
          writer.varint(encodedItem.length);
          yield this.#flushFrame(FrameKind.largeItem);
          yield* partFrames(encodedItem);
          continue;
        }
        writeItem(writer, type, item);
        if (writer.length >= CHUNK_BYTES) yield this.#flushFrame(FrameKind.items);
      }
    }
    if (writer.length > 0) yield this.#flushFrame(FrameKind.items);
  }

  #flushFrame(kind: FrameKind): Uint8Array {
    const frame = encodeFrame(kind, this.#writer.finish());
    this.#writer.reset();
    return frame;
  }

  #writeHeader(): void {
    const { settings, nowMs, entries, ghostRange } = this.#view;
    this.#writer.u32(MAGIC).u8(formatVersionOf(this.#view)).u8(POLICIES.indexOf(settings.eviction));
    this.#writer.varint(settings.maxBytes).varint(settings.maxKeyBytes).varint(settings.maxValueBytes);
    this.#writer
      .varint(nowMs)
      .varint(entries.counts[Queue.main] + entries.counts[Queue.small])
      .varint(ghostRange[0]);
  }

  /**
   * Writes an entry, and sets `#collection` if its items must follow in their own frames. Returns its value if that is
   * too large for the payload and must follow in parts.
   */
  #writeEntry(id: number): Uint8Array | undefined {
    const { entries, segments, hand, expiryTimeOf, collections } = this.#view;
    const record = new RecordView();
    const bytes = segments[entries.segment(id)]!;
    record.read(bytes, entries.offset(id));
    const bits = entries.bits(id);
    const hasExpiry = (bits & Bit.expires) !== 0;
    const inParts = record.valueBytes > MAX_WHOLE_VALUE_BYTES;
    this.#writer
      .u8(
        (bits & Bit.touches) |
          ((bits & Bit.small) === 0 ? 0 : EntryBit.small) |
          (id === hand ? EntryBit.hand : 0) |
          (hasExpiry ? EntryBit.expires : 0) |
          (record.flags === 0 ? 0 : EntryBit.flags) |
          (inParts ? EntryBit.parts : 0),
      )
      .varint(entries.revision(id));
    if (hasExpiry) this.#writer.varint(expiryTimeOf(id));
    if (record.flags !== 0) this.#writer.varint(record.flags);
    const value = bytes.subarray(record.valueAt, record.end);
    // Open the collection as of time 0, because a snapshot includes expired fields that have not been removed yet.
    this.#collection = hasTrees(record.flags) ? collections.open(id, record, bytes, 0) : undefined;
    this.#writer.bytes(bytes.subarray(record.keyAt, record.valueAt)).varint(record.valueBytes);
    if (inParts) return value;
    this.#writer.raw(value);
    return undefined;
  }
}

/** Returns the oldest format version that can represent the view. */
function formatVersionOf({ hasExpiringFields, hasCollections }: KeyspaceView): number {
  if (hasExpiringFields) return FIELDS_VERSION;
  return hasCollections ? COLLECTIONS_VERSION : VERSION;
}

function* partFrames(value: Uint8Array): Generator<Uint8Array, void, undefined> {
  for (let at = 0; at < value.length; at += CHUNK_BYTES)
    yield encodeFrame(FrameKind.part, value.subarray(at, at + CHUNK_BYTES));
}
