import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { threadCount } from './thread-count.ts';

for (const [ioThreadsMode, ioThreads, cores, count, warning] of [
  ['auto', 0, 1, 0, /^$/],
  ['auto', 3, 4, 3, /^$/],
  ['auto', 8, 4, 3, /3 of 8/],
  ['auto', 1, 3, 0, /--io-threads-mode always/],
  ['always', 1, 2, 1, /^$/],
  ['always', 1, 1, 1, /^$/],
] as const)
  test(`with the mode ${ioThreadsMode} and ${cores} cores, ${count} of ${ioThreads} threads start`, () => {
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) };
    assert.equal(threadCount({ ioThreads, ioThreadsMode }, cores, logger), count);
    assert.match(warnings.join(), warning);
  });
