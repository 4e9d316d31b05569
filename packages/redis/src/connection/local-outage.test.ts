/** A node whose outage the other nodes do not share closes the connections that it has failed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timeoutScale } from '@dcache/base';
import { DcacheError, type ErrorCode } from '@dcache/protocol/commands';
import { turn } from '@dcache/testing';
import { HandNode, handSocket } from '#test/hand-node.js';
import type { RespApiOptions } from './resp-api.js';

/** The seconds without a leader after which a node sends clients away. */
const outageSeconds = 3 * timeoutScale + 2;

function servingNode(options: Partial<RespApiOptions> = {}) {
  const node = new HandNode();
  const state = { canServe: true };
  const api = node.openApi({ canServe: () => state.canServe, pollLocalOutage: () => true, ...options });
  node.clock.pass(1_000);
  const pass = async (seconds: number): Promise<void> => {
    node.clock.pass(seconds * 1_000);
    await turn(5);
  };
  const connect = () => {
    const { socket, send, replies } = handSocket();
    api.accept(socket);
    const fail = async (code: ErrorCode = 'no-leader'): Promise<void> => {
      await send('SET a 1');
      await node.fail(new DcacheError(code, 'why'));
      await turn(10);
    };
    return { send, fail, seen: () => `${replies()}${socket.writableEnded ? ' closed' : ''}`.trim() };
  };
  return { node, state, pass, connect };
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

test('no connection closes if the outage is shared, or the node is embedded', async () => {
  for (const options of [{ pollLocalOutage: () => false }, { outage: { checkTransient: () => false } as never }]) {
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

test('a connection stays if the node has recovered since the last check', async () => {
  const { state, pass, connect } = servingNode();
  const client = connect();
  state.canServe = false;
  await pass(outageSeconds);
  state.canServe = true;
  await client.fail();
  assert.equal(client.seen(), '-CLUSTERDOWN');
});
