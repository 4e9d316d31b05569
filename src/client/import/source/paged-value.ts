import { CollectionType } from '#base';
import type { ValuePart } from '#protocol';
import { textOf } from '../../redis/wire.ts';
import { newDigest } from '../comparison/compare.ts';
import { Digest } from '../comparison/digest.ts';
import { type LargeValue, readLarge } from '../comparison/large-values.ts';
import { shiftPart } from '../time/shifted-times.ts';

/** Maps each `TYPE` reply to its collection type and the command that counts its items. */
const collections = new Map<string, readonly [CollectionType, string]>([
  ['list', [CollectionType.list, 'LLEN']],
  ['set', [CollectionType.set, 'SCARD']],
  ['zset', [CollectionType.sortedSet, 'ZCARD']],
  ['hash', [CollectionType.hash, 'HLEN']],
  ['stream', [CollectionType.stream, 'XLEN']],
]);

/**
 * A large source collection that is read in pages instead of with `DUMP`, so that it is never buffered in full. If the
 * collection changes between pages, the copy is inconsistent, but the next read detects a different checksum and copies
 * it again.
 */
export class PagedValue {
  readonly #value: LargeValue;
  /** The offset that converts a time on the source's clock to the target's clock. */
  readonly #shiftMs: number;
  /** The digest and checksum from the last complete read. */
  digest: Digest | undefined;
  checksum = 0;

  /** Looks up the key's type and size. Returns undefined unless the key holds a collection. */
  static async open(
    options: Pick<LargeValue, 'key' | 'bytes' | 'send' | 'nowMs'>,
    shiftMs: number,
  ): Promise<PagedValue | undefined> {
    const { key, send } = options;
    const collection = collections.get(textOf(await send(['TYPE', key])));
    if (!collection) return undefined;
    const [type, command] = collection;
    const items = Number(await send([command, key])) || 1;
    return new PagedValue({ ...options, type, items, hasTimedFields: type === CollectionType.hash }, shiftMs);
  }

  private constructor(value: LargeValue, shiftMs: number) {
    this.#value = value;
    this.#shiftMs = shiftMs;
  }

  /**
   * Reads the value from the source, with expiry times converted to the target's clock. Sets `digest` and
   * `checksum` after the last part.
   */
  async *parts(): AsyncGenerator<ValuePart> {
    const digest = newDigest({ nowMs: this.#value.nowMs() });
    // The checksum uses a second digest, which also covers what the comparison omits: consumers, and fields that expire
    // soon.
    const fullDigest = new Digest(0);
    for await (const sourcePart of readLarge(this.#value)) {
      const part = shiftPart(sourcePart, this.#shiftMs);
      digest.add(part);
      fullDigest.add(part);
      if ('end' in part) {
        // Include each consumer of a stream by hashing it as a placeholder pending entry.
        for (const group of part.end.groups)
          for (const { name } of group.consumers) fullDigest.addPending(group.name, '', name, 0);
      }
      yield part;
    }
    this.digest = digest;
    this.checksum = fullDigest.checksum;
  }

  /** Reads the value only for its digest and its checksum. */
  async measure(): Promise<void> {
    for await (const _ of this.parts());
  }
}
