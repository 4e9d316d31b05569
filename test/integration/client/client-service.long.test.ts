import assert from 'node:assert/strict';
import { after, before, type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type ContextManager,
  context,
  propagation,
  ROOT_CONTEXT,
  SpanKind,
  type SpanOptions,
  type TracerProvider,
  trace,
} from '@opentelemetry/api';
import { Keyv } from 'keyv';
import { Keyv as Keyv5 } from 'keyv5';
import { realTimers, SeededRandom } from '#base';
import { createCache } from '#bcache';
import { Client, type ClientOptions, ClientStore } from '#client';
import { eventually, until } from '#testing';
import { Cluster, ofCluster } from '../support/harness.ts';
import { type RelayedCall, startRelay } from './call-relay.ts';

/** Tests what a service relies on: the order of calls, `close`, traces and Keyv. */

let cluster: Cluster;
let port: number;

before(async () => {
  cluster = await Cluster.start(1);
  port = cluster.nodes[0]!.rpcPort;
});
after(() => cluster?.destroy());

const connect = (options: Partial<ClientOptions> = {}): Client =>
  new Client({ address: `127.0.0.1:${port}`, discover: false, timeoutMs: 120_000, ...options });
const relayed = async (t: TestContext, onCall: (call: RelayedCall) => unknown): Promise<Client> =>
  connect({ address: await startRelay(t, port, onCall), attemptTimeoutMs: 60_000 });
const upTo = (length: number): number[] => Array.from({ length }, (_, at) => at + 1);

test('a delete is not overtaken by an earlier large set, nor a deletePrefix by a hit in the near cache', async () => {
  await using client = connect({ near: { maxBytes: '1mb' } });
  await client.set('page:near', 'x');
  const results = await Promise.all([
    client.set('page', 'x'.repeat(100_000)),
    client.delete('page'),
    client.get('page'),
  ]);
  assert.deepEqual(results.slice(1), [true, undefined]);
  const read = () => client.get('page:near');
  await eventually('the key is cached', async () => Object.is(await read(), await read()));
  assert.deepEqual(await Promise.all([client.deletePrefix('page:'), read()]), [1, undefined]);
});

test('concurrent calls return what sequential ones would, although a proxy reorders, repeats and refuses them', async (t) => {
  const faults = new SeededRandom(1);
  await using client = await relayed(t, async (call) => {
    if (faults.below(15) === 0) call.refuse();
    await sleep(faults.below(4));
    await call.forward();
  });
  await using reference = connect();
  const program = (one: Client, prefix: string): (() => Promise<unknown>)[] => {
    const random = new SeededRandom(2);
    return upTo(400).map((step) => {
      const [key, other] = [0, 1].map((side) => `${prefix}${side}${random.below(2)}`) as [string, string];
      const value = String(step * 1_000);
      const rare = [
        () => one.get(key),
        () => one.delete(key),
        () => one.getMany([key, other]).then((entries) => entries.map((entry) => entry?.value)),
        () => one.setMany([key, other].map((each) => ({ key: each, value }))).then(Boolean),
        () => one.set(key, value, { ifAbsent: true }).then(Boolean, (error) => error.code),
        () => one.deletePrefix(`${prefix}0`),
      ];
      return (
        rare[random.below(20)] ?? (() => (step % 2 ? one.increment(key, step) : one.set(key, value).then(Boolean)))
      );
    });
  };
  const expected = [];
  for (const call of program(reference, 'sequential:')) expected.push(await call());
  const calls = program(client, 'concurrent:');
  const actual = [];
  while (calls.length > 0) actual.push(...(await Promise.all(calls.splice(0, 100).map((call) => call()))));
  assert.deepEqual(actual, expected);
});

test('a backlog of one key takes few requests, and returns what sequential calls would', async (t) => {
  let requests = 0;
  await using client = await relayed(t, (call) => ++requests && call.forward());
  await using reference = connect();
  const program = (one: Client, key: string): (() => Promise<unknown>)[] =>
    [
      ...upTo(40).map((at) => () => one.set(key, `${100 - at}`).then(Boolean)),
      () => one.set(key, '0', { ifAbsent: true }).catch((error) => error.code),
      ...upTo(40).map((at) => () => one.increment(key, at)),
      ...upTo(40).map(() => () => one.delete(key)),
    ].flatMap((write) => [write, () => one.get(key)]);
  const expected = [];
  for (const call of program(reference, 'unhurried')) expected.push(await call());
  assert.deepEqual(await Promise.all(program(client, 'backlog').map((call) => call())), expected);
  assert.ok(requests < 12, `${requests} requests`);
});

