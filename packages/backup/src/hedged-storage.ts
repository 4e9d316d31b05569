import type { Clock } from '@dcache/base';
import { type ObjectStorage, sizeOf } from './storage.js';
import { isTestObject } from './test-objects.js';

/** An upload gets additional time for its bytes, at 4 MB/s. */
const bytesPerMs = 4_000;
/** Transfers of at least this size are hedged only when urgent, because duplicates would compete for a slow link. */
const bulkBytes = 262_144;
const maxDuplicates = 6;
const backoffFactor = 1.3;
/**
 * Extra delay for test objects. They rewrite one key, so a duplicate would compete with the retry after a rate limit.
 */
const testDelayMs = 1_000;

export interface HedgingOptions {
  readonly clock: Pick<Clock, 'after'>;
  /** A request counts as stalled after this time, in milliseconds. It must be far below the failover timeout. */
  readonly stalledMs: number;
  /** Whether to hedge bulk transfers too, because the process may be killed or replaced soon. */
  readonly isUrgent: () => boolean;
  /** Whether records are being downloaded in bulk. */
  readonly isRestoring: () => boolean;
}

/**
 * Hedges requests: sends duplicates of a stalled request, and uses the first response. The S3 client retries only after
 * 15 idle seconds, by which time a new instance would consider this one dead. All requests are safe to repeat (see
 * `ObjectStorage.create`).
 */
export function withHedging(
  storage: ObjectStorage,
  { clock, stalledMs, isUrgent, isRestoring }: HedgingOptions,
): ObjectStorage {
  const hedge = <Result>(send: () => Promise<Result>, bytes = 0, delayMs = 0): Promise<Result> => {
    const isBulk = bytes >= bulkBytes;
    let cancel: (() => void) | undefined;
    return new Promise<Result>((resolve, reject) => {
      const scheduleDuplicate = (duplicateCount: number): void => {
        if (duplicateCount >= (isBulk ? 1 : maxDuplicates)) return;
        cancel = clock.after(stalledMs * backoffFactor ** duplicateCount + bytes / bytesPerMs + delayMs, () => {
          if (isBulk && !isUrgent()) return scheduleDuplicate(duplicateCount);
          // Ignore a duplicate's error, because the original request may still succeed.
          send().then(resolve, () => {});
          scheduleDuplicate(duplicateCount + 1);
        });
      };
      scheduleDuplicate(0);
      send().then(resolve, reject);
    }).finally(() => cancel?.());
  };
  const delayOf = (name: string): number => (isTestObject(name) ? testDelayMs : 0);
  const isDownload = (name: string): boolean => name.startsWith('parts/') || (name.startsWith('log/') && isRestoring());
  return {
    url: storage.url,
    get: (name) => hedge(() => storage.get(name), isDownload(name) ? bulkBytes : 0),
    put: (name, content) => hedge(() => storage.put(name, content), sizeOf(content.chunks)),
    create: (name, content) => hedge(() => storage.create(name, content), sizeOf(content.chunks), delayOf(name)),
    delete: (name) => hedge(() => storage.delete(name), 0, delayOf(name)),
    // Hedge only the first page, which is nearly always the only page.
    async *list(directory, after) {
      const { files, first } = await hedge(async () => {
        const iterator = storage.list(directory, after)[Symbol.asyncIterator]();
        return { files: iterator, first: await iterator.next() };
      });
      for (let next = first; !next.done; next = await files.next()) yield next.value;
    },
  };
}
