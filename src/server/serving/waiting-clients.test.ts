import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { WaitingClients } from './waiting-clients.ts';

test('connections wait for the next node, within limits of number and time', () => {
  const clock = new HandClock();
  const waiting = new WaitingClients(clock, 1_000);
  const served = { old: 0, next: 0 };
  waiting.serveWith(() => served.old++);
  waiting.hold();
  for (let n = 0; n < 1_025; n++) waiting.accept(new Socket());
  waiting.serveWith(() => served.next++);
  assert.deepEqual(served, { old: 1, next: 0 });
  clock.pass(1_000);
  // The same failover does not get the time again.
  waiting.hold();
  waiting.accept(new Socket());
  assert.deepEqual(served, { old: 1, next: 1_025 });
});

test('a moved connection reaches the next node, also if it is late or the time limit ends between the nodes', () => {
  const clock = new HandClock();
  const waiting = new WaitingClients(clock, 1_000);
  let served = 0;
  waiting.serveWith(() => assert.fail('the replaced node got a connection'));
  waiting.hold();
  waiting.serveWith(undefined);
  waiting.keep(new Socket());
  clock.pass(1_000);
  waiting.serveWith(() => served++);
  assert.equal(served, 1);
  waiting.release();
  waiting.keep(new Socket());
  assert.equal(served, 2);
  waiting.close();
  const last = new Socket();
  waiting.keep(last);
  assert.deepEqual([served, last.destroyed], [2, true]);
});
