import type { Caller } from '#base';
import type { Command, ReadOptions, Reply, RequestOptions, SessionStamp, WriteReceiver } from '#protocol/commands';
import type { ChangeListener, Find, FindView } from '#state';
import type { EvictionPolicy, Store } from '#store';
import type { TaskLink } from './task-link.ts';

/** The data interface that every node provides, even if an engine (an external server) holds the data. */
export interface RespData {
  readonly usage: Pick<Store, 'stats' | 'countOf' | 'peakBytes'> & Partial<Pick<Store, 'keptBytes'>>;
  readonly eviction: EvictionPolicy;
  /** Returns the current time according to the replicated log. */
  nowMs(): number;
  write(command: Command, options?: RequestOptions): Promise<Reply>;
}

/**
 * Computes a write at log time `nowMs`. If there is nothing to write, returns `read` if clients will receive data that
 * was read, and `nothing` otherwise.
 */
export type Transact = (find: Find, nowMs: number) => Command | 'read' | 'nothing';

export interface StoreReadOptions extends ReadOptions {
  /** A barrier from `beginBarrier`, which must have started after the read arrived. */
  readonly barrier?: Promise<void> | undefined;
  /** An acknowledged write that the read must see, but that was still in flight when `barrier` started. */
  readonly after?: SessionStamp | undefined;
  /**
   * Returns the read's keys, if its result depends on nothing else. This keeps writes to other keys from delaying a
   * read at the `lease` consistency level.
   */
  readonly keys?: (() => readonly Uint8Array[] | undefined) | undefined;
}

/** Receives the value of `librariesKey` while a log entry is being applied. Must not throw or call the cache. */
export type LibrariesListener = (value: Uint8Array | undefined) => void;

/** The data interface of a node that uses its own store instead of an engine. */
export interface RespCache extends RespData {
  /** Waits for the read barrier, then calls `read` on a consistent state of the store. `read` may be called twice. */
  readStore<Result>(options: StoreReadOptions, read: (find: Find) => Result): Promise<Result>;
  /**
   * Starts a read barrier early, at the default consistency level. A read barrier waits until the local store is recent
   * enough to read. Returns undefined if starting early would not help. The promise may reject.
   */
  beginBarrier?(): Promise<void> | undefined;
  /** Returns a lookup function if reads need no barrier right now. Otherwise, use `readStore`. */
  findNow(): Find | undefined;
  /** Returns a zero-copy lookup, immediately or after the read barrier. Returns undefined if `readStore` is needed. */
  views(): FindView | Promise<FindView> | undefined;
  /** Applies the node's default TTL to a write. `write` does this automatically. */
  withDefaults(command: Command): Command;
  /** Like `write`, but reports the result to `receiver` instead of returning a promise. */
  submit(command: Command, receiver: WriteReceiver, options?: RequestOptions): void;
  /**
   * On the leader, calls `compute` once the whole log is applied, and appends its write before any other. `compute` may
   * be called repeatedly, and only its last result is used. Resolves with the reply, or undefined if nothing was
   * written. Rejects with a `NotAppendedError` on a follower. `waitingCount` returns the number of waiting requests, so
   * that the leader can decide to wait for more.
   */
  transact(compute: Transact, waitingCount: () => number): Promise<Reply | undefined>;
  /**
   * Admits a request. Returns undefined if it may begin now, or else a promise that resolves once it may, or rejects
   * with a `DcacheError`.
   */
  admit?(): Promise<void> | undefined;
  /**
   * Call before each attempt to run a task. Returns undefined if it may run now, or else a promise that resolves when
   * the attempt should start again. The promise rejects if the client has abandoned the task during an outage.
   */
  screen?(caller: Caller | undefined, submittedAtMs: number): Promise<void> | undefined;
  /**
   * Call when input arrives on an idle connection. After an outage, returns a promise, and no command may start until
   * it resolves. It never rejects.
   */
  holdInput?(caller: Caller): Promise<void> | undefined;
  /** The revision of the last write that this node has applied. */
  readonly revision: number;
  /** Carries tasks to the leader. Undefined if there are no other nodes. */
  readonly tasks?: TaskLink;
  /** Call during long blocking work, so that followers do not start an election. Undefined without other nodes. */
  readonly announceBusy?: () => void;
  readonly store: Pick<
    Store,
    | 'scanFrom'
    | 'nextExpiryMs'
    | 'scanOrder'
    | 'attempt'
    | 'withoutTouches'
    | 'inspect'
    | 'notesTouches'
    | 'view'
    | 'newDraft'
    | 'combining'
    | 'parting'
    | 'get'
    | 'borrow'
    | 'peekMeta'
    | 'freeze'
  >;
  /**
   * Calls `listener` for each change that this node applies. The listener must not call the cache. Returns a function
   * that removes the listener.
   */
  listen(listener: ChangeListener): () => void;
  /** Registers a listener for changes to the stored function libraries and settings. */
  listenToLibraries?(listener: LibrariesListener): void;
}

/** Implemented by the store, and by the store readers in other threads. */
export type Inspector = Pick<Store, 'inspect'>;
