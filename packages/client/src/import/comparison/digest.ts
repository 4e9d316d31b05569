import { CollectionType, type Item, utf8 } from '@dcache/base';
import { idText, type ValuePart } from '@dcache/protocol';

const score = new Float64Array(1);
const scoreWords = new Int32Array(score.buffer);
/** The overhead that each item adds to `bytes`. */
const itemBytes = 32;

/**
 * A 64-bit checksum of a value that is independent of its encoding. It sums the hashes of the items, so items can be
 * added incrementally and, except for lists, in any order. It ignores stream consumer and delivery timestamps, and hash
 * fields that expire by `horizonMs`.
 */
export class Digest {
  readonly horizonMs: number;
  /** Undefined for a string. */
  type: CollectionType | undefined;
  items = 0;
  /** The approximate size of the replies that return the value. */
  bytes = 0;
  /** The earliest expiry time among the included fields. */
  firstExpiryMs: number = Number.POSITIVE_INFINITY;
  hasTimedFields = false;
  /** Whether the value has an item that never expires. */
  isPermanent = false;
  #sumHigh = 0;
  #sumLow = 0;
  #high = 0;
  #low = 0;

  constructor(horizonMs: number) {
    this.horizonMs = horizonMs;
  }

  /** The digest as a comparable string. Empty if nothing in the value is included. */
  get text(): string {
    return this.items === 0 ? '' : `${this.type} ${this.items} ${this.#sumHigh} ${this.#sumLow}`;
  }

  /** 32 bits of the digest. */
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
    const isTimed = type === CollectionType.hash && score !== 0;
    if (isTimed) {
      this.hasTimedFields = true;
      if (score <= this.horizonMs) {
        this.bytes += member.length + value.length + itemBytes;
        return;
      }
      this.firstExpiryMs = Math.min(this.firstExpiryMs, score);
    }
    if (type === CollectionType.list) this.#hashItem(this.items, [value]);
    else this.#hashItem(score, type === CollectionType.hash ? [member, value] : [member], isTimed);
  }

  addEntry(id: string, fields: readonly Uint8Array[]): void {
    this.#hashItem(-1, [utf8(id), ...fields]);
  }

  addLastId(id: string): void {
    this.type = CollectionType.stream;
    this.#hashItem(-2, [utf8(id)]);
  }

  addGroup(name: Uint8Array, lastId: string): void {
    this.#hashItem(-3, [name, utf8(lastId)]);
  }

  addPending(group: Uint8Array, id: string, consumer: Uint8Array, deliveries: number): void {
    this.#hashItem(deliveries, [group, utf8(id), consumer]);
  }

  #hashItem(number: number, parts: readonly Uint8Array[], isTimed = false): void {
    this.isPermanent ||= !isTimed;
    // The addition converts -0 to 0.
    score[0] = number + 0;
    this.#high = 0x243f_6a88;
    this.#low = 0x1319_8a2e;
    this.#mix(scoreWords[0]!);
    this.#mix(scoreWords[1]!);
    for (const part of parts) {
      this.#mix(part.length);
      let at = 0;
      for (; at + 4 <= part.length; at += 4)
        this.#mix(part[at]! | (part[at + 1]! << 8) | (part[at + 2]! << 16) | (part[at + 3]! << 24));
      for (; at < part.length; at++) this.#mix(part[at]!);
      this.bytes += part.length;
    }
    for (let left = 2; left > 0; left--) this.#mix(left);
    this.#sumHigh = (this.#sumHigh + this.#high) | 0;
    this.#sumLow = (this.#sumLow + this.#low) | 0;
    this.items++;
    this.bytes += itemBytes;
  }

  #mix(word: number): void {
    let high = Math.imul(this.#high ^ word, 0x85eb_ca6b);
    high ^= high >>> 15;
    const low = Math.imul(this.#low ^ high, 0xc2b2_ae35);
    this.#low = low ^ (low >>> 13);
    this.#high = (high + this.#low) | 0;
  }
}
