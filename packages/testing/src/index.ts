/**
 * Test helpers for several packages. This package is private, and published code must not import it.
 *
 *     const clock = new HandClock();
 *     const driver = new Driver({ clock });
 *     clock.pass(5_000); // all timers of these five seconds have run
 *     await until('the driver gave up', () => driver.hasGivenUp);
 *
 * Reading order: hand-clock.ts (simulated time), until.ts (waits for a condition), turn.ts (to check that nothing
 * happens), free-port.ts, heap-growth.ts, test-ca.ts (certificates, created with openssl), workspace-copy.ts (a copy for
 * packing), temporary-directory.ts, real-redis.ts. A helper for a single package belongs in that package.
 */

export { boundaryIntegers, boundaryTexts, toCharacter } from './boundaries.js';
export {
  adaptationWorkloads,
  type CacheRequest,
  cacheWorkloads,
  exactLru,
  hitPercent,
  lateReadWorkloads,
  type MeasuredCache,
} from './cache-workloads.js';
export { FakeS3, type S3Call, type S3Fault, type S3Server, s3Env } from './fake-s3.js';
export { type FreePortOptions, freePort } from './free-port.js';
export { isFullRun, onlyInFullRun, paceLoad, seedCount } from './full-run.js';
export { GeneratedWorkload, generatedCacheBytes } from './generated-workload.js';
export { HandClock } from './hand-clock.js';
export { heapGrowth } from './heap-growth.js';
export { forceIoThreads, noThreads } from './io-threads.js';
export { passUntil } from './pass-until.js';
export { clientBin, dcacheBin, embeddedModule } from './programs.js';
export { spawnRedis, whyNoRedis } from './real-redis.js';
export { type S3Program, startRealS3 } from './real-s3.js';
export { conformanceDirectory, noConformanceData, onlyOnLinux } from './requirements.js';
export { steadyClock } from './steady-clock.js';
export { temporaryDirectory } from './temporary-directory.js';
export { type Certificate, TestCa } from './test-ca.js';
export { turn } from './turn.js';
export { eventually, until } from './until.js';
export { copyWorkspace } from './workspace-copy.js';
