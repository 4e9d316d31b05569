import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '@dcache/base';
import { CacheStateMachine } from '@dcache/state';
import { HandClock } from '@dcache/testing';
import type { Volume } from '../log/volume.js';
import type { CapacityContext } from './capacity-context.js';
import { VolumeWatch } from './volume-watch.js';

const mib = 1_048_576;

/** The warnings of a voter with 100 MiB of data on a volume of `usableMib`, whose two peers have space for `peerMib`. */
async function warningsOf(usableMib: number, peerMib?: number): Promise<string> {
  const lines: string[] = [];
  const { store } = new CacheStateMachine({});
  Object.assign(store, { stats: () => ({ liveBytes: 100 * mib, maxBytes: 500 * mib }) });
  const context = {
    settings: {},
    clock: new HandClock(),
    logger: { ...silentLogger, warn: (_: object, message: string) => lines.push(message) },
    localNode: { announce: () => {}, announcements: () => new Map([2, 3].map((id) => [id, { diskMib: peerMib }])) },
    group: {
      requests: {},
      stateMachine: { store, eviction: 'none' },
      volume: { update: () => {}, refusals: 0 },
      log: { node: { limitLog: () => {} }, status: () => ({ confState: { voters: [1, 2, 3] } }) },
    },
  };
  const space = { usableBytes: usableMib * mib, freeBytes: (usableMib - 100) * mib };
  const volume = { space, segmentBytes: mib, measure: async () => {} };
  await new VolumeWatch(context as unknown as CapacityContext, volume as Volume).poll(0);
  return lines.join('\n');
}

test('a node advises deleting keys, unless only its own volume is already too small', async () => {
  assert.match(await warningsOf(230), /Delete keys/);
  assert.match(await warningsOf(120, 55), /Delete keys/);
  assert.equal(await warningsOf(120), '');
});
