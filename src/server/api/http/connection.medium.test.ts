import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom, silentLogger } from '#base';
import { turn, until } from '#testing';
import { Client, get, post, start } from '../../test/http.ts';

test('pipelined requests are answered in order, and the connection stays open', async () => {
  const { cache, mux, port } = await start();
  const client = new Client(port);
  client.send(post('a', 'one') + get('a') + get('missing') + post('a', 'two') + get('a'));
  await client.answers(5);
  assert.deepEqual(client.statuses, [200, 200, 404, 200, 200]);
  assert.match(client.text, /one[\s\S]*no such key[\s\S]*two/);
  assert.equal(cache.commands.length, 2);
  client.send(get('a'));
  await client.answers(6);
  assert.equal(mux.stats().accepted['http'], 1);
});

test('requests after one that was answered with Connection: close are not executed (RFC 9112 §9.6)', async () => {
  const { cache, port } = await start();
  const tooLong = post('a', 'x'.repeat(1_001));
  const early = new Client(port);
  await early.send(tooLong.slice(0, 100)).answers(1);
  early.send(tooLong.slice(100) + post('a', 'behind'));
  const twice = new Client(port).send(post('a', 'one', 'Host: h\r\n') + post('a', 'behind'));
  for (const [client, status] of [
    [early, 413],
    [twice, 400],
  ] as const) {
    await client.closed();
    assert.deepEqual(client.statuses, [status]);
    assert.match(client.text, /^connection: close\r$/im);
  }
  assert.equal(cache.commands.length, 0);
});

test('a slow answer is sent before the answers of later requests', async () => {
  const { cache, port } = await start();
  let open: () => void = () => {};
  cache.gate = new Promise<void>((resolve) => {
    open = resolve;
  });
  const client = new Client(port);
  client.send(post('a', 'one') + get('-/live'));
  await until('the write waits', () => cache.commands.length === 1);
  assert.equal(client.text, '');
  open();
  await client.answers(2);
  assert.match(client.text, /etag: "1"[\s\S]*\{"live":true\}/i);
});

test('a request that arrives while another is answered is answered too, even if the client ends its side after it', async () => {
  const { cache, port } = await start();
  for (const [behind, status] of [
    [get('a'), 200],
    ['GET /a HT', 400],
  ] as const) {
    const client = new Client(port);
    await client.send(post('a', 'one')).answers(1);
    let open: () => void = () => {};
    cache.gate = new Promise<void>((resolve) => {
      open = resolve;
    });
    const { length } = cache.commands;
    client.send(post('a', 'two'));
    await until('the write waits', () => cache.commands.length > length);
    client.send(behind).socket.end();
    await turn(20);
    open();
    await client.closed();
    assert.deepEqual(client.statuses, [200, 200, status]);
  }
});

test('pipelined writes are applied in order; only reads run concurrently', async () => {
  const { cache, port } = await start();
  const client = new Client(port);
  let reads = 0;
  cache.onRead = () => void reads++;
  for (let i = 0; i < 50; i++) client.send(post('a', `v${i}`) + get('a').replace('GET', 'DELETE'));
  client.send(get('a') + post('a', 'last') + get('a'));
  await client.answers(103);
  assert.deepEqual(client.statuses, [...new Array<number>(100).fill(200), 404, 200, 200]);
  assert.ok(client.text.endsWith('last'));

  let open: () => void = () => {};
  cache.gate = new Promise<void>((resolve) => {
    open = resolve;
  });
  reads = 0;
  client.send(get('a') + get('b') + get('c').replace('GET', 'HEAD'));
  await until('all three are under way', () => reads === 3);
  open();
  await client.answers(106);
});

test('a client that sends requests without reading answers is disconnected, and its pending requests are limited', async () => {
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_: unknown, text?: string) => void warnings.push(String(text)) };
  const { cache, mux, port } = await start({ logger });
  cache.gate = new Promise(() => {});
  let reads = 0;
  cache.onRead = () => void reads++;
  const client = new Client(port);
  client.send(get('k').repeat(1_000));
  await until('some are under way', () => reads === 16);
  client.send(get('k').repeat(5_000));
  await client.closed();
  await until('it is gone', () => mux.stats().open === 0);
  assert.equal(reads, 16);
  assert.deepEqual(warnings, ['closed an HTTP connection with more than 1000 pending requests'], 'the log has it once');
});