test('a write with an unknown outcome is never applied after a later write of its key', ofCluster, async (t) => {
  for (const remove of ['delete', 'deletePrefix'] as const) {
    const held: RelayedCall[] = [];
    await using client = await relayed(t, (call) => (call.method === 'Set' ? held.push(call) : call.forward()));
    // While an older write runs, the session still accepts the abandoned number.
    const older = client.set('older', 'x');
    const aborting = new AbortController();
    const abandoned = client.set('late', 'stale', { signal: aborting.signal });
    await until('both writes were sent', () => held.length === 2);
    aborting.abort();
    await assert.rejects(abandoned, { code: 'unknown-outcome' });
    await client.delete('unrelated');
    await client[remove]('late');
    await Promise.all([older, ...held.map((call) => call.forward())]);
    assert.equal(await client.get('late'), undefined);
  }
});

test('an aborted write does not let its successor overtake an earlier write that is being retried', async (t) => {
  const held: RelayedCall[] = [];
  await using client = await relayed(t, (call) => (call.method !== 'Set' || held.push(call) > 2) && call.forward());
  const aborting = new AbortController();
  const first = client.set('chain', '1');
  const aborted = client.set('chain', '2', { signal: aborting.signal });
  const last = client.set('chain', '3');
  await until('the first write is sent', () => held.length === 1);
  aborting.abort();
  await assert.rejects(aborted, { code: 'aborted' });
  held[0]!.refuse();
  await until('the first write is retried', () => held.length >= 2);
  await held[1]!.forward();
  assert.ok((await first) < (await last));
  assert.equal(String(await client.get('chain')), '3');
});

test('close completes earlier calls, and immediately ends watches, scans and new calls', async (t) => {
  await using other = connect();
  await other.setMany(upTo(10).map((at) => ({ key: `closing:${at}`, value: 'x' })));
  const client = connect();
  const scan = client.scan('closing:');
  await scan.next();
  const watching = client.watch({ prefix: 'quiet' }).next();
  const deletions = upTo(10).map((at) => client.delete(`closing:${at}`));
  // The time limit must not expire on a slow machine.
  t.mock.method(realTimers, 'setTimeout', () => undefined, { times: 1 });
  const closing = client.close();
  await Promise.all([watching, scan.next(), client.get('k')].map((call) => assert.rejects(call, { code: 'closed' })));
  await closing;
  assert.deepEqual(await Promise.all(deletions), Array(10).fill(true));
});

test('each call is one client span without keys or values, and the server receives its context', async (t) => {
  const spans: object[] = [];
  const startSpan = (name: string, { kind, attributes }: SpanOptions) => {
    const fields: Record<string, unknown> = { name, kind, ...attributes };
    return {
      spanContext: () => ({ spanId: `of-${name}` }),
      setAttribute: (key: string, value: unknown) => (fields[key] = value),
      setAttributes: (more: object) => Object.assign(fields, more),
      setStatus: (status: object) => Object.assign(fields, status),
      end: () => spans.push(fields),
    };
  };
  trace.setGlobalTracerProvider({ getTracer: () => ({ startSpan }) } as unknown as TracerProvider);
  propagation.setGlobalPropagator({
    inject: (context, carrier, { set }) => set(carrier, 'traceparent', trace.getSpanContext(context)!.spanId),
    extract: (context) => context,
    fields: () => [],
  });
  t.after(() => trace.disable());
  const parents: unknown[] = [];
  let lastBody = '';
  const address = await startRelay(t, port, (call) => {
    parents.push(call.headers['traceparent']);
    lastBody = String(call.body);
    return call.forward();
  });
  await using client = connect({ address });
  await client.getMany(['secret', 'other secret']);
  await assert.rejects(client.set('secret', 'value', { ifPresent: true }));
  await assert.rejects(client.delete(''));
  const server = { 'server.address': '127.0.0.1', 'server.port': Number(address.split(':')[1]) };
  const common = { kind: SpanKind.CLIENT, 'db.system.name': 'dcache', ...server };
  assert.deepEqual(spans, [
    { ...common, name: 'getMany', 'db.operation.name': 'getMany', 'db.operation.batch.size': 2 },
    { ...common, name: 'set', 'db.operation.name': 'set' },
    { ...common, name: 'delete', 'db.operation.name': 'delete', 'error.type': 'bad-argument', code: 2 },
  ]);
  assert.deepEqual(parents.filter(Boolean), ['of-getMany', 'of-set', 'of-delete']);

  await Promise.all([client.get('traced'), client.increment('traced'), client.touch('traced', '1h')]);
  assert.deepEqual(spans.at(-1), { ...common, name: 'touch', 'db.operation.name': 'touch' });
  assert.match(lastBody, /traceparent..of-increment.*traceparent..of-touch/s);

  context.setGlobalContextManager({ active: () => ROOT_CONTEXT, disable() {} } as ContextManager);
  t.after(() => context.disable());
  await client.get('outside of any trace');
  assert.equal(spans.length, 6);
});

