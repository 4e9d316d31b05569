import {
  ByteReader,
  ByteWriter,
  type CollectionDraft,
  equalBytes,
  finish,
  type KeptCollection,
  type Steps,
} from '@dcache/base';
import {
  CommandType,
  ItemsOperationType,
  type ItemsUpdate,
  type PrepareCommand,
  readCommand,
  writeCommand,
} from '@dcache/protocol/commands';
import type { Store } from '@dcache/store';
import { derivingItems, isDerivation } from './derived-items.js';
import { applyingItems, type GradualOperation, type ItemsOutcome, type Refusal } from './items.js';

/** More announced updates are not prepared. */
const maxPrepared = 8;

/** A result that no update has used is deleted after so many calls of `tidy`. */
const maxTidied = 300;

/** The result of an update. */
export type Prepared =
  /** The collection belongs to no key yet. An update that stores a new one needs no `outcome`. */
  | { readonly collection: CollectionDraft; readonly outcome?: ItemsOutcome }
  | { readonly collection?: undefined; readonly outcome: Refusal };

function isGradual(operation: ItemsUpdate['operation']): operation is GradualOperation {
  const { type } = operation;
  return type === ItemsOperationType.cut || type === ItemsOperationType.drop || type === ItemsOperationType.beside;
}

/** The result of one update, computed from the collections as they were at the first step. */
class Preparation {
  readonly name: Uint8Array;
  readonly #store: Store;
  /** The keys that were read, and their revisions then. */
  readonly #seen: (readonly [key: Uint8Array, revision: number | undefined])[] = [];
  readonly #kept: KeptCollection[] = [];
  readonly #steps: Steps<Prepared | undefined>;
  #result: Prepared | undefined;
  isDone = false;
  isUseless = false;
  tidied = 0;

  constructor(name: Uint8Array, store: Store, { key, update }: PrepareCommand) {
    this.name = name;
    this.#store = store;
    this.#steps = this.#prepare(key, update);
  }

  step(): void {
    try {
      const { done, value } = this.#steps.next();
      if (done) this.#end(value);
    } catch {
      // The update itself finds the same fault, and then the message names its log entry.
      this.#end(undefined);
    }
  }

  /** Whether the update would have the same result now. */
  isCurrent(store: Store): boolean {
    return (
      this.#store === store &&
      this.#seen.every(([key, revision]) => store.peekMeta(key)?.revision === revision) &&
      !this.#kept.some((one) => store.hasLost(one))
    );
  }

  finish(): Prepared | undefined {
    if (!this.isDone) this.#end(finish(this.#steps));
    return this.#result;
  }

  discard(): void {
    if (this.#result?.collection) this.#store.discard(this.#result.collection);
  }

  #end(result: Prepared | undefined): void {
    this.isDone = true;
    this.#result = result;
    for (const one of this.#kept) one.release();
  }

  *#prepare(key: Uint8Array, { collection: type, operation }: ItemsUpdate): Steps<Prepared | undefined> {
    const keep = (one: Uint8Array): KeptCollection | null | undefined => this.#keep(one);
    if (isDerivation(operation)) {
      const derived = yield* derivingItems(this.#store, type, operation, keep);
      return 'refusal' in derived ? { outcome: derived } : { collection: derived };
    }
    const source = this.#keep(key);
    if (source?.type !== type || !isGradual(operation)) return undefined;
    const collection = this.#store.twin(source);
    return { collection, outcome: yield* applyingItems(collection, operation) };
  }

  #keep(key: Uint8Array): KeptCollection | null | undefined {
    const found = this.#store.borrow(key);
    this.#seen.push([key, found?.revision]);
    if (!found?.collection) return found && null;
    const kept = found.collection.keep();
    this.#kept.push(kept);
    return kept;
  }
}

/**
 * The results of updates that visit many items, computed in steps before the updates are in the log. An update uses such a
 * result only if the collections have not changed since. So it has the same effect with and without it, and nodes need not
 * agree about how much is prepared.
 */
export class Preparations {
  readonly #all: Preparation[] = [];
  /** Called when there is something to do. */
  onBegin: () => void = () => {};

  begin(store: Store, key: Uint8Array, update: ItemsUpdate): void {
    if (this.#all.length >= maxPrepared) return;
    // The command is a view of its log entry, so the steps use a copy.
    const name = nameOf(key, update).slice();
    this.#all.push(new Preparation(name, store, readCommand(new ByteReader(name)) as PrepareCommand));
    this.onBegin();
  }

  /** Does a small part of the work. Returns whether there is more. */
  step(): boolean {
    const one = this.#all.find(({ isDone }) => !isDone);
    if (!one) return false;
    one.step();
    if (one.isDone && one.isUseless) this.#drop(one);
    return true;
  }

  /** The result of an update that is applied now. Undefined if there is none, or if it is outdated. */
  take(store: Store, key: Uint8Array, update: ItemsUpdate): Prepared | undefined {
    if (this.#all.length === 0 || !(isDerivation(update.operation) || isGradual(update.operation))) return undefined;
    const name = nameOf(key, update);
    const one = this.#all.find((other) => !other.isUseless && equalBytes(other.name, name));
    if (!one) return undefined;
    if (one.isCurrent(store)) {
      this.#all.splice(this.#all.indexOf(one), 1);
      return one.finish();
    }
    // Only the end of the steps frees what they have allocated.
    one.isUseless = true;
    if (one.isDone) this.#drop(one);
    return undefined;
  }

  /** Call it periodically. Deletes results of updates that never came, because the leader has failed. */
  tidy(): void {
    for (const one of [...this.#all]) if (one.isDone && one.tidied++ >= maxTidied) this.#drop(one);
  }

  #drop(one: Preparation): void {
    this.#all.splice(this.#all.indexOf(one), 1);
    one.discard();
  }
}

function nameOf(key: Uint8Array, update: ItemsUpdate): Uint8Array {
  const writer = new ByteWriter(64);
  writeCommand(writer, { type: CommandType.prepare, key, update });
  return writer.finish();
}
