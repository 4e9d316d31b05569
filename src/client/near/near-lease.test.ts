import assert from 'node:assert/strict';
import { getEventListeners, once } from 'node:events';
import { test } from 'node:test';
import { HandClock, turn } from '#testing';
import type { Servers } from '../connection/servers.ts';
import type { NearCache } from './near.ts';
import { NearLease } from './near-lease.ts';

test('a lease ends when the client moves its calls, and leaves no listener on its signal', async () => {
  const moving = new AbortController();
  let streamSignal: AbortSignal | undefined;
  const leader = {
    moving: moving.signal,
    duplexStream: (_method: unknown, signal: AbortSignal) => {
      streamSignal = signal;
      return once(signal, 'abort');
    },
  };
  const lease = new NearLease({ reachLeader: async () => leader } as unknown as Servers, new HandClock());
  const { signal } = new AbortController();
  const following = lease.follow({} as NearCache, signal);
  await turn();
  moving.abort();
  assert.equal(streamSignal?.aborted, true);
  await following;
  assert.deepEqual(getEventListeners(signal, 'abort'), []);
});
