import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import type { Socket } from 'node:net';
import { test } from 'node:test';
import { type Availability, DcacheError, type ErrorCode, ServingMonitor } from '#protocol/commands';
import { HandClock, turn } from '#testing';
import { toError } from '../syntax/errors.ts';
import { HandNode } from '../test/hand-node.ts';
import { RespConnection } from './connection.ts';
import { isTransientError } from './outage-rules.ts';

const failingOver = { kind: 'failing-over', reason: 'it fails over' } as const;

function embeddedNode(): HandNode {
  const node = new HandNode();
  Object.assign(node.server, {
    serving: new ServingMonitor({ clock: node.clock, checkTransient: () => true }),
    holdsCommands: () => true,
  });
  return node;
}

/** Sends each batch after the replies to the one before. The first write fails. */
async function afterFailure(code: ErrorCode, ...batches: string[][]): Promise<string> {
  const node = embeddedNode();
  const { socket, send, replies } = node.connect();
  for (const batch of batches) await send(...batch);
  await node.fail(new DcacheError(code, 'the leader is gone'));
  await turn(10);
  return `${replies()}${socket.writableEnded ? ' closed' : ''}`.trim();
}

test('only an outage that passes is hidden from the application, and no intended refusal', () => {
  const codes = ['no-leader', 'not-ready', 'stopping', 'disk-full', 'busy', 'too-large'] as const;
  const hidden = (kind: Availability['kind'], sources: object | undefined, isClosed = false): string[] => {
    const serving = new ServingMonitor({ clock: new HandClock(), ...sources });
    serving.setAvailability({ kind } as Availability);
    if (isClosed) serving.close();
    return codes.filter((code) => isTransientError(toError(new DcacheError(code, 'why')), { serving } as never));
  };
  assert.ok(hidden('normal', { checkTransient: () => true }).includes('no-leader'));
  assert.ok(!hidden('normal', { checkTransient: () => true }).includes('not-ready'));
  for (const kind of ['electing', 'failing-over'] as const) {
    assert.deepEqual(hidden(kind, { checkTransient: () => true }), ['no-leader', 'not-ready', 'stopping']);
    assert.deepEqual([hidden(kind, { checkTransient: () => false }), hidden(kind, undefined)], [[], []]);
  }
  assert.deepEqual(hidden('unavailable', { checkTransient: () => true }), []);
  assert.ok(hidden('normal', { checkTransient: () => false }, true).includes('stopping'));
});

test('a client is made to repeat a write only if it has certainly not run', async () => {
  assert.equal(await afterFailure('no-leader', ['INCR a', 'INCR b']), 'closed');
  assert.equal(await afterFailure('unknown-outcome', ['INCR a']), '-UNKNOWN');
  assert.equal(await afterFailure('unknown-outcome', ['MULTI', 'INCR a', 'EXEC']), '+OK +QUEUED -UNKNOWN');
  assert.equal(await afterFailure('unknown-outcome', ['INCR a', 'GET a', 'INCR b']), '-UNKNOWN -UNKNOWN -UNKNOWN');
});

test('a transaction that is to be repeated gets no partial reply', async () => {
  assert.equal(await afterFailure('no-leader', ['MULTI', 'INCR a', 'EXEC']), 'closed');
  assert.equal(await afterFailure('no-leader', ['PING', 'MULTI', 'INCR a', 'EXEC']), '+PONG closed');
});

test('a client that relies on WATCH or MULTI gets the error and keeps its connection', async () => {
  assert.equal(await afterFailure('no-leader', ['WATCH a'], ['INCR b']), '+OK -CLUSTERDOWN');
  assert.equal(
    await afterFailure('no-leader', ['WATCH a'], ['MULTI', 'INCR a', 'EXEC']),
    '+OK +OK +QUEUED -CLUSTERDOWN',
  );
  assert.equal(await afterFailure('no-leader', ['WATCH a', 'MULTI', 'INCR a', 'EXEC']), '+OK +OK +QUEUED -CLUSTERDOWN');
  assert.equal(await afterFailure('no-leader', ['MULTI'], ['INCR a', 'EXEC']), '+OK +QUEUED -CLUSTERDOWN');
  assert.equal(await afterFailure('no-leader', ['WATCH a'], ['UNWATCH'], ['INCR a']), '+OK +OK closed');
});

