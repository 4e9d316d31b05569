import type { Clock } from '@dcache/base';
import { type ObjectStorage, sizeOf } from './storage.js';
import { isTestObject } from './test-objects.js';

/** An upload gets additional time for its bytes, at 4 MB/s. */
const bytesPerMs = 4_000;
/** Copies of a larger transfer would compete with it for a slow link. */
const bulkBytes = 262_144;
const maxCopies = 6;
const backoff = 1.3;
/** A test writes one key several times. Under a rate limit, a copy would compete with the retry that follows after a second. */
const testDelayMs = 1_000;

export interface Hedging {
  readonly clock: Pick<Clock, 'after'>;
  /** A request counts as stalled after this time, in milliseconds. It must be far below the failover timeout. */
  readonly stalledMs: number;
  /** Whether a bulk transfer gets a copy too, because the process may be killed or replaced soon. */
  readonly isUrgent: () => boolean;
  /** Whether records are being downloaded in bulk. */
  readonly isRestoring: () => boolean;
}

/**
 * Sends copies of a stalled request, and takes the first response. The S3 client retries only after 15 idle seconds.
 * By then, a new instance has taken this one for dead. All requests may be repeated: see `ObjectStorage.create`.
 */
export function hedged(storage: ObjectStorage, { clock, stalledMs, isUrgent, isRestoring }: Hedging): ObjectStorage {
  const hedge = <Result>(send: () => Promise<Result>, bytes = 0, delayMs = 0): Promise<Result> => {
    const isBulk = bytes >= bulkBytes;
    let cancel: (() => void) | undefined;
    return new Promise<Result>((resolve, reject) => {
      const wait = (copies: number): void => {
        if (copies >= (isBulk ? 1 : maxCopies)) return;
        cancel = clock.after(stalledMs * backoff ** copies + bytes / bytesPerMs + delayMs, () => {
          if (isBulk && !isUrgent()) return wait(copies);
          // The first request may still succeed, so only its error counts.
          send().then(resolve, () => {});
          wait(copies + 1);
        });
      };
      wait(0);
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
    // Only the first page, which is nearly always the only one.
    async *list(folder, after) {
      const { files, first } = await hedge(async () => {
        const opened = storage.list(folder, after)[Symbol.asyncIterator]();
        return { files: opened, first: await opened.next() };
      });
      for (let next = first; !next.done; next = await files.next()) yield next.value;
    },
  };
}
