import assert from 'node:assert/strict';
import { Socket } from 'node:net';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { ClientResources } from './client-resources.ts';

function fullBudget() {
  const clock = new HandClock();
  const resources = new ClientResources({ maxBytes: 1_000, clock });
  const connect = (writableLength: number) => {
    const socket = Object.defineProperty(new Socket(), 'writableLength', { value: writableLength });
    const share = resources.responseShareOf(socket);
    share.hold(600);
    return share;
  };
  const pass = (seconds: number): void => {
    for (let second = 0; second < seconds; second++) clock.pass(1_000);
  };
  return { connect, pass };
}

test('a client that has read everything gets memory for its next response, and one that has not is disconnected', () => {
  const { connect, pass } = fullBudget();
  const [starved, stalled] = [connect(0), connect(1)];
  pass(3);
  for (const share of [starved, stalled]) void share.wait(300);
  pass(4);
  assert.deepEqual([starved.isClosed, starved.bytes, stalled.isClosed], [false, 900, true]);
});

test('a starved client does not make others wait for a slow reader', () => {
  const { connect, pass } = fullBudget();
  const [slow, starved, other] = [connect(1), connect(0), connect(0)];
  other.give(600);
  for (const share of [slow, starved, starved]) void share.wait(300);
  pass(1);
  void other.wait(300);
  for (let second = 0; second < 6; second++) {
    slow.moved();
    pass(1);
  }
  assert.deepEqual([other.bytes, slow.isClosed], [300, false]);
});

test('starved clients that block each other are disconnected as soon as stalled ones', () => {
  const { connect, pass } = fullBudget();
  const shares = [connect(0), connect(0), connect(0)];
  for (const share of [...shares, ...shares]) void share.wait(300);
  pass(4);
  assert.ok(!shares.some(({ isClosed }) => isClosed));
  pass(3);
  assert.ok(shares.some(({ isClosed }) => isClosed));
});

test('a client that holds memory and waits for none is disconnected as stalled, even with nothing to read', () => {
  const { connect, pass } = fullBudget();
  const [idle, waiting] = [connect(0), connect(0)];
  for (let read = 0; read < 2; read++) void waiting.wait(300);
  pass(7);
  assert.deepEqual([idle.isClosed, waiting.isClosed], [true, false]);
});

test('a waiting client without a socket of its own is not assumed to have read everything', () => {
  const { responses } = new ClientResources({ maxBytes: 1_000, clock: new HandClock() });
  const share = responses.open(() => {});
  share.hold(600);
  void share.wait(300);
  assert.equal(share.isStarved, false);
});
