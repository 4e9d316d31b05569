import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { HandClock, turn, until } from '#testing';
import { Client, post, start } from '../../test/http.ts';
import { ClientResources } from '../client-resources.ts';

test('a body may arrive in chunks of any size', async () => {
  const { cache, port } = await start();
  const whole =
    'POST /k HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n4;x=y\r\ndefg\r\n0\r\n\r\n';
  for (const size of [1, 5, 1_000]) {
    const client = new Client(port);
    for (let at = 0; at < whole.length; at += size) {
      client.send(whole.slice(at, at + size));
      await turn(1);
    }
    await client.answers(1);
    assert.deepEqual(client.statuses, [200]);
    assert.equal(Buffer.from(cache.values.get('k')!.value).toString(), 'abcdefg');
    cache.values.clear();
  }
});

test('with Expect: 100-continue, a client is told to continue, or at once that its body is too large', async () => {
  const { cache, port } = await start();
  const client = new Client(port);
  client.send('PUT /k HTTP/1.1\r\nHost: h\r\nContent-Length: 3\r\nExpect: 100-continue\r\n\r\n');
  await client.answers(1);
  assert.deepEqual(client.statuses, [100]);
  client.send('abc');
  await client.answers(2);
  assert.deepEqual(client.statuses, [100, 200]);
  const large = new Client(port);
  large.send('PUT /k HTTP/1.1\r\nHost: h\r\nContent-Length: 1001\r\nExpect: 100-continue\r\n\r\n');
  await large.answers(1);
  assert.deepEqual(large.statuses, [413]);
  assert.equal(cache.commands.length, 1);
});

test('a value of exactly the limit is stored, and one byte more is 413, with and without Content-Length', async () => {
  const { cache, port } = await start();
  const chunked = (body: string): string =>
    `PUT /k HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n${body.length.toString(16)}\r\n${body}\r\n0\r\n\r\n`;
  for (const [request, status] of [
    [post('k', 'x'.repeat(1_000)), 200],
    [chunked('x'.repeat(1_000)), 200],
    [post('k', 'x'.repeat(1_001)), 413],
    [chunked('x'.repeat(1_001)), 413],
  ] as const) {
    const client = new Client(port);
    client.send(request);
    await client.answers(1);
    assert.deepEqual(client.statuses, [status]);
    if (status === 413) assert.match(client.text, /at most 1000 are allowed \(--max-value-bytes\)/);
  }
  assert.equal(cache.commands.length, 2);
});

test('a client that sends a body far above the limit can still read the error', async () => {
  const { cache, port } = await start();
  for (let round = 0; round < 5; round++) {
    const client = new Client(port);
    client.send(`PUT /k HTTP/1.1\r\nHost: h\r\nContent-Length: 4000000\r\n\r\n`);
    for (let i = 0; i < 40; i++) client.send(new Uint8Array(100_000));
    await client.closed();
    assert.deepEqual(client.statuses, [413], String(client.error));
  }
  assert.equal(cache.commands.length, 0);
});

test('a body that ends before its Content-Length is not stored', async () => {
  const { cache, mux, port } = await start();
  const half = new Client(port);
  half.send('PUT /k HTTP/1.1\r\nHost: h\r\nContent-Length: 10\r\n\r\nabc');
  half.socket.end();
  await half.closed();
  assert.deepEqual(half.statuses, [400]);
  const reset = new Client(port);
  await once(reset.socket, 'connect');
  reset.send('PUT /k HTTP/1.1\r\nHost: h\r\nContent-Length: 10\r\n\r\nabc');
  await until('it came', () => mux.stats().accepted['http'] === 2);
  reset.socket.resetAndDestroy();
  const chunked = new Client(port);
  chunked.send('PUT /k HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n5\r\nabc');
  chunked.socket.end();
  await chunked.closed();
  await until('all are gone', () => mux.stats().open === 0);
  assert.deepEqual(cache.commands, []);
});

test('a request with an Upgrade header whose body breaks off is answered at once', async () => {
  const { cache, port } = await start();
  const upgrade = 'Connection: upgrade\r\nUpgrade: h2c\r\n';
  const whole = new Client(port).send(post('whole', 'v', upgrade));
  await whole.answers(1);
  assert.deepEqual(whole.statuses, [200], 'a whole one is a request like any other');
  for (const rest of ['Content-Length: 30\r\n\r\nabc', 'Transfer-Encoding: chunked\r\n\r\nno chunk\r\n']) {
    const client = new Client(port).send(`POST /k HTTP/1.1\r\nHost: h\r\n${upgrade}${rest}`);
    client.socket.end();
    await client.closed();
    assert.deepEqual(client.statuses, [400]);
  }
  assert.deepEqual([...cache.values.keys()], ['whole']);
});

test('stalled uploads keep their memory until other clients need it', async () => {
  const clock = new HandClock();
  const resources = new ClientResources({ maxBytes: 10_000, clock });
  const { cache, port } = await start({ resources });
  const head = 'POST /slow HTTP/1.1\r\nHost: h\r\nTE: trailers\r\nContent-Length: 1000\r\n\r\n';
  const stalled = Array.from({ length: 40 }, () => new Client(port).send(head + 'x'.repeat(999)));
  await until('all have been read', () => resources.requests.usedBytes >= 39_960);
  // A request that arrives completely needs no room. `TE` makes the server read it like any other body.
  const other = new Client(port).send(post('other', 'y'.repeat(600), 'TE: trailers\r\n'));
  await other.answers(1);
  assert.deepEqual(other.statuses, [200]);
  const thin = new Client(port).send(head + 'x'.repeat(500));
  await until('it has been read', () => resources.requests.usedBytes >= 40_460);
  for (let sent = 500; sent < 1_000; sent += 50) {
    thin.send('x'.repeat(50));
    await turn(5);
    clock.pass(1_000);
  }
  await thin.answers(1);
  assert.deepEqual(thin.statuses, [200], 'a slow client that continues to send is served');
  await until('stalled ones are refused', () => stalled.some(({ statuses }) => statuses.length > 0));
  const refused = stalled.filter(({ statuses }) => statuses.length > 0);
  assert.match(refused[0]!.text, /^HTTP\/1\.1 503 .*retry-after: 1\r\n.*--client-memory.*nothing was done/s);
  assert.equal(cache.commands.length, 2);
});

test('uploads that need more memory than there is wait for each other, and all succeed', async () => {
  const resources = new ClientResources({ maxBytes: 5_000 });
  const { cache, port } = await start({ resources });
  const clients = Array.from({ length: 50 }, (_, at) =>
    new Client(port).send(
      `POST /k${at} HTTP/1.1\r\nHost: h\r\nTE: trailers\r\nContent-Length: 1000\r\n\r\n${'x'.repeat(400)}`,
    ),
  );
  await until('all have begun', () => resources.requests.usedBytes >= 20_000);
  for (const client of clients) client.send('x'.repeat(600));
  await Promise.all(clients.map((client) => client.answers(1)));
  assert.ok(clients.every(({ statuses }) => statuses[0] === 200));
  assert.equal(cache.values.size, 50);
  assert.equal(resources.requests.usedBytes, 0);
});
