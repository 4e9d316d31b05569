// The timers and clocks of `dcache/testing`. `scripts/build/bundle.mjs` puts them in place of the global ones in all of its code, so that
// fake timers neither stop the server nor see its timers.
import { performance } from 'node:perf_hooks';
import { runInNewContext } from 'node:vm';
import { realMonotonicMs, realTimers } from '../../src/base/time/real-timers.ts';

const RealDate = runInNewContext('Date');
const { timeOrigin } = performance;
const { nextTick } = realTimers;

export const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate, clearImmediate, queueMicrotask } =
  realTimers;
export {
  nextTick as 'process.nextTick',
  RealDate as Date,
  realMonotonicMs as 'performance.now',
  timeOrigin as 'performance.timeOrigin',
};