test('Keyv clears only its own namespace, and nothing if that is not known', async () => {
  await using client = connect();
  const others = ['users', 'users2:a', 'orders:a'];
  await client.setMany(others.map((key) => ({ key, value: 'x' })));
  const options = { namespace: 'users', throwOnErrors: true };
  for (const keyv of [
    new Keyv(new ClientStore(client), options),
    ...[true, false].map((useKeyPrefix) => new Keyv5(new ClientStore(client), { ...options, useKeyPrefix })),
  ] as Keyv[]) {
    await keyv.set('a', 1);
    assert.deepEqual((await keyv.iterator().next()).value, ['a', 1]);
    assert.equal((await keyv.getMany([...upTo(1_100).map(String), 'a'])).at(-1), 1);
    await keyv.clear();
    assert.equal(await keyv.get('a'), undefined);
  }
  for (const useKeyPrefix of [true, false]) {
    const open = () => new Keyv5(new ClientStore(client), { ...options, useKeyPrefix });
    await open().set('a:b', 1);
    assert.deepEqual(await Array.fromAsync(open().iterator!(undefined)), [['a:b', 1]], 'a new store knows the keys');
    assert.match((await open().store.get('users:a:b'))!, /^\{.*\}$/);
    await open().clear();
  }
  const store = new ClientStore(client);
  await assert.rejects(store.clear(), /give Keyv a namespace/);
  const [users] = ['users', 'orders'].map((namespace) => new Keyv5({ store, namespace, throwOnErrors: true }));
  await assert.rejects(users!.clear(), /its own ClientStore/);
  const shared = new ClientStore(client);
  const sharing = ['users', 'carts'].map((namespace) => new Keyv({ store: shared, namespace, throwOnErrors: true }));
  for (const keyv of sharing) await keyv.set('a', 1);
  await sharing[0]!.clear();
  assert.deepEqual(await Promise.all(sharing.map((keyv) => keyv.get('a'))), [undefined, 1]);
  assert.ok((await client.getMany(others)).every(Boolean));
});

test('without useKeyPrefix, Keyv 5 shares its entries with earlier versions', async () => {
  await using client = connect();
  const store = new ClientStore(client);
  const keyv = new Keyv5(store, { namespace: 'earlier', useKeyPrefix: false, throwOnErrors: true });
  await client.set('earlier:a', '{"value":1}');
  assert.equal(await keyv.get('a'), 1);
  assert.deepEqual(await Array.fromAsync(keyv.iterator!(undefined)), [['a', 1]]);
  for (const text of ['not JSON', 'signature:{"value":1}', '{name}', 'text\t\r\t']) {
    await store.set('a', text);
    assert.equal(Buffer.from((await client.get('earlier:a'))!).toString(), text);
    assert.equal(await store.get('a'), text);
  }
  await keyv.set('a', 2);
  assert.deepEqual(await store.getMany(['a']), ['{"value":2}']);
  assert.equal(await store.swap('a', await store.get('a'), '{"value":3}'), true);
  await keyv.clear();
});

test('deletePrefix warns once if a prefix that looks like a pattern matches nothing', async (t) => {
  const warn = t.mock.method(process, 'emitWarning', () => {});
  await using client = connect();
  for (const prefix of ['nothing:', 'user:*', 'user:*']) await client.deletePrefix(prefix);
  assert.equal(warn.mock.callCount(), 1);
});

test('bcache rejects a client as its store, and suggests a ClientStore', async () => {
  await using client = connect();
  await (await createCache({ store: new ClientStore(client) })).close();
  await assert.rejects(createCache({ store: client as never }), /new ClientStore\(client\)/);
});
