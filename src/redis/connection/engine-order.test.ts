/** How a connection runs its commands and subscriptions on an engine. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DcacheError, type RespReply } from '#protocol/commands';
import { turn } from '#testing';
import type { RespEngine } from '../command/command.ts';
import type { ReplyReservation } from '../node/resources.ts';
import { textOf } from '../syntax/arguments.ts';
import { HandNode, handSocket } from '../test/hand-node.ts';

const largeReply = new Uint8Array(100_000).fill(120);

/** The engine replies when the test calls `reply`. There is no memory for a large reply until `freeMemory`. */
function setUp({ isCluster }: { readonly isCluster: boolean }) {
  const node = new HandNode();
  const sent: string[] = [];
  const pending = new Map<string, (result: RespReply | Error) => void>();
  const wait = (line: string): Promise<RespReply> =>
    new Promise((resolve, reject) => {
      sent.push(line);
      pending.set(line, (result) => (result instanceof Error ? reject(result) : resolve(result)));
    });
  const parts: Partial<RespEngine> = {
    ...{ isCluster, databases: 1, handles: ({ kind, name }) => kind !== 'session' || name === 'publish' },
    run: (_, args) => wait(args.map(textOf).join(' ')),
    transact: async (queue) => [await wait(`MULTI ${queue[0]!.args.map(textOf).join(' ')}`)],
    revisionsOf: async (keys) => keys.map(() => 0),
    listen: async (_, name, isWanted) => void (isWanted && (await wait(name))),
  };
  const engine = parts as RespEngine;
  let freeMemory!: () => void;
  const hasMemory = new Promise<void>((resolve) => (freeMemory = resolve));
  const { resources } = node.server;
  const isPostponed = new RangeError('no memory');
  const reservation: ReplyReservation = {
    ...resources.createReservation(resources.responses.open(() => {})),
    tryReserve: (bytes) => bytes < largeReply.length,
    read: (read) =>
      read(() => {
        throw isPostponed;
      }).catch((error) => (error === isPostponed ? hasMemory.then(() => read(() => {})) : Promise.reject(error))),
  };
  const api = node.openApi({ engine, resources: { ...resources, createReservation: () => reservation } });
  const connect = () => {
    const client = handSocket();
    api.accept(client.socket);
    return client;
  };
  const reply = (line: string, result: RespReply | Error = 1): Promise<void> => {
    pending.get(line)!(result);
    return turn(5);
  };
  return { engine, sent, connect, reply, freeMemory, resources };
}

test('a slow shard delays no later commands, but a command without keys runs alone', async () => {
  const { sent, connect, reply } = setUp({ isCluster: true });
  const client = connect();
  await client.send('INCR a');
  await client.send('INCR b', 'DBSIZE', 'INCR c');
  await reply('INCR b', 2);
  assert.deepEqual([sent, client.replies()], [['INCR a', 'INCR b'], '']);
  await reply('INCR a');
  assert.deepEqual([sent.slice(2), client.replies()], [['DBSIZE'], ':1 :2']);
});

test('a large reply is sent and frees its memory while later reads of its group are still running', async () => {
  const node = new HandNode();
  const reply = new Uint8Array(200_000).fill(120);
  const run: RespEngine['run'] = (_, [, key]) =>
    textOf(key!) === 'a' ? Promise.resolve(reply) : new Promise(() => {});
  const engine = { ...setUp({ isCluster: false }).engine, run };
  const { resources } = node.server;
  let heldBytes = 0;
  const createReservation: typeof resources.createReservation = (share) => ({
    ...resources.createReservation(share),
    isHeld: true,
    tryReserve: (bytes) => {
      heldBytes += bytes;
      return true;
    },
    release: () => (heldBytes = 0),
  });
  const client = handSocket();
  node.openApi({ engine, resources: { ...resources, createReservation } }).accept(client.socket);
  await client.send('GET a', 'GET b');
  await turn(5);
  assert.deepEqual([client.replies().length, heldBytes], [reply.length, 0]);
});

test('without shards, a pipeline is sent in groups, and no write overtakes one that has failed', async () => {
  const { sent, connect, reply } = setUp({ isCluster: false });
  const client = connect();
  await client.send('INCR a', 'GET a', 'DBSIZE');
  await client.send('INCR b');
  await reply('INCR a', new DcacheError('no-leader', 'the engine is down'));
  for (const line of ['GET a', 'DBSIZE']) await reply(line);
  assert.deepEqual(sent, ['INCR a', 'GET a', 'DBSIZE']);
  assert.match(client.replies(), /^-CLUSTERDOWN :1 :1 -/);
});

