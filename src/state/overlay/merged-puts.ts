import { CollectionType, type Item } from '#base';
import { ItemsOperationType, type ItemsUpdate, type Update, UpdateType } from '#protocol/commands';

/** Maximum size of a merged write's members and values, because the cache must make room for all of them together. */
const maxBytes = 8_192;
/** The approximate size of an item without its member and value. */
const itemOverheadBytes = 8;

/**
 * Merges consecutive puts to one collection into a single write. Each logged write reads and stores its whole entry,
 * and job queues add several events to the same stream for each job.
 */
export class MergedPuts {
  /** The merged update. `tryMerge` modifies it in place. */
  readonly update: ItemsUpdate;
  readonly #items: Item[];
  #bytes: number;

  private constructor(update: ItemsUpdate, items: readonly Item[]) {
    this.#items = items.slice();
    this.#bytes = bytesOf(items);
    const { type, collection, event } = update;
    this.update = {
      type,
      collection,
      event,
      operation: { type: ItemsOperationType.put, items: this.#items, rules: 0 },
      replaces: false,
    };
  }

  /** Starts a merge with `update`. Returns undefined unless it is an unconditional put. */
  static of(update: Update): MergedPuts | undefined {
    const items = plainItemsOf(update);
    return items && new MergedPuts(update as ItemsUpdate, items);
  }

  /** Tries to merge the key's next update. Returns whether it succeeded. */
  tryMerge(next: Update): boolean {
    const items = plainItemsOf(next);
    if (!items || (next as ItemsUpdate).event !== this.update.event) return false;
    const bytes = this.#bytes + bytesOf(items);
    if (bytes > maxBytes) return false;
    this.#bytes = bytes;
    // Every stream write starts with the stream's metadata item. Only the latest version is needed.
    const replacesMetadata =
      items[0]!.member === this.#items[0]!.member && this.update.collection === CollectionType.stream;
    if (replacesMetadata) this.#items[0] = items[0]!;
    const firstToAppend = replacesMetadata ? 1 : 0;
    for (let at = firstToAppend; at < items.length; at++) this.#items.push(items[at]!);
    return true;
  }
}

/** Returns the items of an unconditional put, or undefined for any other update. */
function plainItemsOf(update: Update): readonly Item[] | undefined {
  if (update.type !== UpdateType.items || update.replaces || update.newTtlMs !== undefined) return undefined;
  const { operation } = update;
  return operation.type === ItemsOperationType.put && operation.rules === 0 && operation.items.length > 0
    ? operation.items
    : undefined;
}

function bytesOf(items: readonly Item[]): number {
  let bytes = 0;
  for (const { member, value } of items) bytes += member.length + value.length + itemOverheadBytes;
  return bytes;
}
