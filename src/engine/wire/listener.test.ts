import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { EngineLink } from '../engine-link.ts';
import { FakeEngine, type FakeServer } from '../test/fake-engine.ts';
import type { EngineListener } from './listener.ts';
import { EngineError } from './reply.ts';
import { textOf } from './topology.ts';

/** Returns the list that receives the subscription's messages, and `gap` for each interruption. */
async function subscribe(
  link: EngineLink,
  command: Parameters<EngineListener['subscribe']>[0],
  name: string,
): Promise<string[]> {
  const events: string[] = [];
  await link.listener.subscribe(
    command,
    name,
    (_, message) => events.push(textOf(message)),
    () => events.push('gap'),
  );
  return events;
}

/** Each server sends its port. */
function publish(servers: readonly FakeServer[], channel: string): void {
  for (const server of servers) {
    server.push(`subscribe ${channel}`, 'message', channel, `${server.port}`);
    server.push(`ssubscribe ${channel}`, 'smessage', channel, `${server.port}`);
  }
}

test('an interrupted subscription reports one gap and is restored, until it is cancelled', async (t) => {
  const engine = new FakeEngine(t);
  const [server] = engine.servers;
  const link = await engine.connect([server]);
  const events = await subscribe(link, 'subscribe', 'news');
  publish([server], 'news');
  server.crash();
  await engine.pass(300);
  server.isDown = false;
  await engine.pass(600);
  publish([server], 'news');
  await link.listener.unsubscribe('subscribe', 'news');
  server.disconnect();
  await engine.pass(100);
  assert.deepEqual(events, ['1', 'gap', '1']);
  assert.deepEqual(server.received, ['subscribe news', 'subscribe news', 'unsubscribe news']);
});

test('a subscription reports no gap before it is confirmed, or when the node stops', async (t) => {
  const engine = new FakeEngine(t);
  const [server] = engine.servers;
  const link = await engine.connect([server]);
  const resume = server.freeze();
  const subscribing = subscribe(link, 'subscribe', 'news');
  await engine.pass(50);
  server.disconnect();
  resume();
  const events = await engine.settle(subscribing);
  publish([server], 'news');
  link.client.close();
  await engine.pass(50);
  assert.deepEqual(events, ['1']);
});

test('a subscription that is rejected or times out is not restored later', async (t) => {
  const engine = new FakeEngine(t);
  const [server] = engine.servers;
  const link = await engine.connect([server]);
  server.intercept = (line) => (line === 'subscribe secret' ? new EngineError('NOPERM no access') : undefined);
  await assert.rejects(subscribe(link, 'subscribe', 'secret'), /NOPERM/);
  server.crash();
  await assert.rejects(engine.settle(subscribe(link, 'subscribe', 'late')), { code: 'no-leader' });
  server.isDown = false;
  await engine.pass(600);
  assert.deepEqual(server.received, ['subscribe secret']);
});

test('a subscription leaves a former primary whose connection stays open', async (t) => {
  const engine = new FakeEngine(t);
  const [former, successor, sentinel] = engine.servers;
  Object.assign(sentinel, { role: 'sentinel', primary: former });
  const events = await subscribe(await engine.connect([sentinel]), 'subscribe', 'news');
  sentinel.primary = successor;
  await engine.pass(2_200);
  publish(engine.servers, 'news');
  assert.deepEqual(events, ['gap', '2']);
});

test('a new shard gets the subscriptions to keyspace notifications, and duplicates no other messages', async (t) => {
  const engine = new FakeEngine(t);
  const [first, second] = engine.servers;
  engine.assignSlots([0, 16_383, first]);
  const link = await engine.connect([first]);
  const channels = ['__keyevent@0__:set', 'news'];
  const events = await Promise.all(channels.map((channel) => subscribe(link, 'subscribe', channel)));
  engine.assignSlots([0, 99, second], [100, 16_383, first]);
  await engine.pass(2_200);
  for (const channel of channels) publish(engine.servers, channel);
  assert.deepEqual(events, [['1', '2'], ['1']]);
});

test('a shard channel reports a gap and follows its slot', async (t) => {
  const engine = new FakeEngine(t);
  const [source, target] = engine.servers;
  engine.assignSlots([0, 99, target], [100, 16_383, source]);
  const events = await subscribe(await engine.connect([source]), 'ssubscribe', 'a');
  engine.assignSlots([0, 99, target], [100, 199, source], [200, 16_383, target]);
  source.intercept = (line) => (line === 'ssubscribe a' ? new EngineError('MOVED 15495 engine:2') : undefined);
  source.push('ssubscribe a', 'sunsubscribe', 'a');
  await engine.pass(200);
  publish([target], 'a');
  assert.deepEqual(events, ['gap', '2']);
});
