/** Tests that calls on a busy key behave like single calls, although they share a request. */

import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { after, before, type TestContext, test } from 'node:test';
import { Client } from '#client';
import { ClientSession, requestHeaders, unaryCall } from '#grpc/client';
import { cacheServiceV1, v1BatchCall, v1BatchRequest, v1DeleteRequest, v1GetManyRequest } from '#protocol';
import { until } from '#testing';
import { Cluster, http } from '../support/harness.ts';
import { type RelayedCall, startRelay } from './call-relay.ts';

let cluster: Cluster;
let port: number;

before(async () => {
  cluster = await Cluster.start(1, ['--max-value-bytes', '200kb', '--max-bytes', '4mb', '--eviction', 'none']);
  port = cluster.nodes[0]!.rpcPort;
});
after(() => cluster?.destroy());

async function open(t: TestContext, onCall?: (call: RelayedCall) => unknown) {
  const address = onCall ? await startRelay(t, port, onCall) : `127.0.0.1:${port}`;
  return new Client({ address, discover: false, timeoutMs: 60_000, attemptTimeoutMs: 60_000 });
}
const times = <Result>(length: number, call: (at: number) => Result): Result[] =>
  Array.from({ length }, (_, at) => call(at));
const codes = (calls: Promise<unknown>[]): Promise<string[]> =>
  Promise.all(
    calls.map((call) =>
      call.then(
        () => 'ok',
        ({ code }) => code,
      ),
    ),
  );

test('any mix of calls takes one batch, and each call has its own revision and metrics', async (t) => {
  const methods: string[] = [];
  await using client = await open(t, (call) => methods.push(call.method) && call.forward());
  const { signal } = new AbortController();
  const rounds = times(100, (at) =>
    Promise.all([
      client.set('mix', `${at}`, { signal }),
      client.getEntry('mix'),
      client.setMany([
        { key: 'mix', value: 'x', ifPresent: true },
        { key: `mix:${at}`, value: 'x' },
      ]),
      client.touch('mix', '1h'),
    ]),
  );
  const results = await Promise.all(rounds);
  for (const [at, [revision, entry]] of results.entries())
    assert.deepEqual([revision, entry!.revision, Number(entry!.value)], [results[0]![0] + 4 * at, revision, at]);
  assert.deepEqual(methods, ['OpenSession', 'Set', 'Batch']);
  const { text } = await http(port, 'GET', '/-/metrics');
  for (const verb of ['set', 'get', 'set_many', 'touch']) assert.match(text, new RegExp(`_count{.*"${verb}".*} 100\n`));
  assert.match(text, /hit.* 100\n/);
});

test('a batch that moves away from a paused server gets its reads from that server when it resumes', async (t) => {
  let resume = (): void => {};
  const resumed = new Promise<void>((resolve) => (resume = resolve));
  let pausedRelay: number | undefined;
  const relay = (id: number) => (call: RelayedCall) => {
    if (pausedRelay === undefined && call.method === 'Batch') pausedRelay = id;
    if (pausedRelay === id) return call.forward(() => resumed);
    if (call.method !== 'Batch') return call.forward();
    // Both relays lead to the same node. Another node would not have the result of the read.
    call.edit = (message) => {
      const response = cacheServiceV1.batch.responseDeserialize(message);
      response.results[0]!.response = { case: undefined };
      return Buffer.from(cacheServiceV1.batch.responseSerialize(response));
    };
    return call.forward();
  };
  const address = [await startRelay(t, port, relay(1)), await startRelay(t, port, relay(2))];
  await using client = new Client({ address, discover: false, timeoutMs: 60_000, attemptTimeoutMs: 60_000 });
  const [first, read, second] = [client.increment('moved'), client.getJson('moved'), client.increment('moved')];
  assert.deepEqual([await first, await second], [1, 2]);
  resume();
  assert.equal(await read, 1);
});

test('a batch that writes or reads too much is split, and an oversized value fails alone', async (t) => {
  await using client = await open(t);
  const sets = times(12, (at) => client.set('large', `${at}`.padEnd(at === 5 ? 210_000 : 100_000)));
  const reads = times(400, () => Promise.all([client.getJson('large'), client.touch('large', '1h')]));
  assert.deepEqual(
    await codes(sets),
    times(12, (at) => (at === 5 ? 'too-large' : 'ok')),
  );
  assert.deepEqual(
    await Promise.all(reads),
    times(400, () => [11, true]),
  );
});

