import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Source, type SourceOptions } from './source.js';
import { Wire } from './wire.js';

test('the import waits until the nodes of a Redis cluster agree about their primaries', async (t) => {
  const slotsAt = (port: number): unknown => [[0, 16_383, [Buffer.from('10.0.0.1'), port]]];
  // The seed learns of a failover from port 1 to port 2 only after its first answer.
  const viewsOfSeed = [1];
  t.mock.method(Wire, 'open', async (address: string) => ({
    call: async () => Buffer.from('cluster_enabled:1\r\nrun_id:a\r\n'),
    send: async () => [slotsAt((address === 'seed:1' && viewsOfSeed.shift()) || 2), Buffer.alloc(0)],
    close: () => {},
  }));
  const options = { clocks: { measure: async () => {} }, signal: t.signal } as unknown as SourceOptions;
  using source = await Source.open(['seed:1'], options);
  assert.deepEqual(source.primaries, ['10.0.0.1:2']);
});
