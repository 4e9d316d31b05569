import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server as NetServer, type Socket } from 'node:net';
import { afterEach, test } from 'node:test';
import { ServerCredentials } from '@grpc/grpc-js';
import { freePort, turn, until } from '#testing';
import { Client } from './client.ts';
import { Caller } from './connection/caller.ts';
import { type ClientOptions, resolveOptions } from './options/options.ts';
import { certificate, key } from './test/certificate.ts';
import { FakeServer } from './test/fake-server.ts';

/** An empty file. */
async function* nothing(): AsyncGenerator<Uint8Array> {}

const started: { stop(): Promise<void> }[] = [];

afterEach(async () => {
  // Stop clients first, because they would wait for their servers.
  for (const one of started.splice(0).reverse()) await one.stop();
});

/** Starts several servers of one cluster. The first one is the leader. */
async function servers(count: number): Promise<FakeServer[]> {
  const fakes: FakeServer[] = [];
  for (let i = 0; i < count; i++) fakes.push(await new FakeServer(`n${i}`).start());
  for (const fake of fakes) fake.servers = fakes.map((one, at) => one.info(at === 0));
  started.push(...fakes);
  return fakes;
}

async function connect(address: string | string[], options: Partial<ClientOptions> = {}): Promise<Client> {
  const client = new Client({ address, ...options });
  started.push({ stop: () => client.close() });
  if (options.discover === false) return client;
  // A call for one member waits for the check of its address. The fake servers have no status.
  for (const { rpcAddr } of await client.servers())
    await assert.rejects(client.admin.status(rpcAddr), { code: 'unsupported' });
  return client;
}

/** A server that accepts connections and never answers. */
async function mute(): Promise<{ address: string; server: NetServer }> {
  const server = createServer((socket) => socket.on('error', () => {}).resume());
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  started.push({ stop: () => new Promise((resolve) => server.close(() => resolve())) });
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, server };
}

const stampOf = (fake: FakeServer, at = 0) => {
  const { session, sequence, lowestUnanswered, ordered } = fake.sets[at]!.session!;
  return [session, ordered?.sequence ?? sequence, lowestUnanswered].map(Number);
};

test('writes and lease reads go to the leader, other reads to all servers in turn', async () => {
  const [leader, second, third] = (await servers(3)) as [FakeServer, FakeServer, FakeServer];
  const client = await connect(third.address);
  for (let i = 0; i < 6; i++) await client.set('k', 'v');
  assert.equal(leader.sets.length, 6);
  for (let i = 0; i < 6; i++) await client.get('k');
  assert.deepEqual(
    [leader, second, third].map((one) => one.gets),
    [2, 2, 2],
  );
  for (let i = 0; i < 6; i++) await client.get('k', { level: 'lease' });
  assert.equal(leader.gets, 8);
});

test('a repeated write is marked, and is not repeated after the time that the server has announced', async () => {
  const [server] = (await servers(1)) as [FakeServer];
  const client = await connect(server.address);
  server.onSet.push('no-leader', 'unknown-outcome');
  await client.set('k', 'v');
  assert.deepEqual(server.repeatMarks, [false, false, true]);

  server.repeatWindowMs = 1;
  const limited = await connect(server.address, { timeoutMs: 60_000 });
  server.onSet.push('no-leader', 'no-leader');
  await limited.set('k', 'v');
  server.onSet.push('unknown-outcome', 'unknown-outcome', 'unknown-outcome');
  await assert.rejects(limited.set('k', 'v'), { code: 'unknown-outcome' });
});

test('a write without a response is sent to another server with the same stamp', async () => {
  const [leader, second] = (await servers(2)) as [FakeServer, FakeServer];
  const client = await connect(leader.address);
  leader.onSet.push('break');
  await client.set('k', 'v');
  assert.equal(leader.sets.length, 1);
  assert.equal(second.sets.length, 1);
  assert.deepEqual(stampOf(second), stampOf(leader));
});

