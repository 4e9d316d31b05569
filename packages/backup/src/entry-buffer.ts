import { ByteWriter } from '@dcache/base';
import { stampOfEntry } from '@dcache/protocol/commands';
import { entriesIn, frameBytes, type Position } from './record.js';

const blockBytes = 65_536;

/** An applied entry, or a snapshot. Only a snapshot has a hash. */
type Place = Pick<Position, 'index' | 'stampMs'> & Partial<Pick<Position, 'hash'>>;

/** Entries in the format of a record. */
interface Block {
  readonly writer: ByteWriter;
  /** The bytes that can still be added. */
  room: number;
  lastIndex: number;
  lastStampMs: number;
}

/**
 * Copies of the latest applied entries, until they are in the backup. Above `maxBytes` it drops the oldest ones, so that a slow storage
 * costs a snapshot and never delays a write. The Raft log cannot serve for this: under load it keeps less than a second.
 */
export class EntryBuffer {
  readonly #maxBytes: number;
  /** Invariant: they have all entries after `#start`. */
  #blocks: Block[] = [];
  #start: Place = { index: 0, stampMs: 0 };
  #bytes = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** The buffer has the entries after this one. */
  get startIndex(): number {
    return this.#start.index;
  }

  /** The last entry, or the snapshot if none has followed it. */
  get last(): Place {
    const block = this.#blocks.at(-1);
    return block ? { index: block.lastIndex, stampMs: block.lastStampMs } : this.#start;
  }

  add(index: number, data: Uint8Array): void {
    const bytes = frameBytes + data.length;
    let block = this.#blocks.at(-1);
    if (!block || block.room < bytes) {
      // With several entries in a block, little of it stays unused.
      const room = bytes > 4 * blockBytes ? bytes : Math.max(blockBytes, 8 * bytes);
      block = { writer: new ByteWriter(room), room, lastIndex: 0, lastStampMs: 0 };
      this.#blocks.push(block);
    }
    block.writer.u64(index).u32(data.length).raw(data);
    block.room -= bytes;
    block.lastIndex = index;
    block.lastStampMs = stampOfEntry(data);
    this.#bytes += bytes;
    while (this.#bytes > this.#maxBytes) this.#dropFirst();
  }

  /** A snapshot has replaced the state. */
  restart(position: Place): void {
    this.#blocks = [];
    this.#bytes = 0;
    this.#start = position;
  }

  /**
   * The entries that follow a position of this cluster, as views that stay valid. Undefined if some are dropped, or if the position is not
   * in the history of this node. A snapshot can have a higher index than its last entry, because Raft has entries of its own.
   */
  after(position: Position): Uint8Array[] | undefined {
    const start = this.#start;
    if (position.index < start.index && position.hash !== start.hash) return undefined;
    let { stampMs } = start;
    const chunks: Uint8Array[] = [];
    for (const { writer, lastIndex, lastStampMs } of this.#blocks) {
      if (lastIndex <= position.index) {
        stampMs = lastStampMs;
        continue;
      }
      const bytes = writer.finish();
      let from = 0;
      if (chunks.length === 0)
        for (const entry of entriesIn(bytes)) {
          if (entry.index > position.index) break;
          ({ stampMs, end: from } = entry);
        }
      chunks.push(bytes.subarray(from));
    }
    return stampMs === position.stampMs ? chunks : undefined;
  }

  /** Drops entries up to this index. Some may stay. */
  dropThrough(index: number): void {
    while (this.#blocks[0] && this.#blocks[0].lastIndex <= index) this.#dropFirst();
  }

  /** Drops entries that are older than this log time. Some may stay. */
  dropBefore(stampMs: number): void {
    while (this.#blocks.length > 1 && this.#blocks[0]!.lastStampMs < stampMs) this.#dropFirst();
  }

  #dropFirst(): void {
    const { writer, lastIndex, lastStampMs } = this.#blocks.shift()!;
    this.#bytes -= writer.length;
    this.#start = { index: lastIndex, stampMs: lastStampMs };
  }
}
