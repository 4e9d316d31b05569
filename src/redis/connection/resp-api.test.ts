import assert from 'node:assert/strict';
import { mock, test } from 'node:test';
import { SeededRandom, utf8 } from '#base';
import { ServingMonitor } from '#protocol/commands';
import { turn } from '#testing';
import { HandNode, type HandSocket, handSocket } from '../test/hand-node.ts';
import type { RespApi } from './resp-api.ts';

async function connect(api: RespApi, ...lines: string[]): Promise<HandSocket> {
  const client = handSocket();
  api.accept(client.socket);
  await client.send(...lines);
  return client;
}

async function outcome({ replies, socket }: HandSocket): Promise<string> {
  await turn(5);
  return `${replies()}${socket.writableEnded ? ' closed' : ''}`.trim();
}

/** Reads wait at their barrier until the returned function is called. */
function holdReads(api: RespApi): () => void {
  const { cache } = api.shared.server;
  const { readStore } = cache;
  let release!: () => void;
  const barrier = new Promise<void>((resolve) => (release = resolve));
  Object.assign(cache, {
    readStore: (...args: Parameters<typeof readStore>) => barrier.then(() => readStore(...args)),
  });
  return release;
}

for (const command of ['WATCH a', 'MULTI'])
  test(`a shutdown waits for a client after ${command}, and serves no new connection after cutting it off`, async () => {
    const api = new HandNode().openApi();
    const client = await connect(api, command);
    const idle = await connect(api, 'PING');
    api.close();
    assert.deepEqual([await outcome(client), await outcome(idle)], ['+OK', '+PONG closed']);
    api.closeIdle();
    assert.equal(await outcome(client), '+OK closed');
    assert.equal(await outcome(await connect(api, 'PING')), 'closed');
  });

test('a shutdown that has cut no transaction off still serves new connections', async () => {
  const api = new HandNode().openApi();
  await connect(api, 'WATCH a', 'UNWATCH');
  assert.equal(await outcome(await connect(api, 'WATCH')), '-ERR');
  api.close();
  api.closeIdle();
  assert.equal(await outcome(await connect(api, 'PING')), '+PONG');
});

test('a WATCH without its reply keeps the connection open, also during the check for stalled commands', async () => {
  const node = new HandNode();
  const api = node.openApi();
  const release = holdReads(api);
  const client = await connect(api, 'WATCH a');
  api.close();
  node.clock.pass(30_000);
  assert.equal(await outcome(client), '');
  release();
  assert.equal(await outcome(client), '+OK');
});

test('a WATCH without its reply counts as a transaction that was cut off', async () => {
  const api = new HandNode().openApi();
  const release = holdReads(api);
  const client = await connect(api, 'WATCH a');
  api.close();
  api.closeIdle();
  release();
  assert.equal(await outcome(client), '+OK closed');
  assert.equal(await outcome(await connect(api, 'PING')), 'closed');
});

test('a pending HTTP request is served after the transaction of another client was cut off', async () => {
  const api = new HandNode().openApi();
  await connect(api, 'WATCH a');
  api.close();
  api.closeIdle();
  const request = handSocket();
  api.acceptHttpRequest(request.socket);
  api.closeIdle();
  await request.send('PING');
  assert.equal(await outcome(request), '+PONG');
});

test('a connection that moves to the next node is not cut off', async () => {
  const api = new HandNode().openApi();
  const client = await connect(api, 'WATCH a');
  const kept: unknown[] = [];
  api.keepConnections((socket) => kept.push(socket));
  api.close();
  api.closeIdle();
  assert.equal(await outcome(client), '+OK');
  assert.deepEqual(kept, [client.socket]);
});