test('a server that does not answer is replaced after the attempt timeout, and others are preferred afterwards', async () => {
  const [leader, second] = (await servers(2)) as [FakeServer, FakeServer];
  const client = await connect(leader.address, { attemptTimeoutMs: 1_000 });
  await client.set('k', 'v');
  leader.onSet.push('silence');
  await client.set('k', 'v');
  assert.deepEqual(stampOf(second), stampOf(leader, 1));
  await until('the second is asked first', async () => {
    const before = second.sets.length;
    await client.set('k', 'v');
    if (second.sets.length > before) return true;
    // The test was paused for so long that the first server was used again.
    leader.onSet.push('silence');
    await client.set('k', 'v');
    return false;
  });
});

test('a call that a server certainly did not process is sent to the next one; a refused call is not', async () => {
  const [leader, second] = (await servers(2)) as [FakeServer, FakeServer];
  const client = await connect(leader.address);
  for (const code of ['no-leader', 'stopping'] as const) {
    const before = second.sets.length;
    leader.onSet.push(code);
    await client.set('k', 'v');
    assert.equal(second.sets.length, before + 1, code);
    await client.servers();
  }
  for (const code of ['bad-argument', 'busy', 'full', 'unauthenticated', 'forbidden'] as const) {
    const [one] = (await servers(1)) as [FakeServer];
    const other = await connect(one.address);
    one.onSet.push(code);
    await assert.rejects(other.set('k', 'v'), { code });
    assert.equal(one.sets.length, 1, code);
  }
});

test('if the session has expired, the write is sent once in a new session', async () => {
  const [leader] = (await servers(1)) as [FakeServer];
  const client = await connect(leader.address);
  leader.onSet.push('session-expired');
  await client.set('k', 'v');
  assert.deepEqual(
    [stampOf(leader), stampOf(leader, 1)],
    [
      [1_000, 1, 1],
      [2_000, 1, 1],
    ],
  );
});

test('if the session has expired and the write was sent before, its outcome is unknown', async () => {
  const [leader] = (await servers(1)) as [FakeServer];
  const client = await connect(leader.address);
  leader.onSet.push('unknown-outcome', 'session-expired');
  await assert.rejects(client.set('k', 'v'), { code: 'unknown-outcome' });
  assert.equal(leader.sets.length, 2, 'and it is not sent again under another');
});

test('after a lost response, a refusal is the outcome only if it can only result from applying the write', async () => {
  const [leader] = (await servers(1)) as [FakeServer];
  const client = await connect(leader.address);
  leader.onSet.push('break', 'precondition-failed');
  await assert.rejects(client.set('k', 'v'), { code: 'precondition-failed' });
  leader.onSet.push('break', 'unauthenticated');
  await assert.rejects(client.set('k', 'v'), { code: 'unknown-outcome' });
  leader.onSet.push('break', 'busy');
  await client.set('k', 'v');
  assert.deepEqual(stampOf(leader, 4), stampOf(leader, 6), 'busy after that is asked again');
});

test('without a response in time, a write fails with unknown-outcome and a read with timeout, at the end of its time', async () => {
  const [leader] = (await servers(1)) as [FakeServer];
  const client = await connect(leader.address, { timeoutMs: 1_000 });
  await client.set('k', 'v');
  leader.onSet.push('silence');
  await assert.rejects(client.set('k', 'v'), { code: 'unknown-outcome', message: /may or may not/ });
  leader.onGet.push('silence');
  await assert.rejects(client.get('k'), { code: 'timeout' });
});

