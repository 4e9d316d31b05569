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

export { boundaryIntegers, boundaryTexts, toCharacter } from './boundaries.ts';
export {
  adaptationWorkloads,
  type CacheRequest,
  cacheWorkloads,
  exactLru,
  hitPercent,
  lateReadWorkloads,
  type MeasuredCache,
} from './cache-workloads.ts';
export { FakeS3, type S3Call, type S3Fault, type S3Server, s3Env } from './fake-s3.ts';
export { type FreePortOptions, freePort } from './free-port.ts';
export { isFullRun, onlyInFullRun, paceLoad, seedCount } from './full-run.ts';
export { GeneratedWorkload, generatedCacheBytes } from './generated-workload.ts';
export { HandClock } from './hand-clock.ts';
export { heapGrowth } from './heap-growth.ts';
export { forceIoThreads, noThreads } from './io-threads.ts';
export { passUntil } from './pass-until.ts';
export { clientBin, dcacheBin, embeddedModule } from './programs.ts';
export { spawnRedis, whyNoRedis } from './real-redis.ts';
export { type S3Program, startRealS3 } from './real-s3.ts';
export { checkRecordedReplies } from './recorded-replies.ts';
export { conformanceDirectory, noConformanceData, onlyOnLinux } from './requirements.ts';
export { type SeedOptions, seeds } from './seeds.ts';
export { steadyClock } from './steady-clock.ts';
export { temporaryDirectory } from './temporary-directory.ts';
export { type Certificate, TestCa } from './test-ca.ts';
export { turn } from './turn.ts';
export { eventually, until } from './until.ts';
export { copyWorkspace } from './workspace-copy.ts';