test('a dismissed client may finish its transaction, but a forgotten WATCH does not keep it forever', async () => {
  const node = embeddedNode();
  const [active, forgetful] = [node.connect(), node.connect()];
  for (const { send, connection } of [active, forgetful]) {
    await send('WATCH a');
    connection.client.dismiss();
    connection.endIfStalled();
  }
  await active.send('MULTI', 'INCR a', 'EXEC');
  await node.commit();
  assert.deepEqual([active.replies(), active.socket.writableEnded], ['+OK +OK +QUEUED *1 :1', true]);
  assert.equal(forgetful.socket.writableEnded, false);
  forgetful.connection.endIfStalled();
  await turn();
  assert.equal(forgetful.socket.writableEnded, true);
});

test('a node that shuts down closes a connection with a WATCH only after its transaction', async () => {
  const node = embeddedNode();
  const [idle, watching] = [node.connect(), node.connect()];
  await watching.send('WATCH a');
  for (const { connection } of [idle, watching]) connection.dismiss();
  await turn(5);
  assert.deepEqual([idle.socket.writableEnded, watching.socket.writableEnded], [true, false]);
  await watching.send('MULTI', 'INCR a', 'EXEC');
  await node.commit();
  assert.deepEqual([watching.replies(), watching.socket.writableEnded], ['+OK +OK +QUEUED *1 :1', true]);
});

/** Returns the replies of the next node. `during` arrives in the failover. */
async function acrossNodes(before: string[], during: string[]): Promise<string> {
  const [old, next] = [embeddedNode(), embeddedNode()];
  const { socket, connection, send, replies } = old.connect();
  await send(...before);
  await old.commitAll();
  const answered = replies();
  old.server.serving.setAvailability(failingOver);
  await send(...during);
  assert.equal(replies(), answered);
  await new Promise<void>((resolve) => connection.move(resolve));
  assert.equal(socket.listenerCount('data'), 0);
  new RespConnection(socket as Socket, 1, next.server);
  await turn(5);
  await next.commitAll();
  assert.equal(socket.writableEnded, false);
  return replies().slice(answered.length).trim();
}

test('a connection moves to the next node with its state and its waiting commands', async () => {
  const state = ['HELLO 3', 'SELECT 2', 'CLIENT SETNAME web'];
  assert.equal(await acrossNodes(state, ['INCR a', 'CLIENT GETNAME', 'SELECT 0', 'GET a']), ':1 web +OK _');
  assert.equal(await acrossNodes(['MULTI', 'INCR a'], ['INCR a', 'EXEC']), '+QUEUED *2 :1 :2');
  assert.equal(await acrossNodes(['PING'], ['MULTI', 'INCR a', 'EXEC']), '+OK +QUEUED *1 :1');
});

test('a transaction gets no partial reply during a move, unless ioredis would repeat it without its WATCH', async () => {
  for (const [first, expected] of [
    ['PING', '+PONG'],
    ['WATCH a', '+OK +OK'],
  ] as const) {
    const node = embeddedNode();
    const { connection, send, replies } = node.connect();
    await send(first);
    await node.commitAll();
    node.server.serving.setAvailability(failingOver);
    await send('MULTI', 'INCR a', 'EXEC');
    await new Promise<void>((resolve) => connection.move(resolve));
    assert.equal(replies(), expected);
  }
});

test('a transaction that has moved is repeated if it fails on the next node without effect', async () => {
  const [old, next] = [embeddedNode(), embeddedNode()];
  const { socket, connection, send, replies } = old.connect();
  old.server.serving.setAvailability(failingOver);
  await send('MULTI', 'INCR a', 'EXEC');
  await new Promise<void>((resolve) => connection.move(resolve));
  new RespConnection(socket as Socket, 1, next.server);
  await turn(5);
  await next.fail(new DcacheError('no-leader', 'the leader is gone'));
  await turn(10);
  assert.deepEqual([replies(), socket.writableEnded], ['', true]);
});

