import assert from 'node:assert/strict';
import { Server } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { type Clock, systemClock } from '#base';
import { temporaryDirectory } from '#testing';
import { local, Serf } from './index.ts';

test('stop during start closes the sockets before it resolves, and start rejects', async (t) => {
  const { mock } = t.mock.method(Server.prototype, 'listen');
  const serf = new Serf({ ...local(), name: 'one', bind: '127.0.0.1:0' });
  t.after(() => serf.stop());
  const rejection = assert.rejects(serf.start(), { code: 'not-running', message: /stopped during startup/ });
  const stopping = serf.stop().then(() => mock.calls.map((call) => (call.this as Server).listening));
  await rejection;
  assert.deepEqual(new Set(await stopping), new Set([false]));
  assert.throws(() => serf.userEvent('late'), { code: 'not-running' });
});

test('stop in a listener of the first event leaves no timer', async (t) => {
  let timerCount = 0;
  const startTimer = (): (() => void) => {
    timerCount++;
    return () => void timerCount--;
  };
  const clock: Clock = { ...systemClock, after: startTimer, every: startTimer };
  const snapshotPath = join(temporaryDirectory('serf-stop-'), 'snapshot');
  const serf = new Serf({ ...local(), name: 'one', bind: '127.0.0.1:0', snapshotPath, clock });
  t.after(() => serf.stop());
  let stopping: Promise<void> | undefined;
  serf.once('member-join', () => {
    stopping = serf.stop();
  });
  await serf.start();
  assert.ok(stopping);
  await stopping;
  assert.equal(timerCount, 0);
});
