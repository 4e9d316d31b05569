import { headOf, lendBuffer } from '../bytes/buffer-pool.ts';
import { unfilledBytes } from '../bytes/bytes.ts';
import { Copies, copyBytes, type ViewedBytes, viewed } from '../bytes/copies.ts';
import { spend } from '../clients/meter.ts';
import { CollectionType, type Item, type ItemSink, noBytes } from './collection.ts';

/*
 * Writes and reads items in the encoding of `items.ts` without creating an object for each item
 * (docs/design/store.md#replies-of-collections).
 */

/**
 * Items in order. An array contains either several small items or one large item, so a reader can release the memory
 * as it proceeds. An array of small items may be a lent buffer.
 */
export type ItemChunks = readonly Uint8Array[];

const scoreBytes = 8;
const maxSmallItemBytes = 8_192;
/** Longer chunks are lent, because new arrays would cause several full garbage collections per second. */
const maxCopiedChunkBytes = 4_096;
/** The pool does not reuse smaller buffers. */
const minLentBytes = 8_192;
const scratch = viewed(new Uint8Array(32_768));
const copies = new Copies();

/** Collects small items in scratch space. Charges the running request for each chunk before allocating it. */
export class ItemPacker implements ItemSink {
  #type: CollectionType = CollectionType.list;
  #chunks: Uint8Array[] = [];
  #scratchBytes = 0;
  target: ViewedBytes = scratch;

  /** Returns the items that `addItems` adds. */
  pack(type: CollectionType, addItems: (packer: ItemSink) => void): ItemChunks {
    this.#type = type;
    try {
      addItems(this);
      this.#endChunk();
      return this.#chunks;
    } finally {
      this.#chunks = [];
      this.#scratchBytes = 0;
      this.target = scratch;
    }
  }

  add(memberBytes: number, valueBytes: number, score: number): number {
    const type = this.#type;
    const hasMember = type !== CollectionType.list;
    const hasScore = type === CollectionType.sortedSet;
    const hasValue = !hasScore && type !== CollectionType.set;
    const prefixBytes = (hasMember ? varintBytes(memberBytes) : 0) + (hasValue ? varintBytes(valueBytes) : 0);
    let at = this.#reserve(prefixBytes + memberBytes + valueBytes + (hasScore ? scoreBytes : 0));
    const { bytes, view } = this.target;
    if (hasMember) at = writeVarint(bytes, at, memberBytes);
    if (hasValue) at = writeVarint(bytes, at, valueBytes);
    if (hasScore) view.setFloat64(at + memberBytes, score);
    return at;
  }

  addItem({ member, value, score }: Item): void {
    const at = this.add(member.length, value.length, score);
    copyBytes(member, 0, this.target.bytes, at, member.length);
    copyBytes(value, 0, this.target.bytes, at + member.length, value.length);
  }

  /** Sets `target` to an array with room for `bytes`, and returns the offset. */
  #reserve(bytes: number): number {
    if (bytes > maxSmallItemBytes) {
      this.#endChunk();
      spend(bytes);
      this.target = viewed(unfilledBytes(bytes));
      this.#chunks.push(this.target.bytes);
      return 0;
    }
    if (this.#scratchBytes + bytes > scratch.bytes.length) this.#endChunk();
    // Storing a reference costs more than comparing it.
    if (this.target !== scratch) this.target = scratch;
    this.#scratchBytes += bytes;
    return this.#scratchBytes - bytes;
  }

  #endChunk(): void {
    const length = this.#scratchBytes;
    if (length === 0) return;
    this.#scratchBytes = 0;
    spend(length);
    if (length <= maxCopiedChunkBytes) this.#chunks.push(copies.take(scratch.bytes, 0, length));
    else {
      const chunk = headOf(lendBuffer(Math.max(length, minLentBytes)), length);
      copyBytes(scratch.bytes, 0, chunk, 0, length);
      this.#chunks.push(chunk);
    }
  }
}

/**
 * The only instance. If none were alive, each full garbage collection would drop its hidden class, and with it all
 * optimized code that uses it.
 */
export const itemPacker: ItemPacker = new ItemPacker();

export function packItems(items: readonly Item[], type: CollectionType): ItemChunks {
  return itemPacker.pack(type, (packer) => {
    for (const item of items) packer.addItem(item);
  });
}

function varintBytes(value: number): number {
  return value < 0x80 ? 1 : 1 + varintBytes(value >>> 7);
}

function writeVarint(bytes: Uint8Array, at: number, value: number): number {
  for (; value >= 0x80; value >>>= 7) bytes[at++] = (value & 0x7f) | 0x80;
  bytes[at] = value;
  return at + 1;
}

/** Selects one item after the other. */
export class ItemCursor implements ViewedBytes {
  bytes: Uint8Array = noBytes;
  view: DataView = scratch.view;
  /** The selected item's member ends at `valueAt`, and its value or score at `end`. */
  memberAt = 0;
  valueAt = 0;
  end = 0;
  /** The position after the length that `lengthAt` read last. */
  at = 0;

  get score(): number {
    return this.view.getFloat64(this.valueAt);
  }

  /** Calls `visit` for each item. Stops after `maxCount` items of a chunk, and returns the offset after the last. */
  each<Context>(
    type: CollectionType,
    chunk: Uint8Array,
    visit: (item: ItemCursor, context: Context) => void,
    context: Context,
    maxCount: number = chunk.length,
  ): number {
    const hasTwoLengths = type === CollectionType.hash || type === CollectionType.stream;
    const fixedBytes = type === CollectionType.sortedSet ? scoreBytes : 0;
    this.bytes = chunk;
    this.view = new DataView(chunk.buffer, chunk.byteOffset, chunk.length);
    let end = 0;
    for (let count = 0; count < maxCount && end < chunk.length; count++) {
      const firstBytes = this.lengthAt(end);
      const restBytes = hasTwoLengths ? this.lengthAt(this.at) : fixedBytes;
      this.memberAt = this.at;
      this.valueAt = type === CollectionType.list ? this.at : this.at + firstBytes;
      end = this.at + firstBytes + restBytes;
      this.end = end;
      visit(this, context);
    }
    // The chunk may be large.
    this.bytes = noBytes;
    this.view = scratch.view;
    return end;
  }

  /** Reads a varint, and sets `at`. The result is never negative, so loops also end on bytes from a torn read. */
  lengthAt(at: number): number {
    let byte = this.bytes[at++]!;
    let value = byte & 0x7f;
    for (let shift = 7; byte >= 0x80; shift += 7) {
      byte = this.bytes[at++]!;
      value |= (byte & 0x7f) << shift;
    }
    this.at = at;
    return value & 0x7fff_ffff;
  }
}

/** The only instance, for the same reason as `itemPacker`. */
export const itemCursor: ItemCursor = new ItemCursor();
