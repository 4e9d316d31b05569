import { currentMeter, eagerBytes, hasHeapRoom, type Meter, objectBytes, TextSet, withMeter } from '#base';
import { DcacheError, type RespReply } from '#protocol/commands';
import type { Find } from '#state';
import { maxReadBytes, nameOf } from '#state';
import type { RespCache } from './cache.ts';
import { replyMemoryBytes, replyOverheadBytes } from './reply-bytes.ts';

/** A request may copy this multiple of its memory limit in total, which bounds its running time. */
const maxCopyFactor = 16;
/** A collection raises the limit by twice its size: once for the items, and once for the result built from them. */
const collectionLimitFactor = 2;
/** `noteCollection` ignores collections below this size. */
const largeCollectionBytes = 65_536;
/** The number of bytes charged between heap checks. Small requests never pay for a check. */
const heapCheckBytes = 1_048_576;

/**
 * Limits the memory of one command, transaction or script (docs/design/commands.md#memory-of-a-request). It counts
 * three kinds of memory:
 *
 * - Held (`spend`): copies that the request may still reference, such as its reply. The store and the dump readers
 *   report these through the `Meter` interface, so most commands need no checks of their own.
 * - Temporary (`chargeTemporary`): copies that are dropped immediately, and work of a similar cost. These count only
 *   toward the total of all copies, which may reach `maxCopyFactor` times the limit.
 * - Retained (`chargeRetained`): data that a transaction keeps until it is in the log.
 *
 * The limit starts at `maxReadBytes`. Each large collection that the request uses raises it once, because the request
 * may read all its items. In a transaction, small collections do too. Repeating a key, field or pattern does not raise
 * it. Regardless of its limit, a request fails when the heap is nearly full (docs/design/capacity.md#memory).
 */
export class Allowance implements Meter {
  readonly #reserve: ((bytes: number) => void) | undefined;
  #maxBytes = maxReadBytes;
  /** The size of the copies that the request may still reference. */
  #heldBytes = 0;
  /** The total size of all copies, including those already released. */
  #totalBytes = 0;
  /**
   * Large collections not yet added to the limit. This is deferred, because deduplicating is slow and rarely needed.
   */
  #pendingCollections: [key: Uint8Array, bytes: number][] | undefined;
  #countedKeys: TextSet | undefined;
  /**
   * The size of the values and changes that a transaction retains until it is in the log. It is checked against the
   * limit separately from the copies.
   */
  #retainedBytes = 0;
  /** The bytes charged since the last heap check. */
  #uncheckedBytes = 0;

  /** `reserve` is called as the request's memory grows. It throws if the shared client memory is exhausted. */
  constructor(reserve?: (bytes: number) => void) {
    this.#reserve = reserve;
  }

  /** The running request's allowance. Undefined outside `run`. */
  static get current(): Allowance | undefined {
    const meter = currentMeter();
    return meter instanceof Allowance ? meter : undefined;
  }

  /** Runs the request, or one of its steps. Throws a `DcacheError` if the limit is exceeded. */
  run<Result>(work: () => Result): Result {
    return withMeter(this, work);
  }

  /** Charges held memory, and reserves client memory for it. Implements `Meter`. */
  spend(bytes: number): void {
    this.#heldBytes += bytes;
    this.#enforceLimit(this.#heldBytes);
    this.chargeTemporary(bytes);
    // Include the reply overhead, so that a read does not have to wait a second time for those few bytes.
    this.#reserve?.(this.#heldBytes + 2 * replyOverheadBytes);
  }

  /** Charges a temporary copy, or work that costs as much as copying `bytes`. */
  chargeTemporary(bytes: number): void {
    this.#totalBytes += bytes;
    this.#enforceLimit(this.#totalBytes / maxCopyFactor);
    this.#checkHeap(bytes);
  }

  /** Charges memory that a transaction retains. A negative value releases it. */
  chargeRetained(bytes: number): void {
    this.#retainedBytes += bytes;
    this.#enforceLimit(this.#retainedBytes);
    this.#checkHeap(objectBytes + Math.max(0, bytes));
  }

  /**
   * Raises the limit for a small collection. Ignores a large collection, which `noteCollection` handles. Call at most
   * once per key.
   */
  noteSmallCollection(bytes: number): void {
    if (bytes < largeCollectionBytes) this.#maxBytes += collectionLimitFactor * bytes;
  }