test('if no server has ever answered, a call fails early and names the addresses; later, it uses its whole time', async () => {
  const gone = new FakeServer('gone');
  await gone.start();
  const { address } = gone;
  await gone.stop();
  const client = await connect([address, 'no.such.host.invalid:9200'], { discover: false, timeoutMs: 60_000 });
  const message = new RegExp(`^cannot reach any server at ${address}, no\\.such\\.host\\.invalid:9200 \\(.+\\)$`);
  const calls = [client.get('k'), client.set('k', 'v'), client.servers()];
  await Promise.all(calls.map((call) => assert.rejects(call, { code: 'unavailable', message })));

  const [server] = (await servers(1)) as [FakeServer];
  const known = await connect(server.address, { timeoutMs: 1_600 });
  await known.get('k');
  await server.stop();
  await assert.rejects(
    known.get('k'),
    (error: Error) => !message.test(error.message) && !/(no|any) server/.test(error.message),
  );
});

test('one responding address is sufficient beside one that never answers, in any order', async (context) => {
  const { address: silent } = await mute();
  const calls: ((client: Client) => Promise<unknown>)[] = [
    (client) => client.get('k'),
    (client) => client.servers(),
    (client) => client.admin.transferLeadership(),
    (client) => client.admin.restoreSnapshot(nothing()).catch((error) => assert.equal(error.code, 'unsupported')),
    (client) => client.set('k', 'v'),
  ];
  const clients: Client[] = [];
  const cases: Promise<void>[] = [];
  for (const first of [0, 1])
    for (const options of [{}, { discover: false }, { discover: false, timeoutMs: 4_000 }])
      for (const call of calls) {
        const [good] = (await servers(1)) as [FakeServer];
        // The first address is selected at random.
        const draw = context.mock.method(Math, 'random', () => first / 1_000_000 + 1e-9);
        const client = new Client({ address: [silent, good.address], ...options });
        draw.mock.restore();
        clients.push(client);
        cases.push(
          call(client).then(() => {
            assert.ok(good.gets + good.transfers + good.sets.length <= 1, 'nothing is done twice');
          }),
        );
      }
  try {
    await Promise.all(cases);
  } finally {
    await Promise.all(clients.map((client) => client.close()));
  }
});

test('without a leader, a call that needs one reports this, and a late local read does not', async () => {
  const fakes = (await servers(2)) as [FakeServer, FakeServer];
  for (const fake of fakes) fake.servers = fakes.map((one) => one.info(false));
  const [first, second] = fakes;
  const client = await connect(first.address, { timeoutMs: 400 });
  const leaderless = { code: 'unavailable', reason: 'no-leader', message: /no leader.*n0, n1.*[Nn]othing was changed/ };
  for (const fake of fakes) {
    fake.onGet.push('no-leader', 'silence', 'silence');
    fake.onOpen.push('silence', 'silence');
  }
  await assert.rejects(client.get('k'), leaderless);
  await assert.rejects(client.set('k', 'v'), leaderless);
  for (const fake of fakes) fake.onGet.splice(0, 9, 'silence');
  await assert.rejects(client.get('k', { level: 'local' }), { code: 'timeout', reason: undefined });
  assert.equal(first.sets.length + second.sets.length, 0);
});

test('the search for the leader ends with the timeout of the call or its signal', async () => {
  for (const reason of ['time', 'signal', 'close'] as const) {
    const [one] = (await servers(1)) as [FakeServer];
    const client = await connect(one.address);
    const aborting = new AbortController();
    one.onServers.push('silence');
    one.onTransfer.push('not-leader');
    one.onGet.push('not-leader');
    const { signal } = aborting;
    const options = { signal, timeoutMs: reason === 'time' ? 300 : 60_000 };
    const calls = [client.get('k', options), client.admin.transferLeadership('n', options)];
    const code = { time: 'not-leader', signal: 'aborted', close: 'closed' }[reason];
    const ends = calls.map((call) => assert.rejects(call, { code }));
    await until('the servers are asked for', () => one.pendingServers > 0);
    if (reason === 'signal') aborting.abort();
    if (reason === 'close') await client.close();
    await Promise.all(ends);
    if (reason === 'close') continue;
    // If the earlier request had been cancelled, this would have happened before this call, on the same connection.
    await client.get('k');
    assert.equal(one.pendingServers, 1, 'its answer was not waited for');
  }
});

