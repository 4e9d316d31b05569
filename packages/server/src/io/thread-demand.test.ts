import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Demand, hasEnoughCores, type Load, nextDemand, noDemand, placeOf } from './thread-demand.js';

const short: Load = { mainBusy: 1, ownCores: 1, freeCores: 0.8, requestsPerSecond: 100, isLastUsed: false };
const helped: Load = { mainBusy: 1, ownCores: 1.7, freeCores: 0, requestsPerSecond: 150, isLastUsed: true };
const idle: Load = { mainBusy: 0, ownCores: 0, freeCores: 2, requestsPerSecond: 0, isLastUsed: true };

const times = (count: number, ...loads: Load[]): Load[] => Array.from({ length: count }, () => loads).flat();

/** The number of threads after each interval, as digits. */
function threadsAfter(loads: readonly Load[], maxThreads = 1): string {
  let demand: Demand = noDemand;
  return loads
    .map((load) => {
      demand = nextDemand(demand, load, maxThreads);
      return demand.ratesWithout.length;
    })
    .join('');
}

test('a thread is added after three intervals in which the main thread is saturated and a core is free', () => {
  assert.equal(threadsAfter(times(4, short)), '0011');
  assert.match(threadsAfter(times(20, short, short, idle)), /^0+$/, 'short peaks');
  assert.match(threadsAfter(times(20, { ...short, freeCores: 0.1 })), /^0+$/, 'full cores');
  assert.match(threadsAfter(times(20, { ...short, mainBusy: 0.8 })), /^0+$/, 'a main thread with time');
  assert.match(threadsAfter(times(20, short), 0), /^0+$/, 'one core');
});

test('a thread that helps stays, although it has used up the free core, and also over short pauses', () => {
  assert.match(threadsAfter([...times(3, short), ...times(50, helped, ...times(7, idle))]), /^001+$/);
});

test('a thread is removed if the node is no faster with it, or if the other threads could do its work', () => {
  for (const load of [idle, { ...helped, requestsPerSecond: 102 }, { ...helped, ownCores: 0.5 }])
    assert.equal(threadsAfter([...times(3, short), ...times(9, load)]), '001111111100');
});

test('a thread is compared with the best interval before it', () => {
  const loads = [short, { ...short, requestsPerSecond: 150 }, short, ...times(8, helped)];
  assert.equal(threadsAfter(loads).at(-1), '0');
});

test('a thread without connections waits for some while the shortage lasts, and no other thread is added', () => {
  assert.match(threadsAfter(times(100, short), 2), /^001+$/);
  assert.equal(threadsAfter([...times(3, short), ...times(8, { ...short, freeCores: 0 })]).at(-1), '0');
});

test('threads are added and removed one by one, up to the limit', () => {
  const still = { ...helped, freeCores: 0.9 };
  const loads = [...times(3, short), ...times(3, still), ...times(5, { ...still, requestsPerSecond: 200 })];
  assert.match(threadsAfter([...loads, ...times(16, idle)], 2), /^001112{13}1{8}0$/);
});

test('the pause doubles after each thread that did not help, up to a limit', () => {
  const pauses = threadsAfter(times(4_000, { ...short, isLastUsed: true })).match(/(?<=1)0+(?=1)/g)!;
  assert.deepEqual(
    pauses.map(({ length }) => length - 3),
    [30, 60, 120, 240, 480, 960, 960, 960],
  );
});

test('a thread that has helped for some time comes back without a pause', () => {
  const loads = [...times(3, short), ...times(5, helped), ...times(8, idle), ...times(3, short)];
  assert.match(threadsAfter(loads), /^001+0001$/);
});

test('a main thread that stays saturated beside a free core gets fewer connections, and then none', () => {
  const placesAfter = (loads: readonly Load[], max: number): string => {
    const { ratesWithout, reliefs } = loads.reduce((demand, load) => nextDemand(demand, load, max), noDemand);
    return Array.from({ length: 8 }, (_, at) => placeOf(at, ratesWithout.length, reliefs) ?? 'm').join('');
  };
  const still = { ...helped, freeCores: 0.9 };
  const after = (count: number, load: Load, max = 1): string =>
    placesAfter([...times(3, short), ...times(count, load)], max);
  assert.equal(placesAfter([], 1), 'mmmmmmmm');
  assert.equal(after(20, helped), '0m0m0m0m');
  assert.deepEqual([after(3, still), after(6, still), after(20, still)], ['000m000m', '00000000', '00000000']);
  assert.deepEqual([after(3, still, 2), after(6, still, 2), after(9, still, 2)], ['01m01m01', '010101m0', '01010101']);
});

test('a machine has enough cores if it has four, and one for the main thread', () => {
  const cases = [hasEnoughCores(2, 1), hasEnoughCores(3, 2), hasEnoughCores(4, 3), hasEnoughCores(4, 4)];
  assert.deepEqual(cases, [false, false, true, false]);
});
