import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { test } from 'node:test';
import { silentLogger } from '#base';
import { HandClock } from '#testing';
import { InputGuard } from './input-guard.ts';

function make(): { guard: InputGuard; clock: HandClock; lines: string[] } {
  const lines: string[] = [];
  const clock = new HandClock();
  const logger = { ...silentLogger, error: (_: object, message?: string) => void lines.push(message ?? '') };
  return { guard: new InputGuard(logger, clock), clock, lines };
}

test('an exception of a handler is not passed to the caller, and its cause is logged once a minute', () => {
  const { guard, clock, lines } = make();
  const failed: string[] = [];
  const fail = (): void =>
    guard.run(
      'peer message',
      () => {
        throw new Error('broken');
      },
      ({ message }) => void failed.push(message),
    );
  fail();
  fail();
  assert.deepEqual(lines, ['failed to handle external input: broken']);
  assert.deepEqual(failed, ['broken', 'broken']);
  clock.pass(60_000);
  fail();
  assert.equal(lines.length, 2);
});

test('a timer that throws runs again, and the other timers continue', () => {
  const { guard, clock, lines } = make();
  let runs = 0;
  guard.guardClock(clock).every(10, () => {
    runs++;
    throw new Error('broken');
  });
  clock.pass(10);
  clock.pass(10);
  assert.deepEqual([runs, lines.length], [2, 1]);
});

test('a listener that throws closes its own connection', async () => {
  const { guard, lines } = make();
  const server = createServer((socket) => {
    guard.guardSocket(socket).on('data', () => {
      throw new Error('broken');
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const open = (): Socket => connect((server.address() as { port: number }).port, '127.0.0.1').resume();
  const [one, other] = [open(), open()];
  await Promise.all([once(one, 'connect'), once(other, 'connect')]);
  one.write('x');
  await once(one, 'close');
  assert.deepEqual([other.destroyed, lines], [false, ['failed to handle external input: broken']]);
  other.destroy();
  server.close();
});
