import type { Operation } from '../history.ts';
import { type CacheAction, cacheEffect, cacheModel } from './cache-model.ts';
import { checkLinearizable } from './check.ts';
import { renderExplanation } from './render.ts';
import { SearchLimitError, type SearchLimits } from './search.ts';
import { findStaleRead } from './stale.ts';

/** The reason why a history is not linearizable, as text, and the position of the response that shows it. */
export interface CacheFault {
  readonly message: string;
  readonly position: number | undefined;
}

/**
 * Checks the history of clients of the cache with two independent checkers. `isCounter` selects the keys with
 * additions, which only the first checker supports.
 *
 * @throws SearchLimitError if a key has too much concurrency for the first checker, and no checker finds an error.
 */
export function judgeCache(
  operations: readonly Operation<CacheAction>[],
  isCounter: (key: string) => boolean,
  limits: SearchLimits = {},
): CacheFault | undefined {
  const registers = operations.filter(({ key }) => !isCounter(key));
  const stale = findStaleRead(registers, 'nil', cacheEffect);
  const fault = stale && {
    message: `the second checker alone finds that ${stale.message}`,
    position: stale.read.returnedAt,
  };
  const model = cacheModel();
  try {
    const verdict = checkLinearizable(model, operations, limits);
    if (verdict.isLinearizable) return fault;
    const { explanation } = verdict;
    return { message: renderExplanation(model, explanation, 'event'), position: explanation.failed.returnedAt };
  } catch (error) {
    if (error instanceof SearchLimitError && fault !== undefined) return fault;
    throw error;
  }
}