test('a call that must not be repeated is not sent if there is too little time, so that its outcome is known', async () => {
  const [one] = (await servers(1)) as [FakeServer];
  const client = await connect(one.address, { timeoutMs: 450 });
  one.onTransfer.push('no-leader', 'silence');
  await assert.rejects(client.admin.transferLeadership(), { code: 'unavailable', reason: 'no-leader' });
  assert.equal(one.transfers, 1);
});

test('a snapshot is requested from a responding server, and one that stops answering ends it in time', async () => {
  const gone = await new FakeServer('gone').start();
  const { address } = gone;
  await gone.stop();
  const client = await connect([address, address], { discover: false, timeoutMs: 60_000 });
  const refused = { code: 'unavailable', reason: 'refused', message: /cannot reach any server/ };
  await assert.rejects(client.admin.saveSnapshot().next(), refused);
  await assert.rejects(client.admin.restoreSnapshot(nothing()), refused);

  const { address: silent } = await mute();
  const waiting = await connect(silent, { discover: false, timeoutMs: 200 });
  await assert.rejects(waiting.admin.saveSnapshot().next(), { code: 'unavailable', reason: 'no-answer' });
  const patient = await connect(silent, { discover: false, timeoutMs: 60_000 });
  const aborting = new AbortController();
  const { signal } = aborting;
  const calls = [
    patient.get('k', { signal }),
    patient.set('k', 'v', { signal }),
    patient.servers({ signal }),
    patient.admin.status(undefined, { signal }),
    patient.admin.status(silent, { signal }),
    patient.admin.leave('n', { signal }),
    patient.admin.saveSnapshot({ signal }).next(),
    patient.admin.restoreSnapshot(nothing(), { signal }),
  ];
  setImmediate(() => aborting.abort());
  await Promise.all(calls.map((call) => assert.rejects(call, { code: 'aborted' })));
});

test('a member can leave even if the first server does not know it yet', async () => {
  const [fresh, leader, third] = (await servers(3)) as [FakeServer, FakeServer, FakeServer];
  fresh.servers = [fresh.info(), leader.info(true)];
  leader.servers = [fresh.info(), leader.info(true), third.info()];
  const client = await connect(fresh.address);
  await client.admin.leave(third.name);
  assert.deepEqual([fresh.leaves, leader.leaves, third.leaves], [0, 0, 1]);
  // A name that is not in the list may be that of a lost node, so the leader decides.
  leader.onLeave.push('not-found');
  await assert.rejects(client.admin.leave('nobody'), { code: 'not-found' });
  assert.deepEqual([fresh.leaves, leader.leaves, third.leaves], [0, 1, 1]);
});

test('close ends a connection on which the server has sent nothing', async () => {
  const { address, server } = await mute();
  const opened = once(server, 'connection');
  const client = await connect(address, { discover: false, timeoutMs: 60_000 });
  const read = assert.rejects(client.get('k'), { code: 'closed' });
  const [socket] = (await opened) as [Socket];
  await Promise.all([client.close(), read, once(socket, 'close')]);
});

test('an aborted write has an unknown outcome if it was sent, otherwise it fails with aborted', async () => {
  const [leader] = (await servers(1)) as [FakeServer];
  const client = await connect(leader.address);
  await client.set('k', 'v');
  const aborting = new AbortController();
  leader.onSet.push('silence');
  const write = client.set('k', 'v', { signal: aborting.signal });
  await until('the write is there', () => leader.sets.length === 2);
  aborting.abort();
  await assert.rejects(write, { code: 'unknown-outcome' });
  await assert.rejects(client.set('k', 'v', { signal: aborting.signal }), { code: 'aborted' });
  assert.equal(leader.sets.length, 2);
});

