import {
  ByteReader,
  ByteWriter,
  type CollectionDraft,
  equalBytes,
  finish,
  type KeptCollection,
  type Steps,
} from '#base';
import {
  CommandType,
  commandBytes,
  ItemsOperationType,
  type ItemsUpdate,
  type PrepareCommand,
  readCommand,
  writeCommand,
} from '#protocol/commands';
import type { Store } from '#store';
import { deriveItemsInSteps, isDerivation } from './derived-items.ts';
import { applyFieldsInSteps, isFieldsOperation, nextEffectMs, timedFields } from './fields.ts';
import { applyItemsInSteps, isGradual, type Prepared } from './items.ts';

/** Maximum number of preparations. At the limit, a new preparation replaces the oldest finished one. */
const maxPreparations = 8;

/** An unused result is discarded after this many calls to `tidy`. */
const maxAge = 300;

/** The result of one update, computed from the collections as they were at the first step. */
class Preparation {
  readonly key: Uint8Array;
  /** The encoded command. */
  readonly encodedCommand: Uint8Array;
  readonly #store: Store;
  /** The keys that were read, with their revisions at that time. */
  readonly #readRevisions: (readonly [key: Uint8Array, revision: number | undefined])[] = [];
  /** The source collections, which keep their contents until they are released, even if their keys change. */
  readonly #pinned: KeptCollection[] = [];
  /** For a sort, the revision of its source at the `prepare` command's position in the log. */
  readonly #sortSourceRevision: number | undefined;
  readonly #steps: Steps<Prepared | undefined>;
  /** The collection that the steps change. */
  #draft: CollectionDraft | undefined;
  /** The log time at which a field expires and makes the result stale. */
  #validUntilMs = Number.POSITIVE_INFINITY;
  #result: Prepared | undefined;
  /** Whether the first step has run. `isCurrent` is meaningful only after that. */
  hasBegun = false;
  isDone = false;
  /** Whether the result is known to be out of date. It is discarded as soon as it is complete. */
  isStale = false;
  /** The number of `tidy` calls since the preparation finished. */
  age = 0;

  constructor(store: Store, key: Uint8Array, update: ItemsUpdate, stampMs: number) {
    // The command is a view of its log entry, so the steps use a copy.
    this.key = Uint8Array.from(key);
    this.encodedCommand = encodePrepareCommand(key, update).slice();
    this.#store = store;
    this.#sortSourceRevision = sortSourceRevision(store, update);
    this.#steps = this.#prepare(stampMs);
  }

  step(): void {
    this.hasBegun = true;
    try {
      const { done, value } = this.#steps.next();
      if (done) this.#complete(value);
    } catch {
      // Applying the update will hit the same error, and will report it with its log entry.
      this.#complete(undefined);
    }
  }