test('values for pipelined requests are read only as fast as the client receives them', async () => {
  const { cache, port } = await start();
  cache.values.set('k', { value: Buffer.alloc(1_000_000, 'v'), revision: 1, expiresAtMs: 0, flags: 0 });
  let reads = 0;
  cache.onRead = () => void reads++;
  const client = new Client(port);
  client.socket.pause();
  client.send(get('k').repeat(100));
  // The buffers of the system hold a few values.
  await until('it stands still', async () => {
    const before = reads;
    for (let i = 0; i < 200; i++) await turn(1);
    return reads >= 16 && reads === before;
  });
  assert.ok(reads < 50, `${reads} values were read for a client that reads none`);
  client.socket.resume();
  await until('all are there', () => client.text.length > 100_000_000);
  assert.equal(client.statuses.length, 100);
});

test('a client that ends its side after the request gets its answer', async () => {
  const { cache, port } = await start();
  let open: () => void = () => {};
  cache.gate = new Promise<void>((resolve) => {
    open = resolve;
  });
  const client = new Client(port);
  client.send(post('k', 'abc'));
  client.socket.end();
  await until('it came', () => cache.commands.length === 1);
  setImmediate(open);
  await client.answers(1);
  assert.deepEqual(client.statuses, [200]);
});

test('a client that disconnects while it waits does not affect others', async () => {
  const { cache, mux, port } = await start();
  let open: () => void = () => {};
  cache.gate = new Promise<void>((resolve) => {
    open = resolve;
  });
  const gone = new Client(port);
  gone.send(post('k', 'abc') + get('k'));
  await until('it came', () => cache.commands.length === 1);
  gone.socket.resetAndDestroy();
  await until('it is gone', () => mux.stats().open === 0);
  open();
  const client = new Client(port);
  client.send(get('k'));
  await client.answers(1);
  assert.deepEqual(client.statuses, [200]);
});

test('invalid bytes after a request do not replace its answer', async () => {
  const { cache, port } = await start();
  let open: () => void = () => {};
  cache.gate = new Promise<void>((resolve) => {
    open = resolve;
  });
  const client = new Client(port);
  client.send(`${post('k', 'abc')}THIS IS NO REQUEST\r\n\r\n`);
  await until('the write waits', () => cache.commands.length === 1);
  assert.equal(client.text, '');
  open();
  await client.closed();
  assert.deepEqual(client.statuses, [200, 400]);
});

test('a request that stays incomplete is answered with 408, and its connection is closed', async () => {
  const { mux, port } = await start({ headersTimeoutMs: 100, requestTimeoutMs: 200 });
  const headers = new Client(port);
  headers.send('GET /k HTTP/1.1\r\nHost:');
  const body = new Client(port);
  body.send('PUT /k HTTP/1.1\r\nHost: h\r\nContent-Length: 100\r\n\r\nabc');
  await Promise.all([headers.closed(), body.closed()]);
  assert.deepEqual([...headers.statuses, ...body.statuses], [408, 408]);
  await until('both are gone', () => mux.stats().open === 0);
});

test('after random bytes, the connection is answered or closed, and the server continues to work', async () => {
  const { mux, port } = await start({ headersTimeoutMs: 200, requestTimeoutMs: 400 });
  const random = new SeededRandom(11);
  const words = [
    'GET ',
    'POST ',
    '/k',
    ' HTTP/1.1',
    '\r\n',
    '\n',
    'Host: h',
    'Content-Length: ',
    '7',
    '-1',
    '1e9',
    ': ',
  ];
  words.push(
    'Transfer-Encoding: chunked',
    '\r\n\r\n',
    'ffffffff',
    '0',
    '\0',
    '%',
    '%zz',
    'Expect: 100-continue',
    '\xff',
  );
  words.push(
    'Connection: close',
    'Upgrade: h2c',
    'Connection: Upgrade',
    'If-Match: "1"',
    '?ttl=1',
    ' HTTP/1.1\r\nHost: h\r\n',
  );
  const clients: Client[] = [];
  for (let round = 0; round < 150; round++) {
    const client = new Client(port);
    clients.push(client);
    let text = random.below(4) === 0 ? '' : 'PUT /k HTTP/1.1\r\nHost: h\r\n';
    for (let i = random.below(14); i > 0; i--) text += words[random.below(words.length)];
    for (let at = 0; at < text.length;) {
      const size = 1 + random.below(text.length);
      client.send(text.slice(at, at + size));
      at += size;
    }
    if (random.below(3) > 0) client.socket.end();
    else if (random.below(2) === 0) client.socket.destroy();
  }
  // A complete request keeps its connection open, so the client ends it.
  for (const client of clients) client.socket.end();
  await until('every connection is gone', () => mux.stats().open === 0);
  const client = new Client(port);
  client.send(post('k', 'v') + get('k'));
  await client.answers(2);
  assert.deepEqual(client.statuses, [200, 200]);
});
