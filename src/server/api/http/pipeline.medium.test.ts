import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SeededRandom } from '#base';
import type { FindView } from '#state';
import { seedCount, turn, until } from '#testing';
import { FakeCache, viewOf } from '../../test/fake-cache.ts';
import { Client, get, post, start } from '../../test/http.ts';
import type { HttpApiOptions } from './http.ts';

const seed = Number(process.env['HTTP_SEED'] ?? 1);

/** `general` has the keys that the general path has read, which includes all reads of `node:http`. */
async function startCounted(more: (cache: FakeCache) => Partial<HttpApiOptions> = () => ({})) {
  const cache = new FakeCache();
  let general = 0;
  cache.onRead = () => void general++;
  const { port } = await start({ handler: cache, views: () => viewOf(cache), ...more(cache) });
  const store = (key: string, value: string): void =>
    void cache.values.set(key, { value: Buffer.from(value), revision: 1, flags: 0, expiresAtMs: 0 });
  return { cache, client: new Client(port), port, store, general: () => general };
}

test('pipelined reads and writes of small values stay in the fast path, however their bytes are divided', async () => {
  const { client, general, cache } = await startCounted();
  const requests =
    post('a', 'one') +
    get('a') +
    get('none') +
    post('a', 'two') +
    get('a') +
    get('a').replace('GET', 'DELETE') +
    get('a');
  for (let cut = 1; cut < requests.length; cut += 3) {
    client.text = '';
    await turn(1);
    client.send(requests.slice(0, cut));
    await turn(1);
    await client.send(requests.slice(cut)).answers(7);
    assert.deepEqual(client.statuses, [200, 200, 404, 200, 200, 200, 404], `cut at ${cut}`);
    assert.match(client.text, /one[\s\S]*no such key[\s\S]*two/);
  }
  assert.equal(general(), 0);
  const { length } = cache.commands;
  client.text = '';
  for (const byte of requests) client.send(byte);
  await client.answers(7);
  assert.deepEqual(client.statuses, [200, 200, 404, 200, 200, 200, 404]);
  assert.equal(cache.commands.length, length + 3);
});

test('a connection stays in the fast path after a large value, but not if it reads only such values', async () => {
  const { client, general, store } = await startCounted();
  store('small', 'v');
  store('large', 'v'.repeat(10_000));
  const mixed = get('small') + get('large') + get('small');
  client.send(mixed.repeat(20));
  await client.answers(60);
  assert.equal(general(), 20);
  client.send(get('large').repeat(20));
  await client.answers(80);
  assert.equal(general(), 40);
  client.send(get('small').repeat(2));
  await client.answers(82);
  assert.equal(general(), 42);
  assert.deepEqual(client.statuses, new Array<number>(82).fill(200));
});

test('reads that arrived together share one barrier, and a later one waits for its own', async () => {
  const barriers: (() => void)[] = [];
  const { client, store } = await startCounted((cache) => ({
    views: () => new Promise<FindView>((resolve) => barriers.push(() => resolve(viewOf(cache)))),
  }));
  store('k', 'old');
  client.send(get('k').repeat(3));
  await until('they wait', () => barriers.length === 1);
  client.send(get('k').repeat(2));
  await turn(20);
  barriers[0]!();
  await client.answers(3);
  await until('the others wait', () => barriers.length === 2);
  assert.equal(client.statuses.length, 3);
  store('k', 'new');
  barriers[1]!();
  await client.answers(5);
  assert.deepEqual(client.text.match(/old|new/g), ['old', 'old', 'old', 'new', 'new']);
  assert.equal(barriers.length, 2);
});

test('a client that reads no answers is served only until its buffers are full, and later gets all answers', async () => {
  let found = 0;
  const { client, store } = await startCounted((cache) => ({
    views: () => (key) => {
      found++;
      return viewOf(cache)(key);
    },
  }));
  store('k', 'v'.repeat(4_000));
  client.socket.pause();
  const count = 20_000;
  client.send(get('k').repeat(count));
  let before = -1;
  await until('it stands still', async () => {
    const isStill = found > 0 && found === before;
    before = found;
    for (let i = 0; i < 100; i++) await turn(1);
    return isStill;
  });
  assert.ok(found < count / 2, `${found} of ${count} reads were served`);
  let bytes = 0;
  client.socket.removeAllListeners('data').on('data', (chunk) => {
    bytes += chunk.length;
  });
  client.socket.resume();
  await until('all answers are there', () => bytes > count * 4_000 && found === count);
});

test(`pipelines are answered as by node:http (seed ${seed})`, async () => {
  const random = new SeededRandom(seed);
  const one = <Item>(items: readonly Item[]): Item => items[random.below(items.length)]!;
  const usual = [get('a'), get('b'), post('a', 'one'), post('b', 'GET /a HTTP/1.1\r\n\r\n'), post('a', '')];
  const rare = [
    get('a', 'If-None-Match: *\r\n'),
    get('a', 'Connection: close\r\n'),
    get('a').replace('GET', 'HEAD'),
    get('b').replace('GET', 'DELETE'),
    get('a', 'Host: h\r\n'),
    post('c', 'x'.repeat(900)),
    post('a', 'x', 'If-Match: "0"\r\n'),
    post('a', 'continued', 'Expect: 100-continue\r\n'),
    'POST /a HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n',
    'THIS IS NO REQUEST\r\n\r\n',
    get('-/live'),
  ];
  const ask = async (port: number, parts: readonly string[]): Promise<string[]> => {
    const client = new Client(port);
    for (const part of parts) {
      client.send(part);
      await turn(1);
    }
    client.socket.end();
    await client.closed();
    const answers = client.text.split(/(?=HTTP\/1\.1 \d{3})/);
    return answers.map((answer) => {
      const [head = '', ...body] = answer.split('\r\n\r\n');
      const lines = head.toLowerCase().split('\r\n');
      const kept = lines.filter((line) => !/^(?:date|connection|keep-alive):/.test(line)).sort();
      return [...kept, ...body].join('\n');
    });
  };
  const [fast, byNode] = await Promise.all([startCounted(), startCounted()]);
  for (let round = 0; round < seedCount(300, 100); round++) {
    const others = Array.from({ length: random.below(12) }, () => one(random.below(8) === 0 ? rare : usual));
    // The port recognizes HTTP by a valid request line.
    const requests = [one(usual), ...others].join('');
    const cut = random.below(requests.length);
    const actual = await ask(
      fast.port,
      random.below(2) === 0 ? [requests] : [requests.slice(0, cut), requests.slice(cut)],
    );
    // The fast path hands over a request with this header.
    const [, ...expected] = await ask(byNode.port, [get('-/live', 'TE: trailers\r\n') + requests]);
    assert.deepEqual(actual, expected, `${round}: ${JSON.stringify(requests)}`);
    assert.deepEqual(fast.cache.values, byNode.cache.values);
  }
});
