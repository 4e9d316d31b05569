import { currentMeter, eagerBytes, hasHeapRoom, type Meter, objectBytes, TextSet, withMeter } from '@dcache/base';
import { DcacheError, type RespReply } from '@dcache/protocol/commands';
import type { Find } from '@dcache/state';
import { maxReadBytes, nameOf } from '@dcache/state';
import type { RespCache } from './cache.js';
import { bytesOf, overheadBytes } from './reply-bytes.js';

/** A request may copy this many times as much as it may hold at once. This limits its time. */
const maxTurnover = 16;
/** Smaller collections do not raise the limit. */
const largeCollectionBytes = 65_536;
/** A request checks the heap each time that it has counted this many bytes. So small requests never do. */
const heapCheckBytes = 1_048_576;

/**
 * The memory of one command, transaction or script (docs/design/commands.md#memory-of-a-request). The store, the readers of dumps and all other code that copies
 * or expands data call `spend`, so a command is limited without code of its own.
 *
 * The limit is `maxReadBytes`. Each large collection that the request names raises it once, because a request may read all
 * of its items. Repeating a key, a field or a pattern does not raise it. Whatever its limit, a request ends when the
 * heap is nearly full (docs/design/capacity.md#memory).
 */
export class Allowance implements Meter {
  readonly #reserve: ((bytes: number) => void) | undefined;
  #maxBytes = maxReadBytes;
  /** Copies that the request may still refer to. */
  #heldBytes = 0;
  /** All copies. */
  #totalBytes = 0;
  /** Large collections that have not raised the limit yet. Few requests need that, and comparing keys takes time. */
  #found: [key: Uint8Array, bytes: number][] | undefined;
  #counted: TextSet | undefined;
  /** The values and changes that a transaction keeps until it is in the log. They have the same limit, separately. */
  keptBytes = 0;
  #uncheckedBytes = 0;

  /** `reserve` is called when the request holds more, and throws if the memory for all clients has no room for that. */
  constructor(reserve?: (bytes: number) => void) {
    this.#reserve = reserve;
  }

  /** That of the running request. Undefined outside of `run`. */
  static get current(): Allowance | undefined {
    const meter = currentMeter();
    return meter instanceof Allowance ? meter : undefined;
  }

  /** Runs the request, or one of its steps. Throws a `DcacheError` at the limit. */
  run<Result>(work: () => Result): Result {
    return withMeter(this, work);
  }

  spend(bytes: number): void {
    this.#heldBytes += bytes;
    this.#check(this.#heldBytes);
    this.copy(bytes);
    // With the overhead of the reply. Otherwise, a read that has its memory would wait again for these few bytes.
    this.#reserve?.(this.#heldBytes + 2 * overheadBytes);
  }

  /** Counts a copy that is dropped at once. */
  copy(bytes: number): void {
    this.#totalBytes += bytes;
    this.#check(this.#totalBytes / maxTurnover);
    this.#checkHeap(bytes);
  }

  /** `bytes` is negative if the transaction keeps less than before. */
  keep(bytes: number): void {
    this.keptBytes += bytes;
    this.#check(this.keptBytes);
    this.#checkHeap(objectBytes + Math.max(0, bytes));
  }

  /** As `name`, for a small collection. The caller knows that the request has not used its key before. */
  found(bytes: number): void {
    if (bytes < largeCollectionBytes) this.#maxBytes += 2 * bytes;
  }

  /** How much the collections of the request have raised its limit. */
  get addedBytes(): number {
    this.#raise();
    return this.#maxBytes - maxReadBytes;
  }

  /** Runs work after which nothing refers to its copies. */
  briefly<Result>(work: () => Result): Result {
    const before = this.#heldBytes;
    try {
      return work();
    } finally {
      this.#heldBytes = before;
    }
  }

  /** The request names a collection whose items take this much memory as copies. */
  name(key: Uint8Array, bytes: number): void {
    if (bytes < largeCollectionBytes) return;
    this.#found ??= [];
    this.#found.push([key, bytes]);
  }

  #checkHeap(bytes: number): void {
    this.#uncheckedBytes += bytes;
    if (this.#uncheckedBytes < heapCheckBytes) return;
    this.#uncheckedBytes = 0;
    if (hasHeapRoom()) return;
    throw new DcacheError(
      'too-large',
      'this request needs more memory than the node has; nothing was done, so divide it, or give the node more memory',
    );
  }

  #raise(): void {
    this.#counted ??= new TextSet();
    for (const [key, more] of this.#found?.splice(0) ?? []) {
      const name = nameOf(key);
      // Twice: for the items, and for the result that is made of them.
      if (!this.#counted.has(name)) this.#maxBytes += 2 * more;
      this.#counted.add(name);
    }
  }

  #check(bytes: number): void {
    if (bytes <= this.#maxBytes) return;
    this.#raise();
    if (bytes > this.#maxBytes)
      throw new DcacheError(
        'too-large',
        `the values that this request reads or creates take more than ${this.#maxBytes} bytes; ask for fewer keys or items at once`,
      );
  }
}

/** As `Allowance.briefly`, for the running request. */
export function briefly<Result>(work: () => Result): Result {
  const allowance = Allowance.current;
  return allowance ? allowance.briefly(work) : work();
}

/** Runs one of several commands. Afterwards, only its reply counts. */
export function replying(run: () => RespReply): RespReply {
  const allowance = Allowance.current;
  if (!allowance) return run();
  const reply = allowance.briefly(run);
  allowance.spend(bytesOf(reply));
  return reply;
}

/** Tells the running request what `find` finds. */
export function metered(find: Find): Find {
  return (key) => {
    const found = find(key);
    if (!found) return undefined;
    const { collection } = found;
    if (collection) Allowance.current?.name(key, collection.bytes + collection.size * objectBytes);
    else Allowance.current?.copy(eagerBytes(found));
    return found;
  };
}

/** The same cache, in which each `read` has an allowance. `admit` of its options reserves the memory. */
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
    write: (command) => cache.write(command),
    withDefaults: (command) => cache.withDefaults(command),
    submit: (command, receiver) => cache.submit(command, receiver),
    nowMs: () => cache.nowMs(),
    listen: (listener) => cache.listen(listener),
    listenToLibraries: (listener) => cache.listenToLibraries?.(listener),
    transact: (compute, clients) => cache.transact(compute, clients),
    admit: () => cache.admit?.(),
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

/** Counts arguments that a script keeps until its transaction is applied, as those of a message. */
export function keepArguments(args: readonly Uint8Array[]): void {
  for (const { length } of args) Allowance.current?.keep(length);
}