test('a lost shard does not fail the rest of a pipeline', async () => {
  const { connect, reply } = setUp({ isCluster: true });
  const client = connect();
  await client.send('INCR a', 'FLUSHDB');
  await reply('INCR a', new DcacheError('no-leader', 'the shard is down'));
  await reply('FLUSHDB');
  assert.equal(client.replies(), '-CLUSTERDOWN :1');
});

test('a read whose reply does not fit is repeated before any later write', async () => {
  const { sent, connect, reply, freeMemory } = setUp({ isCluster: true });
  const client = connect();
  await client.send('GET a');
  await reply('GET a', largeReply);
  await client.send('INCR a');
  freeMemory();
  await turn(5);
  assert.deepEqual(sent, ['GET a', 'GET a']);
  await reply('GET a');
  await client.send('INCR b');
  assert.deepEqual(sent.slice(2), ['INCR a', 'INCR b']);
});

test('when memory runs out, neither a write nor a read followed by a write is repeated', async () => {
  const { sent, connect, reply, freeMemory } = setUp({ isCluster: true });
  await connect().send('GET a', 'GETDEL a');
  for (const line of ['GET a', 'GETDEL a']) await reply(line, largeReply);
  freeMemory();
  await turn(5);
  assert.deepEqual(sent, ['GET a', 'GETDEL a']);
});

test('a subscriber is disconnected after a gap or an outage, so that it subscribes again, but not after a rejection', async () => {
  const { engine, connect, reply } = setUp({ isCluster: false });
  const results = {
    gap: 1,
    other: 1,
    outage: new DcacheError('no-leader', 'down'),
    rejected: new DcacheError('bad-argument', 'no'),
  };
  const clients = [];
  for (const [channel, result] of Object.entries(results)) {
    clients.push(connect());
    await clients.at(-1)!.send(`SUBSCRIBE ${channel}`);
    await reply(channel, result);
  }
  engine.onGap('channel', 'gap');
  await turn(5);
  assert.deepEqual(
    clients.map(({ socket }) => socket.writableEnded),
    [true, false, true, false],
  );
  assert.deepEqual([clients[2]!.replies(), clients[3]!.replies()], ['', '-ERR']);
});

test('consecutive messages are sent together, after the writes before them', async () => {
  const { sent, connect, reply } = setUp({ isCluster: true });
  await connect().send('INCR a', 'PUBLISH news 1', 'PUBLISH news 2', 'INCR b');
  assert.deepEqual(sent, ['INCR a']);
  await reply('INCR a');
  assert.deepEqual(sent.slice(1), ['PUBLISH news 1', 'PUBLISH news 2']);
});

test('XREAD runs alone only if it can block', async () => {
  const { sent, connect } = setUp({ isCluster: false });
  await connect().send('XREAD STREAMS a 0', 'XREAD STREAMS b 0', 'xread block 0 streams c 0');
  assert.deepEqual(sent, ['XREAD STREAMS a 0', 'XREAD STREAMS b 0']);
});

test('pipelined transactions and XREADGROUP run one at a time, so that their replies fit in memory', async () => {
  for (const lines of [['MULTI', 'LPOP a 1000', 'EXEC'], ['XREADGROUP GROUP g c STREAMS a >']]) {
    const { sent, connect, reply } = setUp({ isCluster: false });
    await connect().send(...lines, ...lines);
    assert.equal(sent.length, 1);
    await reply(sent[0]!);
    assert.equal(sent.length, 2);
  }
});

test('no write overtakes a transaction that has failed', async () => {
  const { sent, connect, reply } = setUp({ isCluster: false });
  const client = connect();
  await client.send('INCR a', 'MULTI', 'INCR b', 'EXEC');
  await client.send('INCR c');
  await reply('INCR a');
  await reply('MULTI INCR b', new DcacheError('no-leader', 'the engine is down'));
  assert.deepEqual([sent.length, client.replies()], [2, ':1 +OK +QUEUED -CLUSTERDOWN -CLUSTERDOWN']);
});

test('a transaction with watched keys waits for earlier commands, because it uses another connection', async () => {
  const { sent, connect, reply } = setUp({ isCluster: false });
  await connect().send('WATCH a', 'INCR a', 'MULTI', 'INCR b', 'EXEC');
  await turn(5);
  assert.deepEqual(sent, ['INCR a']);
  await reply('INCR a');
  assert.deepEqual(sent, ['INCR a', 'MULTI INCR b']);
});

test('a read before a write fails if its reply exceeds the memory for clients', async () => {
  const { connect, reply, resources } = setUp({ isCluster: true });
  const client = connect();
  await client.send('GET a', 'INCR a');
  Object.defineProperty(resources.responses, 'usedBytes', { value: resources.responses.maxBytes + 1 });
  await reply('GET a', largeReply);
  await reply('INCR a');
  assert.equal(client.replies(), '-BUSY :1');
});