test('withheld replies are sent once, even after two moves and before the client has sent EXEC', async () => {
  const [first, second, third] = [embeddedNode(), embeddedNode(), embeddedNode()];
  const { socket, connection, send, replies } = first.connect();
  for (const { server } of [first, second]) server.serving.setAvailability(failingOver);
  await send('MULTI', 'ECHO hello', 'INCR a');
  await new Promise<void>((resolve) => connection.move(resolve));
  const moved = new RespConnection(socket as Socket, 1, second.server);
  await turn(5);
  await new Promise<void>((resolve) => moved.move(resolve));
  assert.equal(replies(), '');
  new RespConnection(socket as Socket, 1, third.server);
  await turn(5);
  assert.equal(replies(), '+OK +QUEUED +QUEUED');
  await send('EXEC');
  await third.commitAll();
  assert.equal(replies(), '+OK +QUEUED +QUEUED *2 hello :1');
});

test('on the next node, a watched key counts as changed', async () => {
  assert.equal(await acrossNodes(['WATCH a'], ['MULTI', 'INCR a', 'EXEC', 'GET a']), '+OK +QUEUED *-1 $-1');
});

test('the next node knows the scripts of a connection that has moved', async () => {
  const sha = createHash('sha1').update('return(1)').digest('hex');
  assert.equal(await acrossNodes(['SCRIPT LOAD return(1)'], [`SCRIPT EXISTS ${sha}`]), '*1 :1');
});

test('a blocked command does not cost a connection its WATCH', async () => {
  const replies = await acrossNodes(['WATCH a', 'BLPOP list 0'], ['MULTI', 'INCR a', 'EXEC']);
  assert.equal(replies, '-CLUSTERDOWN +OK +QUEUED *-1');
});

test('without a WATCH, a blocked client is disconnected, so that it repeats its command', async () => {
  const { connection, socket, send, replies } = embeddedNode().connect();
  await send('BLPOP list 0');
  connection.move(() => assert.fail('the client would wait forever'));
  await turn(10);
  assert.deepEqual([replies(), socket.writableEnded], ['', true]);
});

test('a WATCH also survives if its transaction already waits behind a blocked command', async () => {
  const replies = await acrossNodes(['WATCH a', 'BLPOP list 0', 'MULTI', 'INCR a', 'EXEC'], ['PING']);
  assert.equal(replies, '-CLUSTERDOWN +OK +QUEUED *-1 +PONG');
});

test('a connection keeps its rights on the next node', async () => {
  for (const access of ['read', undefined] as const) {
    const { connection, socket } = embeddedNode().connect();
    connection.client.grant(access && { name: 'reader', role: access }, undefined);
    await new Promise<void>((resolve) => connection.move(resolve));
    assert.equal(new RespConnection(socket as Socket, 1, embeddedNode().server).client.access, access);
  }
});

test('a write that arrived together with an applied write runs even if its client gives up', async () => {
  const node = new HandNode();
  const { send } = node.connect();
  // The PING keeps the two writes from forming one batch.
  await send('INCR n', 'PING', 'SET ttl 1');
  await node.commitAll();
  await send('INCR n');
  assert.deepEqual(node.droppable, [true, false, true]);
});

test('a command that runs in rounds can be dropped only before its first round', async (t) => {
  const node = new HandNode();
  const { send } = node.connect();
  const run = t.mock.method(node.server.tasks, 'run');
  await send('MULTI', ...Array<string>(1_100).fill('XADD s * f v'), 'XGROUP CREATE s g 0', 'EXEC');
  await node.commitAll();
  await send('XREADGROUP GROUP g c STREAMS s >');
  await node.commitAll();
  run.mock.resetCalls();
  await send('XGROUP DELCONSUMER s g c');
  await node.commitAll();
  assert.deepEqual(
    run.mock.calls.map(({ arguments: [, caller] }) => caller !== undefined),
    [true, false],
  );
});
