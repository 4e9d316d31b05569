import { ErrorCode, Http2Error } from './http2-error.ts';
import { huffmanDecode } from './huffman.ts';
import { staticTable } from './static-table.ts';

/**
 * Alternating names and values. Bytes above 127 are decoded as Latin-1. Lists are immutable, because they can be
 * reused.
 */
export type HeaderList = readonly string[];

/**
 * The sentinel for a header list that exceeds the limit. The block is still decoded, because it can change the table.
 */
export const tooLong: HeaderList = [];

/** Overhead of a table entry besides its name and value (RFC 7541 §4.1). */
const entryOverhead = 32;

/** Blocks up to this size are cached, because the next one on a connection is usually the same. */
const maxCachedBytes = 64;

/** The table's array is compacted once it holds more evicted entries than this. */
const maxEvictedEntries = 256;

/** A short header block and its decoded list. `length` is 0 if the entry is unused or a table change invalidated it. */
class CachedBlock {
  readonly bytes = new Uint8Array(maxCachedBytes);
  length = 0;
  list: HeaderList = [];

  equals(bytes: Uint8Array, start: number, end: number): boolean {
    const length = end - start;
    if (length !== this.length || length === 0) return false;
    for (let i = 0; i < length; i++) if (bytes[start + i] !== this.bytes[i]) return false;
    return true;
  }
}

/**
 * Decodes HPACK header blocks (RFC 7541). `maxTableBytes` bounds the decoder's memory. `maxListBytes` bounds the
 * decoded list, which can be far larger than its block.
 */
export class HeaderDecoder {
  readonly #maxTableBytes: number;
  readonly #maxListBytes: number;
  /** The dynamic table, oldest first. Entries before `#firstLiveEntry` were evicted. */
  #entries: (readonly [name: string, value: string])[] = [];
  #firstLiveEntry = 0;
  #tableBytes = 0;
  /** The table size that the peer has chosen. At most `#maxTableBytes`. */
  #tableLimit: number;
  /** Two cached blocks, because response headers and trailers alternate. */
  #newerBlock = new CachedBlock();
  #olderBlock = new CachedBlock();

  /** The current block. */
  #bytes: Uint8Array = this.#newerBlock.bytes;
  #at = 0;
  #end = 0;
  #hasTableChanged = false;

  constructor(maxTableBytes: number, maxListBytes: number) {
    this.#maxTableBytes = maxTableBytes;
    this.#tableLimit = maxTableBytes;
    this.#maxListBytes = maxListBytes;
  }

