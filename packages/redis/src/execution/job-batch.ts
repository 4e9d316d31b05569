import type { Clock } from '@dcache/base';
import { toDcacheError } from '@dcache/protocol/commands';
import type { Overlay } from '@dcache/state';
import { canBeFull } from '@dcache/store';
import type { Entries } from '../command/command.js';
import type { RespData } from '../node/cache.js';
import { forPart } from './entries.js';

/** Limits for the jobs of one log entry: the time for which they block the event loop, and the bytes that they write. */
const maxMs = 20;
const maxWrittenBytes = 1_048_576;

/** The result of one job that is not in the log yet. */
export interface Outcome {
  /** The keys that it writes. Undefined if there are no other jobs. */
  readonly names?: readonly string[];
  readonly result?: unknown;
  readonly error?: unknown;
}

/** The job at `place` has failed after a write, so the jobs must run again, and this one alone. */
export class UndoneError extends Error {
  readonly place: number;

  constructor(place: number) {
    super('a job failed after a write');
    this.place = place;
  }
}

/**
 * Whether a cache without eviction exceeds its limit. It refuses a transaction only at its first write. So each job then needs a
 * transaction of its own: behind a job that deletes something, others could add data without end.
 */
export function isOverfull({ eviction, usage }: RespData): boolean {
  if (!canBeFull(eviction)) return false;
  const { liveBytes, maxBytes } = usage.stats();
  return liveBytes > maxBytes;
}

/**
 * Runs as many jobs as the time allows, at least one. Each sees the writes of the earlier ones, and a job that throws has
 * no effect. `entries` are those of `overlay`. After an `UndoneError`, `overlay` must be discarded.
 */
export function runBatch(
  jobs: readonly { readonly run: (entries: Entries) => unknown }[],
  entries: Entries,
  overlay: Overlay,
  clock: Clock,
): readonly Outcome[] {
  // Without other jobs, nothing must be undone: if it throws, nothing is written.
  if (jobs.length === 1) return [{ result: jobs[0]!.run(entries) }];
  const untilMs = clock.monotonicMs() + maxMs;
  const outcomes: Outcome[] = [];
  let later: (() => void)[] = [];
  // If a script may exceed the limit of the cache, it does so alone, after a refusal of all.
  const own = forPart(entries, (effect) => void later.push(effect), undefined);
  for (let place = 0; place < jobs.length; place++) {
    later = [];
    const part = overlay.begin();
    try {
      const result = jobs[place]!.run(own);
      for (const effect of later) entries.later(effect);
      outcomes.push({ names: part.names, result });
    } catch (error) {
      if (part.names.length > 0 || part.isCleared) throw new UndoneError(place);
      // The earlier jobs may have caused this error, so this job runs first the next time.
      if (outcomes.length > 0 && toDcacheError(error).code === 'too-large') break;
      outcomes.push({ names: [], error });
    }
    if (entries.written.bytes > maxWrittenBytes || clock.monotonicMs() > untilMs) break;
  }
  return outcomes;
}
