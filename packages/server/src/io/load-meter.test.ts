import assert from 'node:assert/strict';
import { test } from 'node:test';
import { turn } from '@dcache/testing';
import { type Counters, idleMsOf, LoadMeter, loadBetween, type Machine, thisMachine } from './load-meter.js';

const stat = ['cpu  9 9 9 9999 9 0', ...[0, 1, 2, 3].map((core) => `cpu${core} 7 7 7 ${10 ** core} 0 7`)].join('\n');

function machineWith(files: Readonly<Record<string, string>>, idleMs: readonly number[] = []): Machine {
  return { cores: () => 4, read: (path) => files[path], cpus: () => idleMs.map((idle) => ({ times: { idle } })) };
}

test('only cores that the process may run on count as idle', () => {
  const allowed = (list: string): number | undefined =>
    idleMsOf(machineWith({ '/proc/stat': stat, '/proc/self/status': `Name:\tnode\nCpus_allowed_list:\t${list}\n` }));
  assert.deepEqual(['0-3', '0,2-3', '1', '16-19'].map(allowed), [11_110, 11_010, 100, 11_110]);
  assert.equal(idleMsOf(machineWith({ '/proc/stat': stat })), 11_110);
});

test('without /proc, Node.js tells the idle time, if it can', () => {
  assert.equal(idleMsOf(machineWith({}, [5, 6])), 11);
  assert.equal(idleMsOf(machineWith({})), undefined);
});

test('free cores are those that are idle, within the limit of the process', () => {
  const before: Counters = { requests: 100, nowMs: 1_000, mainMs: 0, ownMs: 0, idleMs: 0 };
  const after = (idleMs: number | undefined): Counters => ({
    ...{ requests: 300, nowMs: 3_000, mainMs: 1_500, ownMs: 2_500, idleMs },
  });
  const load = { mainBusy: 0.75, ownCores: 1.25, freeCores: 0.5, requestsPerSecond: 100 };
  assert.deepEqual(loadBetween(before, after(1_000), 2), load);
  assert.equal(loadBetween(before, after(60_000), 2).freeCores, 0.75, 'a quota of two cores on a large machine');
  assert.equal(loadBetween(before, after(60_000), 1).freeCores, 0);
  assert.equal(loadBetween(before, after(undefined), 2).freeCores, 0);
});

test('a main thread that never waits is saturated, and finds the idle cores of its machine', async (t) => {
  // The event loop measures its time only after it has begun.
  await turn();
  let idleTicks = 0;
  t.mock.method(thisMachine, 'cores', () => 1_000);
  t.mock.method(thisMachine, 'read', () => `cpu0 0 0 0 ${++idleTicks} 0`);
  const meter = new LoadMeter();
  const [, second] = [1, 2].map((requests) => {
    for (const endMs = performance.now() + 50; performance.now() < endMs; );
    return meter.measure(requests);
  });
  assert.ok(second!.mainBusy > 0.5 && second!.freeCores > 0 && second!.requestsPerSecond > 0, JSON.stringify(second));
});
