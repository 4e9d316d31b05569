import { realClock } from '#base';
import { cacheServiceV1, type ReadLevel, ttlOfMessage, v1ScanRequest } from '#protocol';
import type { TracedOptions } from '../connection/call-limit.ts';
import type { Caller } from '../connection/caller.ts';
import { AttemptError, type Link } from '../connection/link.ts';
import { finalError } from '../errors/final-error.ts';

/** A key that was found by a scan. */
export interface ScannedKey {
  readonly key: Uint8Array;
  readonly revision: number;
  /** Remaining TTL in milliseconds, or undefined if the key never expires. */
  readonly ttlMs: number | undefined;
}

/**
 * Reads the pages of a scan. If a server fails, the scan continues on another. If that server rejects the cursor, the scan
 * restarts, so keys may be repeated but are never missed.
 */
export async function* scanPages(
  caller: Caller,
  prefix: Uint8Array,
  level: ReadLevel | undefined,
  options: TracedOptions,
): AsyncGenerator<readonly ScannedKey[], void, undefined> {
  const needsLeader = level !== 'local';
  let link: Link | undefined;
  // An empty cursor starts a scan, and in a response it marks the last page.
  let cursor = '';
  do {
    const limit = caller.limit(options, needsLeader);
    for (;;) {
      const leftMs = Math.max(1, limit.deadlineMs - realClock.monotonicMs());
      link ??= await caller.reach({ ...options, timeoutMs: leftMs });
      try {
        const response = await link.call(cacheServiceV1.scan, v1ScanRequest(prefix, cursor, level), limit);
        cursor = response.cursor;
        yield response.keys.map(({ key, revision, ttlMs }) => {
          return { key, revision: Number(revision), ttlMs: ttlOfMessage(ttlMs) };
        });
        break;
      } catch (error) {
        if (!(error instanceof AttemptError)) throw error;
        const { failure } = error;
        const isCursorRejected = failure.error.code === 'bad-argument' && cursor !== '';
        const shouldStop = options.signal?.aborted || caller.isClosed || limit.deadlineMs - realClock.monotonicMs() < 1;
        if (shouldStop || (failure.kind === 'final' && !isCursorRejected))
          throw finalError(failure, 'read', /* mayBeApplied */ false, link.address);
        link = undefined;
        if (isCursorRejected) cursor = '';
        await caller.pause(limit);
      }
    }
  } while (cursor !== '');
}
