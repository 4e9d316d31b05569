import type { Clock } from '@dcache/base';
import { type Content, type ObjectStorage, sizeOf } from './storage.js';

/** A request counts as stalled after this time, and the time for its bytes at 4 MB/s. In milliseconds. */
const stalledMs = 1_000;
const bytesPerMs = 4_000;

/**
 * While `isUrgent`, sends a stalled request a second time, and takes the first answer. The client of S3 repeats a request only after
 * 15 idle seconds, and a host kills a stopping process long before. All requests may be repeated: see `ObjectStorage.create`.
 */
export function hedged(storage: ObjectStorage, clock: Pick<Clock, 'every'>, isUrgent: () => boolean): ObjectStorage {
  const hedge = <Result>(send: () => Promise<Result>, content?: Content): Promise<Result> =>
    new Promise((resolve, reject) => {
      // An interval, because the request may have stalled before the stop began.
      const stop = clock.every(stalledMs + sizeOf(content?.chunks ?? []) / bytesPerMs, () => {
        if (!isUrgent()) return;
        stop();
        // The first request may still succeed, so only its error counts.
        send().then(resolve, () => {});
      });
      void send().then(resolve, reject).then(stop);
    });
  return {
    url: storage.url,
    get: (name) => hedge(() => storage.get(name)),
    put: (name, content) => hedge(() => storage.put(name, content), content),
    create: (name, content) => hedge(() => storage.create(name, content), content),
    delete: (name) => hedge(() => storage.delete(name)),
    // Only the first page, which is nearly always the only one.
    async *list(folder, after) {
      const [files, first] = await hedge(async () => {
        const opened = storage.list(folder, after)[Symbol.asyncIterator]();
        return [opened, await opened.next()] as const;
      });
      for (let next = first; !next.done; next = await files.next()) yield next.value;
    },
  };
}