  /** Raises the limit for all collections used so far, and returns the total increase. */
  raiseLimitForCollections(): number {
    this.#addPendingCollectionsToLimit();
    return this.#maxBytes - maxReadBytes;
  }

  /** Runs `work`, then releases the held memory that it charged. The caller must not retain its copies. */
  withTemporaryMemory<Result>(work: () => Result): Result {
    const before = this.#heldBytes;
    try {
      return work();
    } finally {
      this.#heldBytes = before;
    }
  }

  /**
   * Records that the request uses a collection whose items take `bytes` to copy. A large collection raises the limit.
   */
  noteCollection(key: Uint8Array, bytes: number): void {
    if (bytes < largeCollectionBytes) return;
    this.#pendingCollections ??= [];
    this.#pendingCollections.push([key, bytes]);
  }

  #checkHeap(bytes: number): void {
    this.#uncheckedBytes += bytes;
    if (this.#uncheckedBytes < heapCheckBytes) return;
    this.#uncheckedBytes = 0;
    if (hasHeapRoom()) return;
    throw new DcacheError(
      'too-large',
      'this request needs more memory than the node has, so nothing was done; split the request, or give the node more memory',
    );
  }

  #addPendingCollectionsToLimit(): void {
    this.#countedKeys ??= new TextSet();
    for (const [key, bytes] of this.#pendingCollections?.splice(0) ?? []) {
      const name = nameOf(key);
      if (!this.#countedKeys.has(name)) this.#maxBytes += collectionLimitFactor * bytes;
      this.#countedKeys.add(name);
    }
  }

  #enforceLimit(bytes: number): void {
    if (bytes <= this.#maxBytes) return;
    this.#addPendingCollectionsToLimit();
    if (bytes > this.#maxBytes)
      throw new DcacheError(
        'too-large',
        `this request reads or creates more than ${this.#maxBytes} bytes; request fewer keys or items`,
      );
  }
}

/** Like `Allowance.withTemporaryMemory`, for the running request. */
export function withTemporaryMemory<Result>(work: () => Result): Result {
  const allowance = Allowance.current;
  return allowance ? allowance.withTemporaryMemory(work) : work();
}

/** Runs one command of a larger request. Afterwards, only its reply remains charged to the allowance. */
export function chargeOnlyReply(run: () => RespReply): RespReply {
  const allowance = Allowance.current;
  if (!allowance) return run();
  const reply = allowance.withTemporaryMemory(run);
  allowance.spend(replyMemoryBytes(reply));
  return reply;
}

/** Wraps `find` to report each entry to the running request's allowance. */
export function metered(find: Find): Find {
  return (key) => {
    const found = find(key);
    if (!found) return undefined;
    const { collection } = found;
    if (collection) Allowance.current?.noteCollection(key, collection.bytes + collection.size * objectBytes);
    else Allowance.current?.chargeTemporary(eagerBytes(found));
    return found;
  };
}

/** Wraps a cache so that each `readStore` call gets an allowance, which reserves memory through `options.admit`. */
export function withAllowances(cache: RespCache): RespCache {
  return {
    readStore: (options, read) =>
      cache.readStore(options, (find) => new Allowance(options.admit).run(() => read(metered(find)))),
    beginBarrier: () => cache.beginBarrier?.(),
    findNow: () => {
      const find = cache.findNow();
      return find && metered(find);
    },
    views: () => cache.views(),
    write: (command, options) => cache.write(command, options),
    withDefaults: (command) => cache.withDefaults(command),
    submit: (command, receiver, options) => cache.submit(command, receiver, options),
    nowMs: () => cache.nowMs(),
    listen: (listener) => cache.listen(listener),
    listenToLibraries: (listener) => cache.listenToLibraries?.(listener),
    transact: (compute, waitingCount) => cache.transact(compute, waitingCount),
    admit: () => cache.admit?.(),
    screen: (caller, submittedAtMs) => cache.screen?.(caller, submittedAtMs),
    holdInput: (caller) => cache.holdInput?.(caller),
    ...(cache.announceBusy && { announceBusy: cache.announceBusy }),
    ...(cache.tasks && { tasks: cache.tasks }),
    get revision() {
      return cache.revision;
    },
    get store() {
      return cache.store;
    },
    get usage() {
      return cache.usage;
    },
    get eviction() {
      return cache.eviction;
    },
  };
}

/** Charges for arguments that a script retains until its transaction is applied, such as a published message. */
export function chargeRetainedArguments(args: readonly Uint8Array[]): void {
  for (const { length } of args) Allowance.current?.chargeRetained(length);
}
