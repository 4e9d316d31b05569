import { performance } from 'node:perf_hooks';
import { runInNewContext } from 'node:vm';
import type { Clock } from '@dcache/base';

/** Returns the real system clocks, even if the application's tests have mocked `Date` and `performance`. */
export function realClock(): Pick<Clock, 'monotonicMs' | 'wallMs'> {
  const { now = performance.now } = Object.getPrototypeOf(performance) as Partial<typeof performance>;
  return { monotonicMs: now.bind(performance), wallMs: runInNewContext('Date.now') as () => number };
}
