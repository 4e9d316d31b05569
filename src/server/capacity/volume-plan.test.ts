import assert from 'node:assert/strict';
import { test } from 'node:test';
import { segmentBytesFor } from '../log/volume.ts';
import { defaultBytesFor, planVolume, type VolumeFacts } from './volume-plan.ts';

const mib = 1_048_576;
const unlimited = Number.POSITIVE_INFINITY;
/** A volume with room for 45 MiB of data. */
const store: VolumeFacts = {
  usableBytes: 100 * mib,
  freeBytes: 60 * mib,
  segmentBytes: mib,
  liveBytes: 30 * mib,
  keptBytes: undefined,
  maxBytes: 1_024 * mib,
  voterBytes: [],
  hasDemand: true,
};
const cache = { ...store, keptBytes: 0 };

test('at the default limit, two snapshots and the log fit, and the gate stays open', () => {
  for (let usableBytes = 32 * mib; usableBytes < 3_000 * mib; usableBytes *= 1.3) {
    const segmentBytes = segmentBytesFor(usableBytes);
    const maxBytes = defaultBytesFor(usableBytes, segmentBytes);
    const plan = planVolume({
      ...store,
      usableBytes,
      segmentBytes,
      maxBytes,
      liveBytes: maxBytes,
      freeBytes: maxBytes,
    });
    assert.equal(plan.gateBytes, unlimited);
    assert.ok(2 * maxBytes + plan.logBytes + 2 * segmentBytes < usableBytes);
  }
});

test('a node that cannot evict refuses growth, and a cache gets a lower limit', () => {
  assert.deepEqual([planVolume(store).gateBytes, planVolume(store).ceilingBytes], [45 * mib, unlimited]);
  assert.equal(planVolume(cache).ceilingBytes, 40 * mib);
  assert.equal(planVolume({ ...cache, maxBytes: 40 * mib }).gateBytes, unlimited);
  assert.equal(planVolume({ ...cache, liveBytes: 44 * mib, keptBytes: 44 * mib }).gateBytes, 45 * mib);
});

test('a shortage evicts only while clients write, and a full volume does not empty the cache', () => {
  const short = { ...cache, usableBytes: 60 * mib, freeBytes: 20 * mib };
  assert.equal(planVolume(short).ceilingBytes, 18 * mib);
  assert.ok(planVolume(short).gateBytes > short.liveBytes);
  assert.equal(planVolume({ ...short, hasDemand: false }).ceilingBytes, undefined);
  const full = planVolume({ ...short, freeBytes: 2 * mib });
  assert.deepEqual([full.ceilingBytes, full.gateBytes], [undefined, 2 * mib]);
});

test('in a cluster, the space of a majority counts', () => {
  assert.equal(planVolume({ ...store, voterBytes: [unlimited, mib, unlimited] }).gateBytes, unlimited);
  assert.equal(planVolume({ ...store, voterBytes: [unlimited, 35 * mib, mib] }).gateBytes, 35 * mib);
});

test('repeated shortages do not shrink a cache below its floor', () => {
  const plan = planVolume({ ...cache, usableBytes: 60 * mib, freeBytes: 20 * mib, floorBytes: 19 * mib });
  assert.deepEqual([plan.ceilingBytes, plan.gateBytes], [undefined, 20 * mib]);
});