test('a batched setMany writes nothing if it does not fit into the cache', async (t) => {
  await using client = await open(t);
  await client.set('full:a', 'old');
  await codes(times(100, (at) => client.set(`full:${at}`, 'x'.repeat(50_000))));
  const entries = [
    { key: 'full:a', value: 'new' },
    { key: 'full:b', value: 'x'.repeat(100_000) },
  ];
  const calls = [client.get('full:a'), client.setMany(entries), client.get('full:a')];
  assert.deepEqual([await codes(calls), String(await calls[2])], [['ok', 'full', 'ok'], 'old']);
  await client.deletePrefix('full:');
});

test('reads succeed although the writes of their batch are rejected', async (t) => {
  for (const code of ['forbidden', 'disk-full'] as const) {
    await using client = await open(t, (call) => (/Set|Batch/.test(call.method) ? call.fail(code) : call.forward()));
    const calls = times(4, (at) => (at % 2 ? client.get('denied') : client.set('denied', 'x')));
    assert.deepEqual(await codes(calls), [code, 'ok', code, 'ok']);
  }
});

test('a call that is aborted or times out does not fail the other calls of its batch', async (t) => {
  for (const isSilent of [true, false]) {
    const key = `limits:${isSilent}`;
    const aborting = new AbortController();
    let isDown = true;
    const held: RelayedCall[] = [];
    await using client = await open(t, (call) => {
      if (call.method !== 'Batch' || !isDown) return call.forward();
      aborting.abort();
      return isSilent ? held.push(call) : call.fail('no-leader');
    });
    await client.set(key, '0');
    const first = client.get(key);
    const stopped = [
      client.touch(key, '1h', { signal: aborting.signal }),
      client.increment(key, 1, { timeoutMs: 1_000 }),
    ];
    const patient = client.increment(key, 10);
    const last = client.getJson(key);
    const [aborted, late] = await codes(stopped);
    isDown = false;
    for (const call of held) void call.forward();
    assert.equal(aborted, 'unknown-outcome');
    assert.ok((late === 'unavailable' ? [10] : [10, 11]).includes(await patient), late);
    assert.deepEqual([String(await first), await last], ['0', await patient]);
  }
});

test('a batch is marked as a retry after a lost reply', async (t) => {
  const flags: unknown[] = [];
  await using client = await open(t, (call) => {
    if (call.method !== 'Batch') return call.forward();
    flags.push(cacheServiceV1.batch.requestDeserialize(call.body.subarray(5)).attempt.value);
    return flags.length === 1 ? call.loseReply() : call.forward();
  });
  assert.deepEqual(await Promise.all(times(3, () => client.increment('retried'))), [1, 2, 3]);
  assert.deepEqual(flags, [false, true]);
});

test('a batch that reads too much succeeds after a lost connection, although it can no longer be split', async (t) => {
  let batches = 0;
  await using client = await open(t, (call) =>
    call.method === 'Batch' && batches++ === 0 ? call.loseReply() : call.forward(),
  );
  await client.set('page', 'x'.repeat(200_000));
  const calls = times(50, () => [client.get('page'), client.touch('page', '1h')]).flat();
  assert.deepEqual(new Set(await codes(calls)), new Set(['ok']));
  await client.delete('page');
});

test('a batch that is split counts only the errors that the application gets', async (t) => {
  await using client = await open(t);
  const countErrors = async (): Promise<number> =>
    Number(/errors_total{.*grpc.*too-large.*} (\d+)/.exec((await http(port, 'GET', '/-/metrics')).text)?.[1] ?? 0);
  await client.set('counted', 'x'.repeat(200_000));
  const before = await countErrors();
  const calls = [client.touch('counted', '1h'), client.set('counted', 'x'.repeat(210_000))];
  const reads = times(50, () => [client.get('counted'), client.touch('counted', '1h')]).flat();
  const failures = (await codes([...calls, ...reads])).filter((code) => code !== 'ok');
  assert.deepEqual([failures, (await countErrors()) - before], [['too-large'], 1]);
  await client.delete('counted');
});

test('equal reads between two writes transfer their value once, and each caller gets its own copy', async (t) => {
  const sizes: number[] = [];
  await using client = await open(t, (call) => {
    if (call.method === 'Batch')
      sizes.push(cacheServiceV1.batch.requestDeserialize(call.body.subarray(5)).calls.length);
    return call.forward();
  });
  const getMany = async () => (await client.getMany(['shared']))[0]!.value as Buffer;
  const first = client.set('shared', 'first');
  const groups = times(3, (at) => {
    void client.set('shared', `${at}`);
    return Promise.all([...times(20, () => client.get('shared')), ...times(2, () => getMany())]);
  });
  await first;
  for (const [at, results] of (await Promise.all(groups)).entries())
    for (const value of results) {
      assert.equal(String(value), `${at}`);
      value!.fill(0);
    }
  assert.deepEqual(sizes, [9]);
});

