import type { Clock } from '#base';
import {
  type Command,
  type CommandHandler,
  type Found,
  ReadLevel,
  type ReadOptions,
  type Reply,
  type RequestOptions,
  type ServerInfo,
  smallBytes,
} from '#protocol/commands';
import type { Find, FindView } from '#state';
import { foundOf, unlessExpired } from '#state';
import type { SharedReader, StoredValue } from '#store';
import { type LeaseView, logTimeMarginMs } from '../../replica/lease/lease-view.ts';
import { type MainLink, ValuesTooLargeError } from './main-link.ts';
import type { SharedState } from './shared-state.ts';

/** Maximum value bytes that a request may read in this thread. Larger reads use the main thread's memory limits. */
const maxLocalReadBytes = 262_144;

export interface ThreadCacheOptions {
  readonly link: Pick<MainLink, 'barrier' | 'read' | 'write'>;
  readonly reader: SharedReader;
  readonly state: SharedState;
  readonly lease: LeaseView;
  readonly readConsistency: ReadLevel;
  /** Called for each key that this thread reads directly. */
  readonly observeRead: (isHit: boolean) => void;
  readonly clock: Clock;
}

/**
 * An I/O thread's access to the cache. It reads the shared store directly, and sends writes to the main thread. A
 * lookup returns `ask` if the main thread must read that key.
 */
export class ThreadCache implements CommandHandler {
  readonly #options: ThreadCacheOptions;
  readonly #viewLeased: FindView;
  /** The barrier shared by this turn's reads, and the promise that `views` returns for it. */
  #lastBarrier: Promise<void> | undefined;
  #viewsAfterBarrier: Promise<FindView> | undefined;

  constructor(options: ThreadCacheOptions) {
    this.#options = options;
    this.#viewLeased = options.lease.guard((key) => options.reader.view(key), this.#maxLogTimeMs);
  }

  /**
   * Returns a function that finds values without copying them, or a promise for it if the read must wait for a barrier,
   * which this call requests. Returns undefined if the main thread must do the read.
   */
  views(level: ReadLevel = this.#options.readConsistency): FindView | Promise<FindView> | undefined {
    if (level === ReadLevel.local) return this.#options.state.hasData ? this.#view : undefined;
    if (level === ReadLevel.lease && this.#options.lease.checkOpen()) return this.#viewLeased;
    const barrier = this.#options.link.barrier();
    if (barrier !== this.#lastBarrier) {
      this.#lastBarrier = barrier;
      this.#viewsAfterBarrier = barrier.then(() => this.#view);
    }
    return this.#viewsAfterBarrier;
  }

  write(command: Command, options?: RequestOptions): Promise<Reply> {
    return this.#options.link.write(command, this.#remainingMs(options), options?.caller);
  }

  async read(key: Uint8Array, options: ReadOptions = {}): Promise<Found | undefined> {
    const { level, admit } = options;
    const find = await this.#awaitView(level);
    const storedValue = find ? find(key) : 'ask';
    if (storedValue !== 'ask') {
      this.#options.observeRead(storedValue !== undefined);
      if (storedValue) admit?.(storedValue.length);
      // The next read overwrites the value, so it is copied before anything else runs.
      return storedValue && copyEntry(storedValue);
    }
    const [found] = await this.#readOnMainThread([key], options);
    return found;
  }

  async readMany(keys: readonly Uint8Array[], options: ReadOptions = {}): Promise<readonly (Found | undefined)[]> {
    const { level, admit } = options;
    const view = await this.#awaitView(level);
    const localRead = view && this.readStore(view, (find) => keys.map(find));
    if (!localRead) return this.#readOnMainThread(keys, options);
    admit?.(localRead.result.reduce((sum, entry) => sum + (entry?.value.length ?? 0), 0));
    return localRead.result;
  }

  /** Gives Redis commands direct access to the shared store's reader. */
  get inspector(): SharedReader {
    return this.#options.reader;
  }

  /** Reads keys from one consistent state of the store. Returns undefined if the main thread must do the read. */
  readStore<Result>(view: FindView, read: (find: Find) => Result): { readonly result: Result } | undefined {
    const { reader, observeRead } = this.#options;
    const hits: boolean[] = [];
    let bytes = 0;
    let isComplete = true;
    const localRead = reader.together(() =>
      read((key) => {
        const storedValue = isComplete ? view(key) : 'ask';
        if (storedValue !== 'ask') bytes += storedValue?.length ?? 0;
        if (storedValue === 'ask' || bytes > maxLocalReadBytes) {
          isComplete = false;
          return undefined;
        }
        hits.push(storedValue !== undefined);
        return storedValue && copyEntry(storedValue);
      }),
    );
    if (!localRead || !isComplete) return undefined;
    for (const isHit of hits) observeRead(isHit);
    return localRead;
  }

  /**
   * Reads through the main thread, which sends large values only after `admit` has reserved memory for them here. The
   * values can grow in the meantime, so this retries until they fit.
   */
  async #readOnMainThread(keys: readonly Uint8Array[], options: ReadOptions): Promise<readonly (Found | undefined)[]> {
    const { link } = this.#options;
    const { level, admit } = options;
    let maxBytes = admit ? smallBytes : Number.POSITIVE_INFINITY;
    for (;;)
      try {
        return await link.read(keys, level, this.#remainingMs(options), maxBytes);
      } catch (error) {
        if (!(error instanceof ValuesTooLargeError)) throw error;
        maxBytes = error.bytes;
        admit!(maxBytes);
      }
  }

  /** Returns an empty list. Requests for the server list are relayed to the main thread. */
  servers(): readonly ServerInfo[] {
    return [];
  }

  #remainingMs({ deadlineMs = Number.POSITIVE_INFINITY }: RequestOptions = {}): number {
    return deadlineMs === Number.POSITIVE_INFINITY ? deadlineMs : deadlineMs - this.#options.clock.monotonicMs();
  }

  /** Waits until this thread may read the store. Resolves to undefined if the main thread must do the read. */
  async #awaitView(level: ReadLevel | undefined): Promise<FindView | undefined> {
    try {
      return await this.views(level);
    } catch {
      // Fall back to the main thread, which either reports the error or waits for a leader.
      return undefined;
    }
  }

  /** Returns an upper bound on log time. It includes a margin, because this thread learns log time with a delay. */
  readonly #maxLogTimeMs = (): number => this.#options.state.nowMs + logTimeMarginMs;

  readonly #view: FindView = (key) => {
    const found = this.#options.reader.view(key);
    if (found === undefined || found === 'ask') return found;
    // Let the main thread decide about an entry that may have expired.
    return unlessExpired(found, this.#maxLogTimeMs) ?? 'ask';
  };
}

function copyEntry({ bytes, at, length, revision, expiresAtMs, flags }: StoredValue): Found {
  return foundOf({ value: bytes.slice(at, at + length), revision, expiresAtMs, flags });
}
