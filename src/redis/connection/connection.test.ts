import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '#base';
import { DcacheError, manyItems } from '#protocol/commands';
import { turn } from '#testing';
import { HandNode, type HandSocket } from '../test/hand-node.ts';

test('a session command waits for the steps before it, and the replies keep their order', async () => {
  const node = new HandNode();
  const { send, replies } = node.connect();
  await send('SET a 1', 'SELECT 1', 'GET a', 'SELECT 0', 'GET a');
  assert.equal(replies(), '');
  await node.commit();
  assert.equal(replies(), '+OK +OK $-1 +OK 1');
});

test('an error of admission waits for the reply before it', async () => {
  const node = new HandNode();
  const { send, replies } = node.connect();
  await send('INCR a', 'NOSUCH', 'INCR a');
  assert.equal(replies(), '');
  await node.commit();
  assert.equal(replies(), ':1 -ERR :2');
});

test('a client that has ended its side gets all replies, and then the end', async () => {
  const node = new HandNode();
  const { socket, send, replies } = node.connect();
  await send('INCR a', 'PING', 'INCR a');
  socket.push(null);
  await node.commit();
  assert.equal(socket.writableEnded, false);
  await node.commit();
  assert.deepEqual([replies(), socket.writableEnded], [':1 +PONG :2', true]);
});

test('after QUIT, no command is admitted', async () => {
  const node = new HandNode();
  const { socket, send, replies } = node.connect();
  await send('QUIT', 'INCR a');
  assert.deepEqual([replies(), node.entries, socket.writableEnded], ['+OK', 0, true]);
});

test('the writes of a client that is gone are applied, but no item is taken for it', async () => {
  const node = new HandNode();
  const { socket, send } = node.connect();
  await send('RPUSH q a', 'PING', 'RPUSH q b', 'BLPOP q 0', 'RPUSH q c');
  socket.destroy();
  await turn();
  await node.commitAll();
  assert.equal(node.find(utf8('q'))!.collection!.size, 2);
});

test('the writes that a client has sent before it could know of a failure are refused', async () => {
  const node = new HandNode();
  const { send, replies } = node.connect();
  await send('INCR a', 'PING');
  await send('INCR b', 'GET b');
  await node.fail(new DcacheError('unknown-outcome', 'lost'));
  await turn(5);
  assert.equal(replies(), '-UNKNOWN +PONG -CLUSTERDOWN $-1');
  await send('INCR b');
  await node.commit();
  assert.match(replies(), /:1$/);
});

test('a node announces a write with very many arguments before it builds the entry', async () => {
  const node = new HandNode();
  const { socket, send, replies } = node.connect();
  await send('SADD few a b');
  assert.equal(node.announcements, 0);
  socket.push(`*${manyItems + 2}\r\n$4\r\nSADD\r\n${'$1\r\na\r\n'.repeat(manyItems + 1)}`);
  await turn(5);
  await node.commitAll();
  assert.deepEqual([node.announcements, replies()], [1, ':2 :1']);
});

test('the replies to a pipeline of subscriptions wait for one confirmation of the other nodes', async () => {
  const node = new HandNode();
  const confirmations: (() => void)[] = [];
  const confirm = (): Promise<void> => new Promise((resolve) => confirmations.push(resolve));
  Object.assign(node.server.relay, { confirm, links: { others: () => [2] } });
  Object.assign(node.server, { remoteSubscribers: { feed: { sendInSteps: () => [] } } });
  const { send, replies } = node.connect();
  await send('SUBSCRIBE first', 'SUBSCRIBE second');
  await send('UNSUBSCRIBE first');
  assert.deepEqual([replies(), confirmations.length], ['', 1]);
  confirmations[0]!();
  await turn();
  assert.match(replies(), /subscribe first :1 .*subscribe second :2$/);
  confirmations[1]!();
  await turn();
  assert.match(replies(), /unsubscribe first :1$/);
});

test('a write behind a GET that waits for its barrier counts as new input', async () => {
  const node = new HandNode();
  node.server.cache.views = async () => node.find as never;
  const { connection, send, socket } = node.connect();
  await send('SET a 1');
  await node.commit();
  node.clock.pass(60_000);
  socket.push('*2\r\n$3\r\nGET\r\n$1\r\nb\r\nSET a 2\r\n');
  await turn(10);
  assert.deepEqual(node.droppable, [true, true]);
  // An earlier time would make the write look delayed by an outage that ended long ago.
  assert.equal(connection.client.caller!.sentAtMs, node.clock.monotonicMs());
});

