import { ByteWriter } from '#base';
import { stampOfEntry } from '#protocol/commands';
import { entriesIn, entryHeaderBytes, type Position } from './record.ts';

/** The number of blocks in a full buffer. */
const blockCount = 32;
/** The number of dropped blocks to keep for reuse. Allocating a block costs far more than filling it. */
const maxSpareBlocks = 6;

/** The position of an applied entry or a snapshot. `stampMs` is its log time. Only a snapshot has a state hash. */
type EntryPosition = Pick<Position, 'index' | 'stampMs'> & Partial<Pick<Position, 'hash'>>;

/** Entries in the format of a record. */
interface Block {
  readonly writer: ByteWriter;
  /** The bytes that can still be added. */
  freeBytes: number;
  /** Whether the block has the standard size. An oversized entry gets its own block. */
  readonly hasStandardSize: boolean;
  /** Whether an upload may still be reading the block, so that it must not be reused. */
  isLent: boolean;
  lastIndex: number;
  lastStampMs: number;
}

/**
 * Holds copies of recently applied entries until they are uploaded. Above `maxBytes`, it drops the oldest entries, so a
 * slow object store costs a snapshot but never delays a write. The Raft log cannot be used instead, because under load
 * it retains less than a second of entries.
 */
export class EntryBuffer {
  readonly #maxBytes: number;
  readonly #blockBytes: number;
  readonly #spareWriters: ByteWriter[] = [];
  /** Invariant: the blocks contain all entries after `#start`. */
  #blocks: Block[] = [];
  #start: EntryPosition = { index: 0, stampMs: 0 };
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
    this.#blockBytes = Math.ceil(maxBytes / blockCount);
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The position just before the first buffered entry. */
  get start(): EntryPosition {
    return this.#start;
  }

  /** The last entry, or the snapshot if none has followed it. */
  get last(): EntryPosition {
    const block = this.#blocks.at(-1);
    return block ? { index: block.lastIndex, stampMs: block.lastStampMs } : this.#start;
  }

  /** Copies an applied entry. `index` is its Raft index. */
  add(index: number, data: Uint8Array): void {
    const bytes = entryHeaderBytes + data.length;
    let block = this.#blocks.at(-1);
    if (!block || block.freeBytes < bytes) {
      const hasStandardSize = bytes <= this.#blockBytes;
      const freeBytes = hasStandardSize ? this.#blockBytes : bytes;
      const spareWriter = hasStandardSize ? this.#spareWriters.pop() : undefined;
      const writer = spareWriter ?? new ByteWriter(freeBytes);
      block = { writer, freeBytes, hasStandardSize, isLent: false, lastIndex: 0, lastStampMs: 0 };
      this.#blocks.push(block);
    }
    block.writer.u64(index).u32(data.length).raw(data);
    block.freeBytes -= bytes;
    block.lastIndex = index;
    block.lastStampMs = stampOfEntry(data);
    this.#bytes += bytes;
    while (this.#bytes > this.#maxBytes) this.#dropFirst();
  }

  /** Empties the buffer after a snapshot has replaced the state. */
  restart(position: EntryPosition): void {
    this.#blocks = [];
    this.#bytes = 0;
    this.#start = position;
  }

  /**
   * Returns the entries after a position, as views that remain valid until `dropThrough`. Returns undefined if any were
   * dropped, or if the position is not in this node's history.
   */
  borrowEntriesAfter(position: Position): Uint8Array[] | undefined {
    const start = this.#start;
    // A snapshot's index can be higher than its last entry's, because Raft adds internal entries. An equal hash shows
    // that nothing is missing in between.
    if (position.index < start.index && position.hash !== start.hash) return undefined;
    // Find the log time of the entry at `position`. If it differs, the position belongs to another history.
    let { stampMs } = start;
    const chunks: Uint8Array[] = [];
    for (const block of this.#blocks) {
      const { writer, lastIndex, lastStampMs } = block;
      if (lastIndex <= position.index) {
        stampMs = lastStampMs;
        continue;
      }
      block.isLent = true;
      const bytes = writer.finish();
      let from = 0;
      // The first block may begin with entries up to `position`, which are skipped.
      if (chunks.length === 0)
        for (const entry of entriesIn(bytes)) {
          if (entry.index > position.index) break;
          stampMs = entry.stampMs;
          from = entry.end;
        }
      chunks.push(bytes.subarray(from));
    }
    return stampMs === position.stampMs ? chunks : undefined;
  }

  /** Drops the whole blocks up to `index` once they are uploaded. No upload may be running. */
  dropThrough(index: number): void {
    for (const block of this.#blocks) block.isLent = false;
    while (this.#blocks[0] && this.#blocks[0].lastIndex <= index) this.#dropFirst();
  }

  /** Drops the blocks whose entries are all older than this log time. The newest block is always kept. */
  dropBefore(stampMs: number): void {
    while (this.#blocks.length > 1 && this.#blocks[0]!.lastStampMs < stampMs) this.#dropFirst();
  }

  #dropFirst(): void {
    const { writer, hasStandardSize, isLent, lastIndex, lastStampMs } = this.#blocks.shift()!;
    this.#bytes -= writer.length;
    if (hasStandardSize && !isLent && this.#spareWriters.length < maxSpareBlocks) {
      writer.reset();
      this.#spareWriters.push(writer);
    }
    this.#start = { index: lastIndex, stampMs: lastStampMs };
  }
}
