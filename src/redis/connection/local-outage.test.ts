/** A node whose outage the other nodes do not share closes the connections that it has failed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timeoutScale } from '#base';
import { DcacheError, type ErrorCode, ServingMonitor, type ServingSources } from '#protocol/commands';
import { turn, until } from '#testing';
import { HandNode, handSocket } from '../test/hand-node.ts';
import type { RespConnection } from './connection.ts';

/** The seconds without a leader after which a node sends clients away. */
const outageSeconds = 3 * timeoutScale + 4;

function servingNode(options: Partial<ServingSources> = {}) {
  const node = new HandNode();
  const state = { canServe: true };
  const serving = new ServingMonitor({
    clock: node.clock,
    hasLeader: () => state.canServe,
    pollLocalOutage: () => true,
    ...options,
  });
  serving.start();
  const api = node.openApi({ serving });
  node.clock.pass(1_000);
  const pass = async (seconds: number): Promise<void> => {
    node.clock.pass(seconds * 1_000);
    await turn(5);
  };
  const connect = () => {
    const { socket, send, replies } = handSocket();
    // The API tells a socket of an I/O thread about its connection.
    const relayed = Object.assign(socket, { respConnection: undefined as RespConnection | undefined });
    api.accept(relayed);
    const fail = async (code: ErrorCode = 'no-leader'): Promise<void> => {
      await send('SET a 1');
      await node.fail(new DcacheError(code, 'why'));
      await turn(10);
    };
    const isPlainAndIdle = (): boolean => relayed.respConnection!.isPlainAndIdle;
    return { send, fail, isPlainAndIdle, seen: () => `${replies()}${socket.writableEnded ? ' closed' : ''}`.trim() };
  };
  return { node, serving, state, pass, connect };
}

test('a failed connection closes once load balancers have noticed the outage, and other connections stay', async () => {
  const { state, pass, connect } = servingNode();
  const [failedBefore, early, late, busy, mistaken, idle] = Array.from({ length: 6 }, connect);
  await failedBefore!.fail();
  await pass(1);
  state.canServe = false;
  await pass(1);
  await early!.fail();
  await pass(outageSeconds - 2);
  assert.equal(early!.seen(), '-CLUSTERDOWN');
  await pass(1);
  await late!.fail();
  await busy!.fail('busy');
  await mistaken!.send('GET');
  assert.deepEqual(
    [failedBefore, early, late, busy, mistaken, idle].map((client) => client!.seen()),
    ['-CLUSTERDOWN', '-CLUSTERDOWN closed', '-CLUSTERDOWN closed', '-BUSY closed', '-ERR', ''],
  );
});

test('a started write gets its reply before the connection closes, and a later one does not run', async () => {
  const { node, state, pass, connect } = servingNode();
  const client = connect();
  state.canServe = false;
  await pass(1);
  await client.fail();
  await client.send('INCR n');
  await pass(outageSeconds);
  await client.send('INCR n');
  assert.equal(client.seen(), '-CLUSTERDOWN');
  await node.commitAll();
  assert.deepEqual([client.seen(), node.entries], ['-CLUSTERDOWN :1 closed', 2]);
});

test('the writes behind a failed one are rejected before the close, so that no client resends them', async () => {
  for (const laterCount of [1, 1_000]) {
    const { node, state, pass, connect } = servingNode();
    const client = connect();
    state.canServe = false;
    await pass(1);
    await client.fail();
    await client.send('SET job 1');
    await pass(outageSeconds);
    await client.send(...Array.from({ length: laterCount }, () => 'RPUSH queue job'));
    while (node.pending.length > 0) await node.fail(new DcacheError('no-leader', 'why'));
    await until('the connection closes', () => client.seen().endsWith('closed'));
    assert.equal(client.seen().match(/-[A-Z]+/g)!.length, 2 + laterCount);
  }
});

test('commands that wait for the close run if the node recovers first', async () => {
  const { node, state, pass, connect } = servingNode();
  const client = connect();
  state.canServe = false;
  await pass(1);
  await client.fail();
  await client.send('INCR n');
  await pass(outageSeconds);
  await client.send('INCR n');
  state.canServe = true;
  await node.commitAll();
  assert.equal(client.seen(), '-CLUSTERDOWN :1 :2');
});

