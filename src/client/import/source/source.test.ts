import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type RequestArguments, ServerError } from '#protocol';
import { ConnectionLostError, Wire } from '../../redis/wire.ts';
import { Source, type SourceOptions } from './source.ts';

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

test('a key that a migration has moved without the knowledge of its owner is read with ASKING', async (t) => {
  const payload = Buffer.from('payload');
  const replyTo = (address: string, [name]: RequestArguments, isAsking: boolean): unknown => {
    if (name === 'ASKING') return 'OK';
    if (address === 'owner:1') return name === 'DUMP' ? null : -2;
    if (!isAsking) return new ServerError('MOVED 3300 owner:1');
    return name === 'DUMP' ? payload : -1;
  };
  t.mock.method(Wire, 'open', async (address: string) => ({
    call: async () => Buffer.from('run_id:a\r\n'),
    send: async (commands: readonly RequestArguments[]) =>
      commands.map((args, at) => replyTo(address, args, commands[at - 1]?.[0] === 'ASKING')),
    close: () => {},
  }));
  const clocks = { measure: async () => {}, shiftOf: () => 0, nowMs: 0 };
  using source = await Source.open(['importer:1'], { clocks, signal: t.signal } as unknown as SourceOptions);
  const payloads: unknown[] = [];
  for await (const keys of source.read('importer:1', 0, [Buffer.from('{b}1')]))
    payloads.push(...keys.map((key) => key.payload));
  assert.deepEqual(payloads, [payload]);
});
