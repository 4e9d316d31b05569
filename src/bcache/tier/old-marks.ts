import type { ByteReader, ByteWriter } from '#base';
import { keyHash, tagHash } from '../core/deletions/hashed-tombstones.ts';
import { type Change, ChangeKind, prefixOf, prefixTag } from '../core/record/change.ts';
import { isUserTag } from '../core/record/counter.ts';

const maxHashes = 16_384;
/** Shrinking leaves room for this many hashes, so that not every addition needs a sort. */
const shrinkHeadroom = 1_024;
/** A family is a group of similar marks that can be replaced by a single stamp. See `OldMarks`. */
const familiesPerKind = 1_024;
const familyCount = 3 * familiesPerKind;
/** Append only: these numbers are persisted in the second tier. */
const Kind = { tag: 0, prefix: 1, clear: 2 } as const;

/** Returns the part of a name before its first digit or colon, so `product:17` and `product:18` share a stem. */
const stemOf = (name: string): string => /^[^\d:]*/.exec(name)![0];

/** Hashes a deletion. The hash modulo `familyCount` is its family. */
function idOf(kind: number, space: string, tag: string): number {
  const stemHash = keyHash(kind === Kind.clear ? stemOf(space) : space, kind === Kind.tag ? stemOf(tag) : '');
  const family = kind * familiesPerKind + (stemHash % familiesPerKind);
  // Truncate the hash, so that the result is a safe integer.
  return (tagHash(space, tag) % 2 ** 36) * familyCount + family;
}

function idOfMark({ kind, space, key }: Change): number {
  if (kind === ChangeKind.clear) return idOf(Kind.clear, space, '');
  return idOf(prefixOf(key) === undefined ? Kind.tag : Kind.prefix, space, key);
}

/**
 * A mark records the deletion of a tag, prefix or namespace, so that older values in the second tier are ignored.
 *
 * Stores hashes of the marks that no longer fit in `Marks`. When there are too many hashes, the oldest are widened to
 * their whole family: the tags of a namespace with the same stem, the prefixes of a namespace, or the namespaces with
 * the same stem. That can hide a valid value, but never exposes a deleted one (docs/design/bcache.md#the-second-tier).
 */
export class OldMarks {
  /** The highest stamp (cluster time) of any mark, or 0 if there are no marks. */
  latestStamp = 0;
  /** The stamp of each mark, by its hash. Values up to that stamp are deleted. */
  readonly #stamps = new Map<number, number>();
  /** The highest stamp of the widened marks in each family. */
  readonly #familyStamps = new Map<number, number>();
  /** The lengths of the deleted prefixes, which tell `covers` which prefixes of a key to hash. */
  readonly #prefixLengths = new Set<number>();

  /** Whether marks have been widened to their families. */
  get isWidened(): boolean {
    return this.#familyStamps.size > 0;
  }

  /** Whether the same or a newer mark is already recorded, individually or through its family. */
  has(mark: Change): boolean {
    return mark.stamp <= this.latestStamp && mark.stamp <= this.#stampOf(idOfMark(mark));
  }

  add(mark: Change): void {
    const prefix = prefixOf(mark.key);
    if (prefix !== undefined) this.#prefixLengths.add(prefix.length);
    this.#raiseStamp(this.#stamps, idOfMark(mark), mark.stamp);
    this.#shrink();
  }

  /** Whether a mark (the deletion of a tag, prefix or namespace) applies to this record. */
  covers({ space, key, stamp, tags }: Change): boolean {
    if (stamp > this.latestStamp) return false;
    const isMarked = (kind: number, tag: string): boolean => stamp <= this.#stampOf(idOf(kind, space, tag));
    if (isMarked(Kind.clear, '') || tags.some((tag) => isUserTag(tag) && isMarked(Kind.tag, tag))) return true;
    return [...this.#prefixLengths].some(
      (length) => length <= key.length && isMarked(Kind.prefix, prefixTag(key.slice(0, length))),
    );
  }

  /** Writes three count-prefixed varint lists: (family, stamp) pairs, (hash, stamp) pairs, and prefix lengths. */
  write(writer: ByteWriter): void {
    for (const stamps of [this.#familyStamps, this.#stamps]) {
      writer.varint(stamps.size);
      for (const [id, stamp] of stamps) writer.varint(id).varint(stamp);
    }
    writer.varint(this.#prefixLengths.size);
    for (const length of this.#prefixLengths) writer.varint(length);
  }

  /** Merges marks serialized by `write`. Throws a `BytesError` if they are invalid. */
  merge(reader: ByteReader): void {
    for (const stamps of [this.#familyStamps, this.#stamps])
      reader.many(() => this.#raiseStamp(stamps, reader.varint(), reader.varint()));
    reader.many(() => this.#prefixLengths.add(reader.varint()));
    this.#shrink();
  }

  #stampOf(id: number): number {
    return Math.max(this.#stamps.get(id) ?? 0, this.#familyStamps.get(id % familyCount) ?? 0);
  }

  #raiseStamp(stamps: Map<number, number>, id: number, stamp: number): void {
    if (stamp > this.#stampOf(id)) stamps.set(id, stamp);
    this.latestStamp = Math.max(this.latestStamp, stamp);
  }

  /** If there are too many hashes, widens the oldest to their families. */
  #shrink(): void {
    if (this.#stamps.size <= maxHashes) return;
    const newestFirst = [...this.#stamps].sort(([, a], [, b]) => b - a);
    for (const [id, stamp] of newestFirst.slice(maxHashes - shrinkHeadroom)) {
      this.#stamps.delete(id);
      this.#raiseStamp(this.#familyStamps, id % familyCount, stamp);
    }
  }
}
