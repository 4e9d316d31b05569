import { defaultTableBytes } from './frame.ts';

/**
 * A header that many messages share. It is sent in full once per connection, and afterwards as one byte. Create it
 * once for all connections. The name must be in lower case.
 */
export interface FixedHeader {
  readonly name: string;
  readonly value: string;
}

/** Overhead of a table entry besides its name and value (RFC 7541 §4.1). */
const entryOverhead = 32;

/** The leading bits of each field representation (RFC 7541 §6). */
const Representation = { indexed: 0x80, literalWithIndexing: 0x40, tableSizeUpdate: 0x20, literal: 0 } as const;

/** The index of `:status: 200` in the static table. */
const status200Index = 8;

/** The first index of the dynamic table (RFC 7541 §2.3.3). */
const firstDynamicIndex = 62;

/** The dynamic table is not used if it is smaller than this, because the fixed headers would evict each other. */
const minTableBytes = 1_024;

/** A cached block. Valid until the table changes. */
interface CachedBlock {
  readonly others: readonly string[];
  readonly status: number;
  readonly fixed: readonly FixedHeader[];
  readonly insertCount: number;
  readonly bytes: readonly number[];
}

/**
 * Encodes HPACK header blocks (RFC 7541), without Huffman coding. Fixed headers are added to the peer's dynamic table
 * if it is large enough. All other headers are sent as literals without indexing.
 */
export class HeaderEncoder {
  /** The insertion sequence number of each entry in the peer's table. */
  readonly #insertionNumbers = new Map<FixedHeader, number>();
  /** The same entries in order, oldest first. */
  readonly #entries: FixedHeader[] = [];
  #insertCount = 0;
  #usedBytes = 0;
  /** The size of the peer's table that this encoder uses. At most the default. */
  #capacityBytes = defaultTableBytes;
  /** The peer's SETTINGS_HEADER_TABLE_SIZE. */
  #peerLimit = defaultTableBytes;
  /** The smallest limit since the last block, if the next block must contain it. */
  #smallestLimit: number | undefined;
  /** The most recent response block, and the most recent request or trailer block. They usually repeat. */
  #lastResponse: CachedBlock | undefined;
  #lastWithoutStatus: CachedBlock | undefined;

  /**
   * Sets the peer's SETTINGS_HEADER_TABLE_SIZE. After a reduction, the next block must announce the table size (RFC
   * 9113 §4.3.1). After several changes, it announces the smallest size first (RFC 7541 §4.2).
   */
  setTableLimit(bytes: number): void {
    if (bytes < this.#peerLimit || Math.min(bytes, defaultTableBytes) !== this.#capacityBytes)
      this.#smallestLimit = Math.min(this.#smallestLimit ?? bytes, bytes);
    this.#peerLimit = bytes;
  }

  /**
   * Encodes a block. `status` is the HTTP status, or 0 for requests and trailers. `others` holds further headers as
   * alternating names and values. The caller must not modify the arguments or the result. A block can change the peer's
   * table, so the caller must send all blocks in the order in which they were encoded.
   */
  encode(status: number, fixed: readonly FixedHeader[], others: readonly string[] = []): readonly number[] {
    // A block that announces a table size must not be repeated.
    const isCacheable = this.#smallestLimit === undefined;
    const last = status === 0 ? this.#lastWithoutStatus : this.#lastResponse;
    const hasSameOthers = last?.others === others || (others.length === 0 && last?.others.length === 0);
    if (
      isCacheable &&
      hasSameOthers &&
      last?.fixed === fixed &&
      last.status === status &&
      last.insertCount === this.#insertCount
    )
      return last.bytes;
    const insertCount = this.#insertCount;
    const bytes = this.#encodeUncached(status, fixed, others);
    // A newly inserted header becomes an index in the next block, so this block cannot be reused.
    if (!isCacheable || insertCount !== this.#insertCount) return bytes;
    const cached = { status, fixed, others, insertCount, bytes };
    if (status === 0) this.#lastWithoutStatus = cached;
    else this.#lastResponse = cached;
    return bytes;
  }

  #encodeUncached(status: number, fixed: readonly FixedHeader[], others: readonly string[]): readonly number[] {
    const out: number[] = [];
    if (this.#smallestLimit !== undefined) this.#writeSizeUpdate(out, this.#smallestLimit);
    if (status === 200) out.push(Representation.indexed | status200Index);
    else if (status !== 0) writeLiteral(out, ':status', String(status), Representation.literal);
    for (const header of fixed) this.#writeFixed(out, header);
    for (let i = 0; i < others.length; i += 2) writeLiteral(out, others[i]!, others[i + 1]!, Representation.literal);
    return out;
  }

  /** Announces the new table size, and evicts the same entries as the peer will. */
  #writeSizeUpdate(out: number[], smallestLimit: number): void {
    this.#smallestLimit = undefined;
    this.#lastResponse = undefined;
    this.#lastWithoutStatus = undefined;
    this.#capacityBytes = Math.min(this.#peerLimit, defaultTableBytes);
    if (smallestLimit < this.#capacityBytes) writeInteger(out, Representation.tableSizeUpdate, 5, smallestLimit);
    writeInteger(out, Representation.tableSizeUpdate, 5, this.#capacityBytes);
    this.#shrinkTo(smallestLimit);
  }

  #writeFixed(out: number[], header: FixedHeader): void {
    const insertionNumber = this.#insertionNumbers.get(header);
    if (insertionNumber !== undefined) {
      // The dynamic table is indexed from its newest entry.
      const newerEntryCount = this.#insertCount - 1 - insertionNumber;
      writeInteger(out, Representation.indexed, 7, firstDynamicIndex + newerEntryCount);
      return;
    }
    const bytes = sizeOf(header);
    const isIndexed = this.#capacityBytes >= minTableBytes && bytes <= this.#capacityBytes;
    writeLiteral(
      out,
      header.name,
      header.value,
      isIndexed ? Representation.literalWithIndexing : Representation.literal,
    );
    if (!isIndexed) return;
    this.#shrinkTo(this.#capacityBytes - bytes);
    this.#insertionNumbers.set(header, this.#insertCount++);
    this.#entries.push(header);
    this.#usedBytes += bytes;
  }

  /** Evicts the oldest entries, like the peer (RFC 7541 §4.3, §4.4). */
  #shrinkTo(bytes: number): void {
    while (this.#usedBytes > bytes) {
      const oldest = this.#entries.shift()!;
      this.#insertionNumbers.delete(oldest);
      this.#usedBytes -= sizeOf(oldest);
    }
  }
}

function sizeOf({ name, value }: FixedHeader): number {
  return name.length + value.length + entryOverhead;
}

function writeLiteral(out: number[], name: string, value: string, representation: number): void {
  out.push(representation);
  writeString(out, name);
  writeString(out, value);
}

function writeString(out: number[], text: string): void {
  // The leading 0 bit means that the string is not Huffman-coded (RFC 7541 §5.2).
  writeInteger(out, 0, 7, text.length);
  for (let i = 0; i < text.length; i++) out.push(text.charCodeAt(i) & 255);
}

/** Encodes an integer (RFC 7541 §5.1). `first` contains the bits before the prefix. */
function writeInteger(out: number[], first: number, prefixBits: number, value: number): void {
  const max = (1 << prefixBits) - 1;
  if (value < max) {
    out.push(first | value);
    return;
  }
  out.push(first | max);
  let rest = value - max;
  for (; rest >= 128; rest = Math.floor(rest / 128)) out.push(128 | (rest & 127));
  out.push(rest);
}
