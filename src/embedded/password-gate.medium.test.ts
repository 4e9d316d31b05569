import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { PassThrough } from 'node:stream';
import { type TestContext, test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { silentLogger } from '#base';
import { PasswordGate, probeCommand } from './password-gate.ts';

function createGate(t: TestContext) {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const gate = new PasswordGate('the-password', silentLogger);
  /** The unread input of each connection that has reached the node. */
  const accepted: string[] = [];
  const connect = async (input: string, method: 'admit' | 'admitProcess' = 'admit'): Promise<void> => {
    const socket = new PassThrough();
    socket.write(input);
    gate[method](socket as unknown as Socket, () => accepted.push(String(socket.read())));
    await nextTurn();
  };
  return { gate, accepted, connect };
}

test('while a process without the password is expected, only connections without it wait', async (t) => {
  const { gate, accepted, connect } = createGate(t);
  await connect('GET early');
  gate.expectWaiver();
  for (const input of ['GET late', 'AUTH the-password', 'PRI * HTTP/2.0']) await connect(input);
  assert.deepEqual(accepted.splice(0), ['GET early', 'AUTH the-password', 'PRI * HTTP/2.0']);
  t.mock.timers.tick(1_000);
  assert.deepEqual([accepted, gate.isWaived], [['GET late'], false]);
});

test('a probe waives nothing, but lets connections wait for its process', async (t) => {
  const { gate, accepted, connect } = createGate(t);
  await connect(probeCommand, 'admitProcess');
  await connect('GET key', 'admitProcess');
  // The stream echoes what the gate has written.
  assert.deepEqual([accepted.splice(0), gate.isWaived], [['+PONG\r\n'], false]);
  gate.waiveFor(new PassThrough() as unknown as Socket);
  assert.deepEqual([accepted, gate.isWaived], [['GET key'], true]);
});

test('the password is enforced when the last process without it has gone', (t) => {
  const { gate } = createGate(t);
  const onEnforced = t.mock.fn();
  gate.onEnforced = onEnforced;
  const processes = [new PassThrough(), new PassThrough()];
  for (const socket of processes) gate.waiveFor(socket as unknown as Socket);
  processes[0]!.emit('close');
  assert.deepEqual([gate.isWaived, onEnforced.mock.callCount()], [true, 0]);
  processes[1]!.emit('close');
  assert.deepEqual([gate.isWaived, onEnforced.mock.callCount()], [false, 1]);
});