test('a client that relied on WATCH during the outage stays once the node has recovered', async () => {
  const { state, pass, connect } = servingNode();
  const client = connect();
  await client.send('WATCH a');
  state.canServe = false;
  await pass(outageSeconds);
  await client.fail();
  state.canServe = true;
  await pass(120);
  assert.equal(client.seen(), '+OK -CLUSTERDOWN');
});

test('an I/O thread does not get a failed connection back until the outage ends', async () => {
  const { state, pass, connect } = servingNode();
  const client = connect();
  state.canServe = false;
  await pass(1);
  await client.fail();
  assert.equal(client.isPlainAndIdle(), false);
  state.canServe = true;
  assert.equal(client.isPlainAndIdle(), true);
});

test('a client that relies on WATCH finishes its transaction first', async () => {
  const { state, pass, connect } = servingNode();
  const client = connect();
  await client.send('WATCH a');
  state.canServe = false;
  await pass(outageSeconds);
  await client.fail();
  assert.equal(client.seen(), '+OK -CLUSTERDOWN');
  await client.send('UNWATCH');
  assert.equal(client.seen(), '+OK -CLUSTERDOWN +OK closed');
});

test('a transaction that began behind a pending write finishes before the close', async () => {
  const { node, state, pass, connect } = servingNode();
  const client = connect();
  state.canServe = false;
  await pass(1);
  await client.fail();
  await client.send('INCR n', 'MULTI', 'INCR n');
  await pass(outageSeconds);
  await client.send('EXEC');
  await node.commitAll();
  assert.equal(client.seen(), '-CLUSTERDOWN :1 +OK +QUEUED *1 :2 closed');
});

test('waits end only while a leaving client still expects a reply', async () => {
  const { node, serving, state, pass, connect } = servingNode();
  const [leaving, waiting] = [connect(), connect()];
  state.canServe = false;
  await pass(outageSeconds);
  assert.equal(serving.endCount, 0);
  await leaving.fail();
  assert.equal(leaving.seen(), '-CLUSTERDOWN closed');
  await waiting.send('INCR n');
  await pass(1);
  assert.equal(serving.endCount, 0);
  await node.commitAll();
  state.canServe = true;
  await pass(1);
  state.canServe = false;
  await pass(1);
  await waiting.fail();
  await waiting.send('INCR n');
  await pass(outageSeconds);
  const { endCount } = serving;
  assert.ok(endCount > 0);
  await node.commitAll();
  await pass(1);
  assert.deepEqual([waiting.seen(), serving.endCount], [':1 -CLUSTERDOWN :2 closed', endCount]);
  state.canServe = true;
  await pass(1);
  assert.equal(serving.endCount, 0);
});

test('no connection closes if the outage is shared, or the node is embedded', async () => {
  for (const options of [{ pollLocalOutage: () => false }, { checkTransient: () => false }]) {
    const { state, pass, connect } = servingNode(options);
    const client = connect();
    state.canServe = false;
    await pass(outageSeconds);
    await client.fail();
    await pass(outageSeconds);
    assert.equal(client.seen(), '-CLUSTERDOWN');
  }
});

test('a client that connects long after the outage began has no other node, and stays', async () => {
  const { state, pass, connect } = servingNode();
  const old = connect();
  state.canServe = false;
  await pass(60);
  const recent = connect();
  for (const client of [old, recent]) await client.fail();
  assert.deepEqual([old.seen(), recent.seen()], ['-CLUSTERDOWN closed', '-CLUSTERDOWN']);
});

test('a failed client that stays does not end the waits of other clients', async () => {
  const { serving, state, pass, connect } = servingNode();
  state.canServe = false;
  await pass(60);
  const recent = connect();
  await recent.fail();
  await pass(1);
  assert.deepEqual([recent.seen(), serving.endCount], ['-CLUSTERDOWN', 0]);
});

test('a connection stays if the node has recovered since the last check', async () => {
  const { state, pass, connect } = servingNode();
  const client = connect();
  state.canServe = false;
  await pass(outageSeconds);
  state.canServe = true;
  await client.fail();
  assert.equal(client.seen(), '-CLUSTERDOWN');
});
