import type { Clock } from '#base';
import { type ObjectStorage, sizeOf } from './storage.ts';
import { isTestObject } from './test-objects.ts';

/** An upload gets additional time for its bytes, at 4 MB/s. */
const bytesPerMs = 4_000;
/** Transfers of at least this size are hedged only when urgent, because duplicates would compete for a slow link. */
const bulkBytes = 262_144;
const noBodyBytes = 0;
const maxDuplicates = 6;
const maxBulkDuplicates = 1;
const backoffFactor = 1.3;
/**
 * Extra delay for the objects that only test the object store. A test writes one key repeatedly, which may be rate
 * limited, and a duplicate would then compete with the retry.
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
 * Hedges requests: sends duplicates of a stalled request, and uses the first successful response. Only an error from
 * the original request fails the call. The S3 client retries only after 15 idle seconds, by which time a new instance
 * would consider this one dead. All requests are safe to repeat (see `ObjectStorage.create`).
 */
export function withHedging(
  storage: ObjectStorage,
  { clock, stalledMs, isUrgent, isRestoring }: HedgingOptions,
): ObjectStorage {
  const hedge = <Result>(send: () => Promise<Result>, bytes = 0, extraDelayMs = 0): Promise<Result> => {
    const isBulk = bytes >= bulkBytes;
    let cancel: (() => void) | undefined;
    return new Promise<Result>((resolve, reject) => {
      const scheduleDuplicate = (duplicateCount: number): void => {
        if (duplicateCount >= (isBulk ? maxBulkDuplicates : maxDuplicates)) return;
        const waitMs = stalledMs * backoffFactor ** duplicateCount + bytes / bytesPerMs + extraDelayMs;
        cancel = clock.after(waitMs, () => {
          // Check again later, because the transfer may become urgent.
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
  const extraDelayOf = (name: string): number => (isTestObject(name) ? testDelayMs : 0);
  // A download's size is not known in advance, so it is judged by the object's name.
  const isBulkDownload = (name: string): boolean =>
    name.startsWith('parts/') || (name.startsWith('log/') && isRestoring());
  return {
    url: storage.url,
    get: (name) => hedge(() => storage.get(name), isBulkDownload(name) ? bulkBytes : noBodyBytes),
    put: (name, content) => hedge(() => storage.put(name, content), sizeOf(content.chunks)),
    create: (name, content) => hedge(() => storage.create(name, content), sizeOf(content.chunks), extraDelayOf(name)),
    delete: (name) => hedge(() => storage.delete(name), noBodyBytes, extraDelayOf(name)),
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