test('while writes are stalled, the reads between them succeed', async (t) => {
  let isStalled = false;
  const held: RelayedCall[] = [];
  await using client = await open(t, (call) => (isStalled && call.method !== 'Get' ? held.push(call) : call.forward()));
  await client.set('stalled', '0');
  isStalled = true;
  const aborting = new AbortController();
  const lost = codes([client.set('stalled', '1', { signal: aborting.signal })]);
  await until('the write has been sent', () => held.length === 1);
  const calls = times(5, (at) =>
    at % 2 ? client.set('stalled', '2', { timeoutMs: 200 * at }) : client.get('stalled', { timeoutMs: 10_000 }),
  );
  const patient = Promise.all([client.increment('stalled', 10), client.getJson('stalled')]);
  aborting.abort();
  const outcomes = [...(await lost), ...(await codes(calls))];
  isStalled = false;
  for (const call of held.toReversed()) await call.forward();
  assert.deepEqual(await patient, [10, 10]);
  assert.deepEqual(outcomes, ['unknown-outcome', 'ok', 'unavailable', 'ok', 'unavailable', 'ok']);
  assert.equal(held.map(({ method }) => method).join(), 'Set,Delete');
});

test('the backlog of a busy key has a memory limit, and close rejects it', async (t) => {
  const client = await open(t, (call) => call.method === 'Get' || call.forward());
  const value = Buffer.alloc(64 * 1_048_576);
  const outcomes = codes([client.get('backlog'), ...times(5, () => client.set('backlog', value))]);
  await client.close();
  assert.deepEqual(await outcomes, [...times(5, () => 'closed'), 'busy']);
});

test('calls after deletePrefix see its effect while its scan is still running', async (t) => {
  const scans: RelayedCall[] = [];
  await using client = await open(t, (call) => (call.method === 'Scan' && scans.push(call) === 1) || call.forward());
  await client.setMany(times(4, (at) => ({ key: `clear:${at}`, value: 'old' })));
  const deleting = client.deletePrefix('clear:');
  await until('the scan has started', () => scans.length === 1);
  assert.equal(await client.get('clear:0'), undefined);
  assert.equal(await client.increment('clear:1'), 1);
  const keys = [];
  for await (const { key } of client.scan('clear:')) keys.push(String(Buffer.from(key)));
  assert.deepEqual([keys, await client.deletePrefix('clear:2')], [['clear:1'], 0]);
  await scans[0]!.forward();
  assert.deepEqual([await deleting, await client.getJson('clear:1')], [4, 1]);
});

test('an oversized or malformed batch is rejected and has no effect', async (t) => {
  await using client = await open(t);
  const session = new ClientSession(connect(port, '127.0.0.1'));
  t.after(() => session.close());
  const method = cacheServiceV1.batch;
  const setup = { session, method, headers: requestHeaders('localhost', false)(method.path) };
  const key = Buffer.from('kept');
  await client.set(key, '1');
  const remove = v1BatchCall('delete', v1DeleteRequest(key, undefined, undefined));
  const stamped = v1DeleteRequest(key, undefined, { session: 1, sequence: 1, lowestUnanswered: 1 });
  const manyKeys = v1BatchCall(
    'getMany',
    v1GetManyRequest(
      times(1_024, () => key),
      undefined,
    ),
  );
  await client.set('wide', 'x'.repeat(100_000));
  const wide = v1BatchCall('getMany', v1GetManyRequest([Buffer.from('wide')], undefined));
  const cases: [(typeof remove)[], RegExp][] = [
    [[], /at least one call/],
    [times(1_025, () => remove), /1025 calls/],
    [[remove, ...times(4, () => manyKeys)], /4097 keys/],
    [[remove, ...times(100, () => wide)], /would read \d+ bytes/],
    [[remove, { ...remove, request: { case: undefined } }], /call 1 .* missing or unsupported request/],
    [[remove, v1BatchCall('delete', stamped)], /call 1 .* own session/],
    [[{ ...remove, metadata: ['name'] }], /call 0 .* without a value/],
  ];
  for (const [calls, details] of cases)
    await assert.rejects(unaryCall(setup, v1BatchRequest(calls, undefined)), { details });
  assert.equal(await client.getJson(key), 1);
});