test('write numbers increase by one, and the server may forget answered writes', async () => {
  const [leader] = (await servers(1)) as [FakeServer];
  const client = await connect(leader.address);
  await Promise.all(Array.from({ length: 20 }, (_, at) => client.set(`k${at}`, 'v')));
  await client.set('k', 'v');
  assert.equal(leader.sessions, 1, 'all writes share one session');
  const numbers = leader.sets.map((_, at) => stampOf(leader, at)[1]!);
  assert.deepEqual(
    numbers.toSorted((a, b) => a - b),
    Array.from({ length: 21 }, (_, at) => at + 1),
  );
  assert.deepEqual(stampOf(leader, 20), [1_000, 21, 21]);
});

test('writes of one key are sent singly and in order if Batch is not implemented', async () => {
  const [leader] = (await servers(1)) as [FakeServer];
  const client = await connect(leader.address);
  assert.deepEqual(await Promise.all(['a', 'b', 'c', 'd'].map((value) => client.set('k', value))), [1, 2, 3, 4]);
});

test('writes above the limit of concurrent ones wait for their turn', async () => {
  const [leader] = (await servers(1)) as [FakeServer];
  const client = await connect(leader.address, { maxPendingWrites: 2 });
  await client.set('k', 'v');
  leader.onSet.push('silence', 'silence');
  const impatient = (key: string): Promise<unknown> =>
    client.set(key, 'v', { timeoutMs: 300 }).catch((error) => error.code);
  const waiting = [impatient('a'), impatient('b')];
  const late = client.set('k', 'v', { timeoutMs: 100 });
  const next = client.set('k', 'v');
  await assert.rejects(late, {
    code: 'unavailable',
    message: /2 calls in flight.*nothing was sent/,
  });
  assert.equal(leader.sets.length, 3);
  assert.deepEqual(await Promise.all(waiting), ['unknown-outcome', 'unknown-outcome']);
  assert.equal(typeof (await next), 'number');
});

test('if a session cannot be opened in time, only the waiting write fails', async () => {
  const [leader] = (await servers(1)) as [FakeServer];
  const client = await connect(leader.address, { attemptTimeoutMs: 400 });
  leader.onOpen.push('silence');
  const patient = client.set('k', 'v');
  await assert.rejects(client.set('k', 'v', { timeoutMs: 100 }), {
    code: 'unavailable',
    message: /nothing was written/,
  });
  assert.equal(typeof (await patient), 'number');
  assert.equal(leader.sets.length, 1);
});

test('if a write times out while its session is being opened, it fails with the reason of the session', async () => {
  const caller = new Caller(resolveOptions({ address: '127.0.0.1:1' }));
  started.push({ stop: async () => caller.close() });
  let fail: (error: Error) => void = () => {};
  const opening = new Promise<void>((_, reject) => {
    fail = reject;
  });
  const limit = caller.limit({ timeoutMs: 10 }, true);
  const heard = assert.rejects(caller.waitForSession(opening, limit, limit.deadlineMs), /^Error: why$/);
  // The opening ends later than the write, because it also looks for the reason of its failure.
  await until('the time of the write is over', () => performance.now() > limit.deadlineMs + 20);
  fail(new Error('why'));
  await heard;
  const never = new Promise<void>(() => {});
  const hurried = caller.limit({ timeoutMs: 10 }, true);
  const late = { code: 'unavailable', message: /nothing was written/ };
  await assert.rejects(caller.waitForSession(never, hurried, hurried.deadlineMs + 10_000), late);
});

test('the client finds the new leader, and closes the connection to a server that has left', async () => {
  const [old, next] = (await servers(2)) as [FakeServer, FakeServer];
  const client = await connect([next.address]);
  await client.set('k', 'v');
  assert.equal(old.sets.length, 1);
  for (const one of [old, next]) one.servers = [next.info(true)];
  await client.servers();
  await client.set('k', 'v');
  assert.equal(next.sets.length, 1);
  await until('the old one is let go', () => old.connections === 0);
});

