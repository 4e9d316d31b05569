// The timers and clocks of `dcache/testing`. `scripts/build/bundle.mjs` puts them in place of the global ones in all of its code, so that
// fake timers neither stop the server nor see its timers.
import { performance } from 'node:perf_hooks';
import { runInNewContext, runInThisContext } from 'node:vm';

/** Jest runs a test with other globals, and replaces only those. */
const host = runInThisContext('globalThis');

/** If Vitest or Sinon have already replaced a function, their clock has the original. */
const real = (owner, name) => owner[name].clock?.[`_${name}`] ?? owner[name];

const RealDate = runInNewContext('Date');
/** Fake timers replace the method of the object, not that of its class. In Bun, only the object has it. */
const monotonicMs = (Object.getPrototypeOf(performance).now ?? performance.now).bind(performance);
const { timeOrigin } = performance;
const nextTick = real(host.process, 'nextTick');
const [after, cancelAfter, every, cancelEvery, soon, cancelSoon, microtask] = [
  ...['setTimeout', 'clearTimeout', 'setInterval', 'clearInterval'],
  ...['setImmediate', 'clearImmediate', 'queueMicrotask'],
].map((name) => real(host, name));

export {
  after as setTimeout,
  cancelAfter as clearTimeout,
  cancelEvery as clearInterval,
  cancelSoon as clearImmediate,
  every as setInterval,
  microtask as queueMicrotask,
  monotonicMs as 'performance.now',
  nextTick as 'process.nextTick',
  RealDate as Date,
  soon as setImmediate,
  timeOrigin as 'performance.timeOrigin',
};
