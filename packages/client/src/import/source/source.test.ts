import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { ConnectionLostError, Wire } from '../../redis/wire.js';
import { Source, type SourceOptions } from './source.js';

/** Opens a Redis cluster with a failover from port 1 to port 2. The first `staleAnswers` answers do not know of it. */
function openDuringFailover(t: TestContext, staleAnswers: number): Promise<Source> {
  const slotsAt = (port: number): unknown => [[0, 16_383, [Buffer.from('10.0.0.1'), port]]];
  let answers = 0;
  t.mock.method(Wire, 'open', async () => ({
    call: async () => Buffer.from('cluster_enabled:1\r\nrun_id:a\r\n'),
    send: async () => [slotsAt(answers++ < staleAnswers ? 1 : 2), Buffer.alloc(0)],
    close: () => {},
  }));
  const options = { clocks: { measure: async () => {} }, signal: t.signal } as unknown as SourceOptions;
  return Source.open(['seed:1'], options);
}

test('the import waits until the nodes of a Redis cluster agree about their primaries', async (t) => {
  using source = await openDuringFailover(t, 1);
  assert.deepEqual(source.primaries, ['10.0.0.1:2']);
});

test('a failover just after that agreement does not prevent the start, and the next check finds it', async (t) => {
  using source = await openDuringFailover(t, 2);
  await assert.rejects(source.check(), ConnectionLostError);
});
