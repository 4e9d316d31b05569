import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '@dcache/base';
import { metricOf, noThreads, noTransfer, started } from '#test/thread-node.js';
import { thisMachine } from './load-meter.js';

const fewCores = noTransfer ? ([1, /few cores slower/] as const) : ([0, /^$/] as const);

for (const [ioThreadsMode, cores, serving, warning] of [
  ['auto', 4, 1, /^$/],
  ['auto', 2, ...fewCores],
  ['always', 2, 1, /^$/],
  ['always', 1, 1, /more threads than cores/],
] as const)
  test(`with the mode ${ioThreadsMode} and ${cores} cores, ${serving} of 1 threads serve at the start`, {
    skip: noThreads,
  }, async (t) => {
    t.mock.method(thisMachine, 'cores', () => cores);
    const warnings: string[] = [];
    const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) };
    const server = await started({ ioThreads: 1, ioThreadsMode }, logger);
    t.after(() => server.stop());
    assert.equal(await metricOf(server, 'dcache_io_threads_serving'), serving);
    assert.match(warnings.filter((one) => /threads/.test(one)).join(), warning);
  });