test('with discover set to false, only the given addresses are used', async () => {
  const [leader, second] = (await servers(2)) as [FakeServer, FakeServer];
  const client = await connect(second.address, { discover: false });
  await client.set('k', 'v');
  await client.get('k');
  assert.equal(leader.sets.length + leader.gets + leader.connections, 0);
});

test('close ends every connection and every call', async () => {
  const [leader] = (await servers(1)) as [FakeServer];
  const client = await connect(leader.address);
  leader.onGet.push('silence');
  const read = client.get('k');
  await until('the read is there', () => leader.gets > 0);
  const closing = client.close();
  await assert.rejects(read, { code: 'closed' });
  await closing;
  await until('every connection is closed', () => leader.connections === 0);
  await assert.rejects(client.set('k', 'v'), { code: 'closed' });
});

test('each call contains the token, and TLS is used if it is configured', async () => {
  const pair = { private_key: Buffer.from(key), cert_chain: Buffer.from(certificate) };
  const fake = await new FakeServer('n', ServerCredentials.createSsl(null, [pair])).start();
  started.push(fake);
  const tls = { ca: certificate, serverName: 'dcache.test' };
  const client = await connect(fake.address, { tls, token: 'secret', discover: false });
  await client.get('k');
  assert.deepEqual(fake.tokens, ['Bearer secret']);
  const stranger = await connect(fake.address, { tls: true, discover: false, timeoutMs: 500 });
  await assert.rejects(stranger.get('k'), { code: 'unavailable' });
});

test('an error names the invalid option and its valid values', () => {
  const refused = (options: Partial<ClientOptions>, message: RegExp): void => {
    assert.throws(() => new Client({ address: 'h:1', ...options }), { name: 'TypeError', message });
  };
  refused({ address: [] }, /address is empty; it must be the host:port/);
  refused({ address: 'h' }, /address is "h"; it must be the host:port/);
  refused({ address: ['h:1', 'h:70000'] }, /"h:70000"/);
  refused({ timeoutMs: 0 }, /timeoutMs is 0; it must be an integer from 1/);
  refused({ maxPendingWrites: 5_000 }, /from 1 to 4000/);
  refused({ token: 'a b' }, /token .*; it must be/);
  refused({ tls: { cert: 'x' } }, /tls\.cert and tls\.key must be set together/);
});

test('too many keys are refused before anything is sent', async () => {
  const [server] = (await servers(1)) as [FakeServer];
  const client = await connect(server.address);
  const keys = Array.from({ length: 1_025 }, (_, at) => `k${at}`);
  for (const [call, message] of [
    [() => client.getMany(keys), /keys has 1025 elements; the limit is 1024/],
    [() => client.setMany(keys.map((key) => ({ key, value: '' }))), /entries has 1025 elements/],
    [async () => client.watch({ keys }), /keys has 1025 elements/],
  ] as [() => Promise<unknown>, RegExp][])
    await assert.rejects(call, { name: 'TypeError', message });
  assert.deepEqual([server.gets, server.sets.length], [0, 0]);
});

test('the types refuse options that exclude each other', async () => {
  const [server] = (await servers(1)) as [FakeServer];
  const client = await connect(server.address);
  // @ts-expect-error A write has one condition.
  await assert.rejects(client.set('k', 'v', { ifAbsent: true, ifPresent: true }), { name: 'TypeError' });
  // @ts-expect-error As above.
  await assert.rejects(client.delete('k', { ifPresent: true, ifRevision: 1 }), { name: 'TypeError' });
  // @ts-expect-error A watch has a prefix or keys.
  assert.throws(() => client.watch({ prefix: 'p', keys: ['k'] }), { name: 'TypeError' });
  await client.set('k', 'v', { ifAbsent: false, ifPresent: true, ttlMs: 1_000 });
  const found: { readonly name: string } | undefined = await client.getJson<{ readonly name: string }>('k');
  assert.equal(found, undefined);
});

