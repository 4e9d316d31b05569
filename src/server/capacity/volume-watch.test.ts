import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { CacheStateMachine } from '#state';
import { HandClock } from '#testing';
import type { Volume } from '../log/volume.ts';
import type { CapacityContext } from './capacity-context.ts';
import { VolumeWatch } from './volume-watch.ts';

const mib = 1_048_576;

/** Polls for a voter with 100 MiB of data on a volume of `usableMib`, whose two peers have space for `peerMib`. */
async function poll(usableMib: number, peerMib?: number, isCaughtUp = true) {
  const lines: string[] = [];
  const limits: { log?: number; data?: number } = {};
  const { store } = new CacheStateMachine({});
  Object.assign(store, { stats: () => ({ liveBytes: 100 * mib, maxBytes: 500 * mib }) });
  const context = {
    settings: {},
    clock: new HandClock(),
    logger: { ...silentLogger, warn: (_: object, message: string) => lines.push(message) },
    localNode: { announce: () => {}, announcements: () => new Map([2, 3].map((id) => [id, { diskMib: peerMib }])) },
    replica: {
      serving: {},
      stateMachine: { store, eviction: 'none' },
      writes: { volume: { update: (bytes: number) => (limits.data = bytes), refusals: 0 } },
      log: {
        node: { limitLog: (bytes: number) => (limits.log = bytes) },
        status: () => ({ confState: { voters: [1, 2, 3] } }),
      },
    },
  };
  const space = { usableBytes: usableMib * mib, freeBytes: (usableMib - 100) * mib };
  const volume = { space, segmentBytes: mib, measure: async () => {} };
  await new VolumeWatch(context as unknown as CapacityContext, volume as Volume).poll(0, isCaughtUp);
  return { warnings: lines.join('\n'), limits };
}

test('a node advises deleting keys, unless only its own volume is already too small', async () => {
  assert.match((await poll(230)).warnings, /Delete keys/);
  assert.match((await poll(120, 55)).warnings, /Delete keys/);
  assert.equal((await poll(120)).warnings, '');
});

test('a node that is catching up limits its log, but not its data', async () => {
  assert.deepEqual(await poll(230, undefined, false), { warnings: '', limits: { log: 27 * mib } });
});
