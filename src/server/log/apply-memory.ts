import { collectionTypeOf, hostLimits, TextMap } from '#base';
import {
  type Command,
  CommandType,
  DcacheError,
  databaseOf,
  type ItemsOperation,
  ItemsOperationType,
  isKeyOf,
  keyIn,
  keyWithoutDatabase,
  type UpdateCommand,
  UpdateType,
} from '#protocol/commands';
import { nameOf } from '#state';

const maxSortedElements = hostLimits().request.sortedElements;
const limitText = `this node has enough memory to sort at most ${maxSortedElements} elements`;

interface StoreReader {
  peekMeta(key: Uint8Array): { readonly flags: number } | undefined;
  borrow(key: Uint8Array): { readonly collection?: { readonly size: number } | undefined } | undefined;
}

/**
 * Rejects the writes of one batch that could exhaust the heap when they are applied. Such a write must stay out of the
 * log, because it would crash the node again on every restart. Only `SORT … STORE` holds all elements on the heap;
 * other operations work in the store's memory.
 *
 * The store does not reflect the unapplied writes that precede a sort, and they may enlarge its source. The check
 * therefore uses an upper bound of the source's size. The store must not change while the batch is checked.
 */
export class ApplyMemoryCheck {
  readonly #store: StoreReader;
  readonly #pendingEntries: Iterable<readonly Command[]>;
  /** The checked commands that `#bounds` does not include yet. */
  readonly #earlierCommands: Command[] = [];
  /** Created for the first sort, because most batches have none. */
  #bounds: SizeBounds | undefined;

  constructor(store: StoreReader, pendingEntries: Iterable<readonly Command[]>) {
    this.#store = store;
    this.#pendingEntries = pendingEntries;
  }

  /** Throws a `DcacheError` if the command must not be appended. Call it for each command, in log order. */
  check(command: Command): void {
    if (command.type === CommandType.transaction) {
      for (const write of command.writes) this.check(write);
      return;
    }
    if (command.type === CommandType.update || command.type === CommandType.prepare) {
      const { update } = command;
      if (update.type === UpdateType.items && update.operation.type === ItemsOperationType.sort)
        this.#checkSource(update.operation.from);
    }
    this.#earlierCommands.push(command);
  }

  #checkSource(key: Uint8Array): void {
    if (storedSize(this.#store, key) > maxSortedElements)
      throw new DcacheError('too-large', `${limitText}; nothing was done`);
    if (!this.#bounds) {
      this.#bounds = new SizeBounds(this.#store);
      for (const commands of this.#pendingEntries) this.#bounds.include(commands);
    }
    this.#bounds.include(this.#earlierCommands.splice(0));
    if (this.#bounds.of(key) > maxSortedElements)
      throw new DcacheError(
        'too-large',
        `${limitText}, and an earlier write may make the source larger; nothing was done; send SORT again after that write has completed`,
      );
  }
}

/** Upper bounds of collection sizes after a series of writes. A bound never decreases, because any write may fail. */
class SizeBounds {
  readonly #store: StoreReader;
  readonly #boundByKey = new TextMap<number>();
  readonly #swappedDatabases = new Set<number>();

  constructor(store: StoreReader) {
    this.#store = store;
  }

  of(key: Uint8Array): number {
    if (!this.#swappedDatabases.has(databaseOf(key))) return this.#ignoringSwaps(key);
    const name = keyWithoutDatabase(key);
    const databases = [...this.#swappedDatabases].filter((database) => isKeyOf(database, name));
    return Math.max(...databases.map((database) => this.#ignoringSwaps(keyIn(database, name))));
  }

  /** Raises the bounds to cover the commands, which must be in log order. */
  include(commands: readonly Command[]): void {
    for (const command of commands) {
      if (command.type === CommandType.transaction) this.include(command.writes);
      else if (command.type === CommandType.update) this.#includeUpdate(command);
      else if (command.type === CommandType.swap)
        for (const database of command.databases) this.#swappedDatabases.add(database);
    }
  }

  #includeUpdate({ key, update }: UpdateCommand): void {
    if (update.type === UpdateType.move) this.#raise(update.to, this.of(key));
    if (update.type !== UpdateType.items) return;
    const { operation, replaces } = update;
    if (operation.type === ItemsOperationType.transfer) this.#raise(operation.to, this.of(operation.to) + 1);
    else this.#raise(key, this.#resultOf(operation, replaces ? 0 : this.of(key)));
  }

  /** Returns the bound for the result of an operation on a collection with at most `size` items. */
  #resultOf(operation: ItemsOperation, size: number): number {
    switch (operation.type) {
      case ItemsOperationType.put:
      case ItemsOperationType.putTimed:
        return size + operation.items.length;
      case ItemsOperationType.insert:
        return size + operation.elements.length;
      case ItemsOperationType.beside:
        return size + 1;
      case ItemsOperationType.select:
      case ItemsOperationType.sort:
        return Math.min(this.of(operation.from), operation.most < 0 ? Number.POSITIVE_INFINITY : operation.most);
      case ItemsOperationType.combine: {
        const sizes = operation.keys.map((key) => this.of(key));
        const { how } = operation.combining;
        if (how === 'union') return sizes.reduce((sum, other) => sum + other, 0);
        const first = sizes[0] ?? 0;
        return how === 'difference' ? first : sizes.reduce((min, other) => Math.min(min, other), first);
      }
      default:
        return size;
    }
  }

  #raise(key: Uint8Array, size: number): void {
    this.#boundByKey.set(nameOf(key), Math.max(size, this.#ignoringSwaps(key)));
  }

  #ignoringSwaps(key: Uint8Array): number {
    return this.#boundByKey.get(nameOf(key)) ?? storedSize(this.#store, key);
  }
}

/** Returns the number of items at a key. It peeks first, because reading a missing key would count as a miss. */
function storedSize(store: StoreReader, key: Uint8Array): number {
  const meta = store.peekMeta(key);
  return meta && collectionTypeOf(meta.flags) !== undefined ? (store.borrow(key)?.collection?.size ?? 0) : 0;
}
