import { CollectionType, type Item, utf8 } from '#base';
import { idText, type ValuePart } from '#protocol';

/** Scratch space for reading a number as two 32-bit words. */
const tagFloat = new Float64Array(1);
const tagWords = new Int32Array(tagFloat.buffer);
/** Distinguishes the parts of a stream. Pending entries use their delivery count, which is never negative. */
const StreamTag = { entry: -1, lastId: -2, group: -3 } as const;
/** The overhead that each item adds to `bytes`. */
const itemOverheadBytes = 32;

/**
 * A 64-bit checksum of a value that is independent of its encoding. It sums the hashes of the items, so items can be
 * added incrementally and, except for lists, in any order. It ignores stream consumer and delivery timestamps, and hash
 * fields that expire by `horizonMs`.
 */
export class Digest {
  readonly horizonMs: number;
  /** Undefined for a string. */
  type: CollectionType | undefined;
  /** The number of items included in the checksum. A string counts as one. */
  items = 0;
  /** The approximate size of the replies that return the value. */
  bytes = 0;
  /** The earliest expiry time among the included fields. */
  firstExpiryMs: number = Number.POSITIVE_INFINITY;
  /** Whether any hash field has an expiry time, including the fields that the checksum ignores. */
  hasTimedFields = false;
  /** Whether the value has an item that never expires. */
  isPermanent = false;
  /** The two halves of the sum of all item hashes. */
  #sumHigh = 0;
  #sumLow = 0;
  /** The two halves of the current item's hash. */
  #itemHigh = 0;
  #itemLow = 0;

  constructor(horizonMs: number) {
    this.horizonMs = horizonMs;
  }

  /** Whether both values have the same included items. If they have none, their types do not matter. */
  equals(other: Digest): boolean {
    if (this.items !== other.items) return false;
    const hasSameSum = this.#sumHigh === other.#sumHigh && this.#sumLow === other.#sumLow;
    return this.items === 0 || (this.type === other.type && hasSameSum);
  }

  /** A 32-bit summary of the digest, for detecting that a value has changed. */
  get checksum(): number {
    return this.#sumHigh;
  }

  add(part: ValuePart): void {
    if ('value' in part) this.#hashItem(0, [part.value]);
    else if ('items' in part) for (const item of part.items) this.addItem(part.collection, item);
    else if ('entries' in part) for (const { id, fields } of part.entries) this.addEntry(idText(id), fields);
    else if ('end' in part) {
      this.addLastId(idText(part.end.about.lastId));
      for (const { name, lastId, pending } of part.end.groups) {
        this.addGroup(name, idText(lastId));
        for (const entry of pending) this.addPending(name, idText(entry.id), entry.consumer, entry.deliveries);
      }
    }
  }

  /** Adds an item of a collection. The items of a list must arrive in order. */
  addItem(type: CollectionType, { member, value, score }: Item): void {
    this.type = type;
    // For a hash field, `score` holds the expiry time, or 0 if there is none.
    const isTimed = type === CollectionType.hash && score !== 0;
    if (isTimed) {
      this.hasTimedFields = true;
      if (score <= this.horizonMs) {
        this.bytes += member.length + value.length + itemOverheadBytes;
        return;
      }
      this.firstExpiryMs = Math.min(this.firstExpiryMs, score);
    }
    if (type === CollectionType.list) this.#hashItem(this.items, [value]);
    else this.#hashItem(score, type === CollectionType.hash ? [member, value] : [member], isTimed);
  }

  addEntry(id: string, fields: readonly Uint8Array[]): void {
    this.#hashItem(StreamTag.entry, [utf8(id), ...fields]);
  }

  addLastId(id: string): void {
    this.type = CollectionType.stream;
    this.#hashItem(StreamTag.lastId, [utf8(id)]);
  }

  addGroup(name: Uint8Array, lastId: string): void {
    this.#hashItem(StreamTag.group, [name, utf8(lastId)]);
  }

  addPending(group: Uint8Array, id: string, consumer: Uint8Array, deliveries: number): void {
    this.#hashItem(deliveries, [group, utf8(id), consumer]);
  }

  /**
   * Adds one item's hash to the sum. `tag` is a number that belongs to the item, such as its score or list index.
   * `isTimed` is true if the item expires.
   */
  #hashItem(tag: number, parts: readonly Uint8Array[], isTimed = false): void {
    this.isPermanent ||= !isTimed;
    // The addition converts -0 to 0.
    tagFloat[0] = tag + 0;
    // Arbitrary seeds: the first hexadecimal digits of pi's fraction.
    this.#itemHigh = 0x243f_6a88;
    this.#itemLow = 0x1319_8a2e;
    this.#mix(tagWords[0]!);
    this.#mix(tagWords[1]!);
    for (const part of parts) {
      this.#mix(part.length);
      let at = 0;
      for (; at + 4 <= part.length; at += 4)
        this.#mix(part[at]! | (part[at + 1]! << 8) | (part[at + 2]! << 16) | (part[at + 3]! << 24));
      for (; at < part.length; at++) this.#mix(part[at]!);
      this.bytes += part.length;
    }
    // Two extra rounds spread the last word across both halves.
    for (let left = 2; left > 0; left--) this.#mix(left);
    this.#sumHigh = (this.#sumHigh + this.#itemHigh) | 0;
    this.#sumLow = (this.#sumLow + this.#itemLow) | 0;
    this.items++;
    this.bytes += itemOverheadBytes;
  }

  /** Mixes a word into the current item's hash. The multipliers come from MurmurHash3's finalizer. */
  #mix(word: number): void {
    let high = Math.imul(this.#itemHigh ^ word, 0x85eb_ca6b);
    high ^= high >>> 15;
    const low = Math.imul(this.#itemLow ^ high, 0xc2b2_ae35);
    this.#itemLow = low ^ (low >>> 13);
    this.#itemHigh = (high + this.#itemLow) | 0;
  }
}