test('each group of a pipeline begins a new wait, until the client has left', async () => {
  const node = new HandNode();
  const { connection, send, socket } = node.connect();
  const caller = connection.client.caller!;
  await send('SET a 1', 'PING', 'SET b 1', 'PING', 'SET c 1');
  node.clock.pass(100);
  await node.commit();
  const secondGroupAtMs = node.clock.monotonicMs();
  assert.equal(caller.sentAtMs, secondGroupAtMs);
  socket.push(null);
  await turn(5);
  node.clock.pass(100);
  await node.commit();
  assert.deepEqual([caller.sentAtMs, caller.leftAtMs], [secondGroupAtMs, secondGroupAtMs]);
});

const increments = (count: number): string[] => Array<string>(count).fill('INCR a');

/** Lets a client act on a new node, and returns the depth to which it has lowered the limit. */
async function depthAfter(act: (client: HandSocket, node: HandNode) => Promise<unknown>): Promise<number> {
  const node = new HandNode();
  const limit = node.server.resources.pipelineLimit;
  const halve = limit.halve.bind(limit);
  let { depth } = limit;
  limit.halve = () => {
    halve();
    depth = limit.depth;
  };
  await act(node.connect(), node);
  await turn(2);
  await node.commitAll();
  return depth;
}

test('a client that leaves a backlog after waiting for a second halves the pipelines, and its writes still run', async () => {
  for (const [waitMs, count, expected] of [
    [1_000, 16, 128],
    [999, 16, 256],
    [1_000, 7, 256],
  ] as const) {
    const depth = await depthAfter(async ({ send, socket, replies }, node) => {
      await send(...increments(count));
      node.clock.pass(waitMs);
      socket.push(null);
      await node.commitAll();
      assert.match(replies(), new RegExp(`:${count}$`));
    });
    assert.equal(depth, expected, `${count} commands and ${waitMs} ms`);
  }
});

test('the limit grows while a backlog runs, and ends with the last backlog', async () => {
  const node = new HandNode();
  const limit = node.server.resources.pipelineLimit;
  const { send, socket } = node.connect();
  await send(...increments(64));
  node.clock.pass(1_000);
  socket.push(null);
  await turn(2);
  const lowered = limit.depth;
  await node.commit();
  await node.commit();
  const grown = limit.depth;
  await node.commitAll();
  await node.connect().send(...increments(2));
  assert.deepEqual([lowered, grown, limit.depth], [128, 130, 256]);
});

test('a reset after a late reply counts as a timeout, unless the client may have left before its first reply', async () => {
  const resetAfter = (earlierReplies: number, waitMs: number) =>
    depthAfter(async ({ send, socket }, node) => {
      await send('PING');
      for (let count = 0; count < earlierReplies; count++) {
        await send('INCR a');
        await node.commit();
      }
      await send(...increments(320));
      node.clock.pass(waitMs);
      await node.commit();
      socket.destroy();
    });
  assert.deepEqual(
    [await resetAfter(3, 1_000), await resetAfter(3, 999), await resetAfter(2, 1_000), await resetAfter(0, 1_000)],
    [128, 256, 256, 256],
  );
});

test('the replies of overlapping batches do not show that a client has waited', async () => {
  const depth = await depthAfter(async ({ send, socket }, node) => {
    // Batches overlap only after input has arrived on a busy connection.
    await send('INCR a');
    await send('INCR a');
    await node.commit();
    for (let count = 0; count < 4; count++) {
      await send('INCR a');
      assert.equal(node.pending.length, 2);
      await node.commit();
    }
    await send(...increments(320));
    node.clock.pass(1_000);
    await node.commit();
    socket.destroy();
  });
  assert.equal(depth, 256);
});

test('a client that is blocked, has turned replies off, or has half-closed its connection early does not time out', async () => {
  for (const first of ['BLPOP q 0', 'CLIENT REPLY OFF', undefined]) {
    const depth = await depthAfter(async ({ send, socket }, node) => {
      await send('PING');
      if (first) await send(first);
      await send(...increments(20));
      if (!first) socket.push(null);
      await turn(2);
      node.clock.pass(5_000);
      socket.destroy();
    });
    assert.equal(depth, 256, first);
  }
});