test('a write that close interrupts between two attempts has an unknown outcome', async () => {
  const [server] = (await servers(1)) as [FakeServer];
  const client = await connect(server.address, { timeoutMs: 60_000 });
  server.onSet.shift = () => (server.sets.length === 1 ? 'unknown-outcome' : 'no-leader');
  const failed = assert.rejects(client.set('k', 'v'), { code: 'unknown-outcome' });
  await until('the write was repeated', () => server.sets.length > 1);
  await Promise.all([client.close(), failed]);
});

test('without waitForReady, calls fail during an outage, also behind calls that wait, and the client reconnects by itself', async (t) => {
  const [server] = (await servers(1)) as [FakeServer];
  const front = createServer((socket) => server.take(socket));
  t.after(() => front.close());
  const port = await freePort();
  await once(front.listen(port, '127.0.0.1'), 'listening');
  const client = await connect(`127.0.0.1:${port}`, { discover: false, waitForReady: false, timeoutMs: 3_600_000 });
  server.onGet.push('no-leader', 'break', 'no-leader');
  await client.get('k');
  const failure = { code: 'unavailable', message: /waitForReady is false/ };
  for (const hasPatientCall of [true, false]) {
    front.close();
    server.breakAll();
    const patient = hasPatientCall && client.set('k', 'v', { waitForReady: true });
    await assert.rejects(client.get('k'), failure);
    for (const call of [() => client.set('other', 'v'), () => client.deletePrefix('p'), () => client.scan().next()])
      await assert.rejects(Promise.race([call(), turn()]), failure);
    await once(front.listen(port, '127.0.0.1'), 'connection');
    await patient;
    await until('calls succeed again', () =>
      client.get('k').then(
        () => true,
        () => false,
      ),
    );
  }
});

test('empty batches need no server, a promise is not JSON, and the cause of an error has the fields of a gRPC error', async () => {
  const client = await connect(`127.0.0.1:${await freePort()}`, { discover: false, timeoutMs: 100 });
  assert.deepEqual([await client.getMany([]), await client.setMany([])], [[], []]);
  await assert.rejects(client.setJson('k', Promise.resolve(1)), /await it first/);
  let cause = await client.get('k').catch((error) => error);
  while (cause.name === 'ClientError') cause = cause.cause;
  assert.deepEqual([cause.code, { ...cause.metadata.getMap() }], [14, {}]);
});

test('the size of the near cache may have a unit', () => {
  assert.equal(resolveOptions({ address: 'h:1', near: { maxBytes: '64mb' } }).near?.maxBytes, 2 ** 26);
  assert.throws(() => resolveOptions({ address: 'h:1', near: { maxBytes: 'much' } }), /near.maxBytes is "much"/);
});

test('a call under the fake nextTick of Jest does not block the client', async () => {
  const [server] = (await servers(1)) as [FakeServer];
  const client = await connect(server.address);
  await turn();
  const { nextTick } = process;
  process.nextTick = Object.assign(() => {}, { clock: {} });
  const faked = client.get('k');
  process.nextTick = nextTick;
  await Promise.all([faked, client.set('k', 'v')]);
});

test('without waitForReady, the calls that were sent to a frozen server do not wait for their timeout', async () => {
  const [server] = (await servers(1)) as [FakeServer];
  const times = { timeoutMs: 3_600_000, attemptTimeoutMs: 3_600_000 };
  const client = await connect(server.address, { discover: false, waitForReady: false, ...times });
  await client.set('k', 'v', { waitForReady: true });
  for (const behaviours of [server.onGet, server.onSet, server.onServers])
    behaviours.push(...Array(1_000).fill('silence'));
  await Promise.all([
    assert.rejects(client.get('other'), { code: 'unavailable', message: /waitForReady is false/ }),
    assert.rejects(client.set('k', 'v'), { code: 'unknown-outcome' }),
  ]);
});
