import { CollectionType, type Item } from '@dcache/base';
import { ItemsOperationType, type ItemsUpdate, type Update, UpdateType } from '@dcache/protocol/commands';

/** Limit for the members and values of one write, in bytes. A cache makes room for all of them at once. */
const maxBytes = 8_192;

/**
 * Consecutive writes that put items into one collection, as one write. Each write of the log reads and stores its whole entry, and a
 * queue adds several events to one stream for each job.
 */
export class MergedPuts {
  /** Contains the items that are added later, too. */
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

  /** Undefined if no other update can be merged with this one. */
  static of(update: Update): MergedPuts | undefined {
    const items = plainItemsOf(update);
    return items && new MergedPuts(update as ItemsUpdate, items);
  }

  /** Adds the next update of the key, if that is possible. */
  takes(next: Update): boolean {
    const items = plainItemsOf(next);
    if (!items || (next as ItemsUpdate).event !== this.update.event) return false;
    const bytes = this.#bytes + bytesOf(items);
    if (bytes > maxBytes) return false;
    this.#bytes = bytes;
    // Each write of a stream begins with its description, and only the last one counts.
    const isRepeated = items[0]!.member === this.#items[0]!.member && this.update.collection === CollectionType.stream;
    if (isRepeated) this.#items[0] = items[0]!;
    for (let at = Number(isRepeated); at < items.length; at++) this.#items.push(items[at]!);
    return true;
  }
}

/** The items of an update that puts them without conditions. */
function plainItemsOf(update: Update): readonly Item[] | undefined {
  if (update.type !== UpdateType.items || update.replaces || update.newTtlMs !== undefined) return undefined;
  const { operation } = update;
  return operation.type === ItemsOperationType.put && operation.rules === 0 && operation.items.length > 0
    ? operation.items
    : undefined;
}

function bytesOf(items: readonly Item[]): number {
  let bytes = 0;
  for (const { member, value } of items) bytes += member.length + value.length + 8;
  return bytes;
}