  /** Decodes `bytes[start, end)`. Throws an `Http2Error` for an invalid block, which closes the connection. */
  decode(bytes: Uint8Array, start: number, end: number): HeaderList {
    if (this.#newerBlock.equals(bytes, start, end)) return this.#newerBlock.list;
    if (this.#olderBlock.equals(bytes, start, end)) return this.#olderBlock.list;
    this.#bytes = bytes;
    this.#at = start;
    this.#end = end;
    this.#hasTableChanged = false;
    const list = this.#readList();
    if (this.#hasTableChanged) {
      this.#newerBlock.length = 0;
      this.#olderBlock.length = 0;
    } else if (end - start <= maxCachedBytes && list !== tooLong) {
      const block = this.#olderBlock;
      for (let i = start; i < end; i++) block.bytes[i - start] = bytes[i]!;
      block.length = end - start;
      block.list = list;
      this.#olderBlock = this.#newerBlock;
      this.#newerBlock = block;
    }
    return list;
  }

  /**
   * Decodes the current block. Each field's first byte selects its representation (RFC 7541 §6): 0x80 for an index,
   * 0x40 for a literal that is added to the table, 0x20 for a table size update, and otherwise an unindexed literal.
   */
  #readList(): HeaderList {
    // Becomes undefined once the list exceeds its limit.
    let list: string[] | undefined = [];
    let listBytes = 0;
    while (this.#at < this.#end) {
      const firstByte = this.#bytes[this.#at]!;
      let entry: readonly [string, string];
      if (firstByte >= 0x80) {
        entry = this.#lookUp(this.#readInteger(7));
      } else if (firstByte >= 0x40) {
        entry = this.#readLiteral(6);
        this.#insert(entry);
      } else if (firstByte >= 0x20) {
        if (list?.length !== 0) throw invalidBlock('the table size changes in the middle of a block');
        this.#resize(this.#readInteger(5));
        continue;
      } else {
        entry = this.#readLiteral(4);
      }
      listBytes += entry[0].length + entry[1].length + entryOverhead;
      if (listBytes > this.#maxListBytes) list = undefined;
      list?.push(entry[0], entry[1]);
    }
    return list ?? tooLong;
  }

  /** Reads a literal field. Its name is either a table index of `prefixBits` bits, or 0 followed by a string. */
  #readLiteral(prefixBits: number): readonly [string, string] {
    const index = this.#readInteger(prefixBits);
    const name = index === 0 ? this.#readString() : this.#lookUp(index)[0];
    return [name, this.#readString()];
  }

  /** Returns a table entry. Indexes start at 1 with the static table, and continue from the newest dynamic entry. */
  #lookUp(index: number): readonly [string, string] {
    const staticEntry = index === 0 ? undefined : staticTable[index - 1];
    if (staticEntry) return staticEntry;
    const at = this.#entries.length - (index - staticTable.length);
    const entry = index > staticTable.length && at >= this.#firstLiveEntry ? this.#entries[at] : undefined;
    if (!entry) throw invalidBlock(`the table has no entry ${index}`);
    return entry;
  }

  /**
   * Decodes an integer (RFC 7541 §5.1). Rejects more than four continuation bytes, which allows values up to about
   * 2^28. That exceeds all limits here.
   */
  #readInteger(prefixBits: number): number {
    const mask = (1 << prefixBits) - 1;
    let value = this.#bytes[this.#at++]! & mask;
    if (value < mask) return value;
    for (let shift = 0; shift <= 21; shift += 7) {
      if (this.#at >= this.#end) throw invalidBlock('an integer is truncated');
      const byte = this.#bytes[this.#at++]!;
      value += (byte & 127) << shift;
      if (byte < 128) return value;
    }
    throw invalidBlock('an integer exceeds 2^28');
  }

  #readString(): string {
    if (this.#at >= this.#end) throw invalidBlock('a string is truncated');
    const isHuffman = this.#bytes[this.#at]! >= 0x80;
    const length = this.#readInteger(7);
    const start = this.#at;
    const end = start + length;
    if (end > this.#end) throw invalidBlock('a string is longer than its block');
    this.#at = end;
    if (isHuffman) {
      const text = huffmanDecode(this.#bytes, start, end);
      if (text === undefined) throw invalidBlock('a string is not valid Huffman code');
      return text;
    }
    let text = '';
    for (let i = start; i < end; i++) text += String.fromCharCode(this.#bytes[i]!);
    return text;
  }

  #insert(entry: readonly [string, string]): void {
    this.#hasTableChanged = true;
    const bytes = entry[0].length + entry[1].length + entryOverhead;
    this.#shrinkTo(this.#tableLimit - bytes);
    // An entry that is larger than the table empties the table and is not stored (RFC 7541 §4.4).
    if (bytes > this.#tableLimit) return;
    this.#entries.push(entry);
    this.#tableBytes += bytes;
  }

  #resize(limit: number): void {
    this.#hasTableChanged = true;
    if (limit > this.#maxTableBytes)
      throw invalidBlock(`the table size is ${limit} bytes; the limit is ${this.#maxTableBytes}`);
    this.#tableLimit = limit;
    this.#shrinkTo(limit);
  }

  /** Evicts the oldest entries until the table fits in `bytes`, and compacts the array from time to time. */
  #shrinkTo(bytes: number): void {
    while (this.#tableBytes > bytes && this.#firstLiveEntry < this.#entries.length) {
      const [name, value] = this.#entries[this.#firstLiveEntry++]!;
      this.#tableBytes -= name.length + value.length + entryOverhead;
    }
    if (this.#firstLiveEntry <= maxEvictedEntries && this.#firstLiveEntry < this.#entries.length) return;
    this.#entries = this.#entries.slice(this.#firstLiveEntry);
    this.#firstLiveEntry = 0;
  }
}

function invalidBlock(reason: string): Http2Error {
  return new Http2Error(ErrorCode.compressionError, `invalid header block: ${reason}`);
}