test('a pipeline stores each value once, wherever its connection moves to the next node', async () => {
  for (let seed = 1; seed <= 40; seed++) {
    const random = new SeededRandom(seed);
    const nodes = [new HandNode(), new HandNode()];
    const [oldApi, nextApi] = nodes.map((node) => node.openApi()) as [RespApi, RespApi];
    const { socket, replies } = handSocket();
    oldApi.accept(socket);
    oldApi.keepConnections(() => void turn(random.below(4)).then(() => nextApi.accept(socket)));
    const values = Array.from({ length: 6 }, (_, key) =>
      Array.from({ length: 1 + random.below(random.below(2) ? 3 : 20_000) }, (_, at) => `${key}.${at}`).join(),
    );
    const input = values
      .map((value, key) => `*3\r\n$3\r\nSET\r\n$1\r\n${key}\r\n$${value.length}\r\n${value}\r\n`)
      .join('');
    const ends = [...Array.from({ length: 7 }, () => random.below(input.length)).sort((a, b) => a - b), input.length];
    const moveAt = random.below(ends.length);
    for (const [at, end] of ends.entries()) {
      socket.push(input.slice(ends[at - 1] ?? 0, end));
      if (at === moveAt) oldApi.close();
      await (random.below(3) === 0 ? nodes[0]!.commitAll() : turn(random.below(3)));
    }
    for (let round = 0; round < 4; round++) for (const node of nodes) await node.commitAll();
    assert.equal(replies(), values.map(() => '+OK').join(' '), `seed ${seed}`);
    for (const [key, value] of values.entries()) {
      const stored = nodes.flatMap(({ find }) => find(utf8(`${key}`)) ?? []).map((found) => Buffer.from(found.value));
      assert.ok(
        stored.length === 1 && String(stored[0]) === value,
        `seed ${seed}: key ${key} differs from its request`,
      );
    }
  }
});

/** A node that has not caught up yet. */
function loadingNode() {
  const node = new HandNode();
  const facts = { isCaughtUp: false, whyStuck: undefined as string | undefined };
  const sources = { isCaughtUp: () => facts.isCaughtUp, whyStuck: () => facts.whyStuck };
  const serving = new ServingMonitor({ clock: node.clock, ...sources });
  return { node, facts, serving, api: node.openApi({ serving }) };
}

const fenced = { kind: 'unavailable', reason: 'another cluster serves' } as const;

test('other threads answer commands only while the main thread would run them', () => {
  const { facts, serving, api } = loadingNode();
  let isRequired: boolean | undefined;
  api.onMainThreadRequired((isOn) => (isRequired = isOn));
  assert.equal(isRequired, true);
  facts.isCaughtUp = true;
  serving.checkReady();
  assert.equal(isRequired, false);
  for (const availability of [{ kind: 'electing' }, { ...fenced, kind: 'failing-over' }, fenced] as const) {
    serving.setAvailability(availability);
    assert.equal(isRequired, true, availability.kind);
    serving.setAvailability({ kind: 'normal' });
    assert.equal(isRequired, false);
  }
});

test('every listener is told when CLIENT PAUSE and MONITOR begin and end', async () => {
  const api = new HandNode().openApi();
  const required = [false, false];
  for (const index of required.keys()) api.onMainThreadRequired((isRequired) => (required[index] = isRequired));
  const client = await connect(api);
  for (const [line, isRequired] of [
    ['CLIENT PAUSE 60000 WRITE', true],
    ['CLIENT UNPAUSE', false],
    ['MONITOR', true],
    ['RESET', false],
  ] as const) {
    await client.send(line);
    assert.deepEqual(required, [isRequired, isRequired], line);
  }
});

test('the fast path for GET reads neither a loading nor a fenced node', async () => {
  const { node, facts, serving, api } = loadingNode();
  const view = mock.fn((key: Uint8Array) => node.machine.store.view(key));
  Object.assign(api.shared.server.cache, { views: () => view });
  Object.assign(api.shared.server.accounting, { countGets() {} });
  const get = async (): Promise<string> => outcome(await connect(api, '*2\r\n$3\r\nGET\r\n$1\r\na'));
  assert.equal(await get(), '-LOADING');
  facts.isCaughtUp = true;
  assert.equal(await get(), '$-1');
  serving.setAvailability(fenced);
  assert.equal(await get(), '-LOADING');
  assert.equal(view.mock.callCount(), 1);
});

test('a subscription does not wait for the messages of a stuck node that is also fenced', async () => {
  const { node, facts, serving, api } = loadingNode();
  const { publisher } = api.shared.server;
  publisher.deliver({ kind: 'channel', revision: Number.POSITIVE_INFINITY, channel: utf8('c'), payload: utf8('m') });
  publisher.roundTrip = async () => {};
  const drained = publisher.barrier().then(() => 'drained');
  await turn();
  facts.whyStuck = 'its disk is full';
  serving.setAvailability(fenced);
  node.clock.pass(10);
  assert.equal(await Promise.race([drained, turn()]), 'drained');
});
