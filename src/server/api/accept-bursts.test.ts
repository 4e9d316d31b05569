import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { type TestContext, test } from 'node:test';
import { silentLogger, systemClock } from '#base';
import { turn, until } from '#testing';
import { InputGuard } from '../config/security/input-guard.ts';
import { AcceptBursts } from './accept-bursts.ts';
import { makePort } from './port.ts';

/** A port with one established client. The test decides how long each turn takes, and whether it accepts a connection. */
async function setUp(t: TestContext) {
  const state = { nowMs: 0, mustRead: false, received: '' };
  const accepts = new AcceptBursts({ monotonicMs: () => state.nowMs }, () => state.mustRead);
  const noteAccepted = t.mock.method(accepts, 'noteAccepted');
  const port = makePort({
    resp: (socket) => void socket.on('data', (chunk) => (state.received += chunk)).resume(),
    peers: (socket: Socket) => void socket.destroy(),
    ...{ tls: undefined, maxKeyBytes: 100, maxConnections: 100, logger: silentLogger, accepts },
    guard: new InputGuard(silentLogger, systemClock),
  });
  const client = connect((await port.listen('127.0.0.1', 0)).port, '127.0.0.1').setNoDelay();
  t.after(() => {
    client.destroy();
    port.close();
    port.destroyConnections();
  });
  await once(client, 'connect');
  client.write('*1\r\n');
  await until('the client is served', () => state.received !== '');
  await turn(3);
  assert.equal(noteAccepted.mock.callCount(), 1);
  state.received = '';
  /** Accepts a connection in each turn, until `isDone`. */
  const acceptUntil = async (turnMs: number, isDone: (turns: number) => boolean): Promise<void> => {
    for (let turns = 0; !isDone(turns); turns++) {
      assert.ok(turns < 100_000, 'the client is never read');
      accepts.noteAccepted();
      state.nowMs += turnMs;
      await new Promise(setImmediate);
    }
  };
  /** Starts a burst, in which the client is read once and then sends more. */
  const stopClient = async (): Promise<void> => {
    await acceptUntil(100, (turns) => turns === 3);
    client.write('a');
    await acceptUntil(0, () => state.received === 'a');
    client.write('b');
    await acceptUntil(0, (turns) => turns === 200);
    assert.equal(state.received, 'a');
  };
  return { state, client, acceptUntil, stopClient };
}

for (const turnMs of [1, 100])
  test(`while a busy node accepts connections in turns of ${turnMs} ms, a client waits for a limited time`, async (t) => {
    const { state, acceptUntil, stopClient } = await setUp(t);
    await stopClient();
    await acceptUntil(turnMs, () => state.received === 'ab');
  });

test('established clients are read again as soon as no connection is waiting', async (t) => {
  const { state, stopClient } = await setUp(t);
  await stopClient();
  await until('the client is read', () => state.received === 'ab');
});

test('no client waits while the node must see disconnects', async (t) => {
  const { state, acceptUntil, stopClient } = await setUp(t);
  await stopClient();
  state.mustRead = true;
  await acceptUntil(0, () => state.received === 'ab');
});

test('no client waits if the turns are short', async (t) => {
  const { state, client, acceptUntil } = await setUp(t);
  await acceptUntil(1, (turns) => turns === 3);
  for (const letter of 'abc') {
    client.write(letter);
    await acceptUntil(0, () => state.received.endsWith(letter));
  }
});