  /** Whether the update would have the same result now. It would not if the store was cleared or restored. */
  isCurrent(store: Store, stampMs: number): boolean {
    return (
      this.#store === store &&
      stampMs < this.#validUntilMs &&
      !(this.#draft && store.hasLost(this.#draft)) &&
      this.#readRevisions.every(([key, revision]) => store.peekMeta(key)?.revision === revision) &&
      !this.#pinned.some((pinnedCollection) => store.hasLost(pinnedCollection))
    );
  }

  /** Runs all remaining steps, and returns the result. */
  finish(): Prepared | undefined {
    if (!this.isDone) this.#complete(finish(this.#steps));
    return this.#result;
  }

  /** Frees the collection of an unused result. Call it only after the preparation is done. */
  discard(): void {
    if (this.#result?.collection) this.#store.discard(this.#result.collection);
  }

  #complete(result: Prepared | undefined): void {
    this.isDone = true;
    this.#result = result;
    for (const pinnedCollection of this.#pinned) pinnedCollection.release();
  }

  /** Computes the result. Returns undefined if the key has another type, or if the operation cannot run in steps. */
  *#prepare(stampMs: number): Steps<Prepared | undefined> {
    const { key, update } = readCommand(new ByteReader(this.encodedCommand)) as PrepareCommand;
    const { collection: type, operation, replaces } = update;
    // A node that replays its log applies later entries before the first step. They may have made the source of a sort
    // too large for the heap, and the leader has checked only the earlier size.
    if (sortSourceRevision(this.#store, update) !== this.#sortSourceRevision) return undefined;
    const pin = (sourceKey: Uint8Array): KeptCollection | null | undefined => this.#pin(sourceKey);
    if (isDerivation(operation)) {
      const derived = yield* deriveItemsInSteps(this.#store, type, operation, pin);
      return 'refusal' in derived ? { outcome: derived } : { collection: derived };
    }
    const source = replaces ? undefined : this.#pin(key);
    if (source !== undefined && source?.type !== type) return undefined;
    if (!isGradual(operation) && !isFieldsOperation(operation)) return undefined;
    // Work on a copy, so that the key's collection stays unchanged until the update is applied.
    const collection = this.#store.twin(source ?? this.#store.newDraft(type));
    this.#draft = collection;
    if (source?.expiring) this.#validUntilMs = source.firstExpiryMs;
    if (!isFieldsOperation(operation)) return { collection, outcome: yield* applyItemsInSteps(collection, operation) };
    this.#validUntilMs = Math.min(this.#validUntilMs, nextEffectMs(operation, stampMs));
    // List the fields that will get an expiry time now, so that reserving memory for them is fast when the update is
    // applied. That reservation inspects the old entry, so a replacing update cannot use a list from the new one.
    const timed = replaces ? undefined : yield* timedFields(collection, operation, stampMs);
    return { collection, timed, outcome: yield* applyFieldsInSteps(collection, operation, update.event, stampMs) };
  }

  /**
   * Pins a key's collection and records its revision. Returns undefined for a missing key, or null for a plain value.
   */
  #pin(key: Uint8Array): KeptCollection | null | undefined {
    const found = this.#store.borrow(key);
    this.#readRevisions.push([key, found?.revision]);
    if (!found) return undefined;
    if (!found.collection) return null;
    const pinnedCollection = found.collection.keep();
    this.#pinned.push(pinnedCollection);
    return pinnedCollection;
  }
}

/**
 * Precomputes expensive collection updates in steps, before they reach the log. An update uses a prepared result only
 * if its collections have not changed since. The effect is therefore the same either way, and nodes need not agree on
 * what is prepared.
 */
export class Preparations {
  readonly #preparations: Preparation[] = [];
  /** Called when a preparation is added, so that the owner can start calling `step`. */
  onBegin: () => void = () => {};

  /** Adds a preparation. Does nothing if `maxPreparations` are still unfinished. */
  begin(store: Store, key: Uint8Array, update: ItemsUpdate, stampMs: number): void {
    if (this.#preparations.length >= maxPreparations) {
      // Rejected updates, such as those with a wrong type, leave unused results behind.
      const oldest = this.#preparations.find(({ isDone }) => isDone);
      if (!oldest) return;
      this.#drop(oldest);
    }
    this.#preparations.push(new Preparation(store, key, update, stampMs));
    this.onBegin();
  }

  /** Runs one step of the oldest unfinished preparation. Returns false if there was nothing to do. */
  step(): boolean {
    const preparation = this.#preparations.find(({ isDone }) => !isDone);
    if (!preparation) return false;
    preparation.step();
    if (preparation.isDone && preparation.isStale) this.#drop(preparation);
    return true;
  }

  /**
   * Finishes and removes an update's preparation, and returns its result. Returns undefined if the preparation is
   * missing, stale or has no result. A stale preparation stays in the list until its remaining steps have run.
   */
  take(store: Store, key: Uint8Array, update: ItemsUpdate, stampMs: number): Prepared | undefined {
    if (this.#preparations.length === 0 || !this.#preparations.some((preparation) => equalBytes(preparation.key, key)))
      return undefined;
    const encoded = encodePrepareCommand(key, update);
    const preparation = this.#preparations.findLast(
      (other) => !other.isStale && equalBytes(other.encodedCommand, encoded),
    );
    if (!preparation) return undefined;
    if (!preparation.hasBegun) preparation.step();
    if (preparation.isCurrent(store, stampMs)) {
      this.#preparations.splice(this.#preparations.indexOf(preparation), 1);
      return preparation.finish();
    }
    // An unfinished preparation must run to completion to free its allocations.
    preparation.isStale = true;
    if (preparation.isDone) this.#drop(preparation);
    return undefined;
  }

  /** Call periodically to discard results whose updates never arrived because the leader failed. */
  tidy(): void {
    for (const preparation of [...this.#preparations])
      if (preparation.isDone && preparation.age++ >= maxAge) this.#drop(preparation);
  }

  #drop(preparation: Preparation): void {
    this.#preparations.splice(this.#preparations.indexOf(preparation), 1);
    preparation.discard();
  }
}

/** Returns undefined if the update is not a sort, or if its source is missing. */
function sortSourceRevision(store: Store, { operation }: ItemsUpdate): number | undefined {
  return operation.type === ItemsOperationType.sort ? store.peekMeta(operation.from)?.revision : undefined;
}

function encodePrepareCommand(key: Uint8Array, update: ItemsUpdate): Uint8Array {
  const command = { type: CommandType.prepare, key, update } as const;
  const writer = new ByteWriter(commandBytes(command));
  writeCommand(writer, command);
  return writer.finish();
}
