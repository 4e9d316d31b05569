import type { TracedOptions } from '../connection/call-limit.ts';
import type { ClientError } from '../errors/errors.ts';

interface Deletion {
  readonly prefix: string;
  readonly options: TracedOptions;
  /** The keys that later calls have used. They were deleted ahead of those calls, so the scan must skip them. */
  readonly claimed: Set<string>;
  /** The unfinished requests whose results are added to `count`. */
  readonly requests: Set<Promise<unknown>>;
  /** The number of keys deleted so far. */
  count: number;
  /** Set if the scan or a request has failed. The deletion then stops, and `run` rejects with this error. */
  error?: unknown;
}

/**
 * Queues the deletion of the keys in `names` behind the earlier calls on those keys. Resolves with the number of keys
 * that existed.
 */
type Remove = (names: readonly string[], options: TracedOptions) => Promise<number>;

/** Makes each `deletePrefix` take effect before the client's later calls, without making them wait for its scan. */
export class PrefixDeletions {
  readonly #remove: Remove;
  /** Oldest first. */
  readonly #activeDeletions = new Set<Deletion>();

  constructor(remove: Remove) {
    this.#remove = remove;
  }

  get isRunning(): boolean {
    return this.#activeDeletions.size > 0;
  }

  /** Deletes the keys in `pages`, and returns how many keys with the prefix were deleted. */
  async run(prefix: string, options: TracedOptions, pages: AsyncIterable<readonly string[]>): Promise<number> {
    const deletion: Deletion = { prefix, options, claimed: new Set(), requests: new Set(), count: 0 };
    this.#activeDeletions.add(deletion);
    try {
      for await (const page of pages) {
        if (deletion.error) break;
        let names = page.filter((name) => covers(deletion, name));
        // If prefixes overlap, credit each key to the oldest deletion, regardless of which scan finds it first.
        const requests: Promise<unknown>[] = [];
        for (const owner of [...this.#activeDeletions]) {
          const ownedNames = names.filter((name) => covers(owner, name));
          names = names.filter((name) => !covers(owner, name));
          if (ownedNames.length > 0) requests.push(trackRemoval(owner, this.#remove(ownedNames, options)));
        }
        await Promise.all(requests);
      }
    } catch (error) {
      deletion.error = error;
    }
    this.#activeDeletions.delete(deletion);
    await Promise.allSettled(deletion.requests);
    if (deletion.error) throw deletion.error;
    return deletion.count;
  }

  /**
   * Immediately deletes any of these keys that a running scan would delete. Call this before queueing a call on them.
   */
  claim(names: readonly string[]): void {
    for (const deletion of this.#activeDeletions)
      for (const name of names) {
        if (!covers(deletion, name)) continue;
        deletion.claimed.add(name);
        trackRemoval(deletion, this.#remove([name], deletion.options)).catch((error: ClientError) => {
          // An invalid key cannot exist.
          if (error.code !== 'too-large' && error.code !== 'bad-argument') deletion.error ??= error;
        });
      }
  }

  /** Returns a predicate for keys that are about to be deleted, which a scan starting now must omit. */
  pendingDeletionFilter(): (name: string) => boolean {
    const snapshots = [...this.#activeDeletions].map((deletion) => ({ deletion, claimed: new Set(deletion.claimed) }));
    return (name) => snapshots.some(({ deletion, claimed }) => covers(deletion, name, claimed));
  }
}

/** Whether `deletion` is still responsible for deleting this key. */
function covers(deletion: Deletion, name: string, claimed = deletion.claimed): boolean {
  return !deletion.error && name.startsWith(deletion.prefix) && !claimed.has(name);
}

/** Makes `owner` wait for a request, and adds the request's deleted keys to its count. */
function trackRemoval(owner: Deletion, removal: Promise<number>): Promise<unknown> {
  const request = removal.then((deleted) => (owner.count += deleted)).finally(() => owner.requests.delete(request));
  owner.requests.add(request);
  return request;
}
