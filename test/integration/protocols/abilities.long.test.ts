import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { Client } from '#client';
import { type Answer, Cluster, clientBin, http, type Node, run } from '../support/harness.ts';

let cluster: Cluster;

before(async () => {
  cluster = await Cluster.start(3);
});

after(() => cluster.destroy());

const addressOf = (node: Node): string => `127.0.0.1:${node.rpcPort}`;

function cli(...args: string[]): Promise<{ code: number | null; stdout: string; stderr: string }> {
  return run(process.execPath, [clientBin, '--addr', cluster.nodes.map(addressOf).join(), ...args]);
}

async function keysOf(client: Client, prefix: string): Promise<string[]> {
  const keys = new Set<string>();
  for await (const { key } of client.scan(prefix)) keys.add(Buffer.from(key).toString());
  return [...keys].sort();
}

test('the client increments, touches, lists and deletes by prefix, and stores JSON', async () => {
  await using client = new Client({ address: cluster.nodes.map(addressOf) });
  assert.equal(await client.increment('n'), 1);
  assert.equal(await client.increment('n', -11, { ttlMs: 1_000 }), -10);
  assert.equal(await client.increment('n', 2n ** 62n), 2n ** 62n - 10n);
  await assert.rejects(client.increment('n', 2n ** 62n + 10n), {
    code: 'precondition-failed',
    message: /overflow a 64-bit/,
  });
  assert.equal((await client.getEntry('n'))?.ttlMs, undefined, 'an entry that is there keeps its time');
  await client.set('text', 'x');
  await assert.rejects(client.increment('text'), {
    code: 'precondition-failed',
    message: /not a decimal 64-bit integer/,
  });

  await client.set('t', 'v', { ttlMs: 60_000 });
  assert.equal(await client.touch('t', 3_600_000), true);
  const { ttlMs = 0, value } = (await client.getEntry('t'))!;
  assert.ok(ttlMs > 60_000 && Buffer.from(value).toString() === 'v');
  assert.equal(await client.touch('t', Number.POSITIVE_INFINITY), true);
  assert.equal((await client.getEntry('t'))?.ttlMs, undefined);
  assert.equal(await client.touch('missing', 1), false);

  const keys = Array.from({ length: 2_500 }, (_, at) => `p:${at}`).sort();
  for (let at = 0; at < keys.length; at += 1_000)
    await client.setMany(keys.slice(at, at + 1_000).map((key) => ({ key, value: '' })));
  await client.set('q:1', '');
  assert.deepEqual(await keysOf(client, 'p:'), keys);
  assert.equal(await client.deletePrefix('p:'), keys.length);
  assert.deepEqual(await keysOf(client, 'p:'), []);
  assert.deepEqual(await keysOf(client, ''), ['n', 'q:1', 't', 'text']);
  assert.throws(() => client.scan(5 as never), TypeError);
  await assert.rejects(client.deletePrefix(''), { code: 'bad-argument' });

  await client.setJson('j', { a: [1, null] });
  assert.deepEqual(await client.getJson('j'), { a: [1, null] });
  assert.equal(await client.getJson('missing'), undefined);
  await assert.rejects(client.getJson('text'), { code: 'bad-argument', message: /not valid JSON/ });
});

test('HTTP can increment, touch, return the time to live, and read, list and delete many keys', async () => {
  const ask = async (method: string, path: string, options?: Parameters<typeof http>[3]): Promise<Answer> => {
    const { rpcPort } = cluster.nodes[path.length % 3]!;
    return http(rpcPort, method, path, options);
  };
  const keyed = { headers: { 'idempotency-key': 'one' } };
  for (let tries = 0; tries < 2; tries++) assert.equal((await ask('POST', '/h:n?add=5&ttl=1h', keyed)).text, '5');
  const sum = await ask('POST', '/h:n?add=-7');
  assert.deepEqual([sum.status, sum.text], [200, '-2']);
  const found = await ask('GET', '/h:n');
  assert.equal(found.headers.etag, sum.headers.etag);
  const leftMs = Number(found.headers['dcache-ttl']);
  assert.ok(leftMs > 3_000_000 && leftMs <= 3_600_000, `${leftMs}`);
  assert.equal((await ask('POST', '/h:n?touch=none')).status, 200);
  assert.equal((await ask('HEAD', '/h:n')).headers['dcache-ttl'], undefined);
  assert.equal((await ask('POST', '/h:missing?touch=1m')).status, 404);
  assert.equal((await ask('POST', '/h:n?add=1', { headers: { 'if-match': '"1"' } })).status, 412);

  await ask('PUT', '/h:%2B%20%FF', { body: 'x' });
  const many = JSON.parse((await ask('GET', '/-/values?key=h:n&key=h:%2B+%FF&key=no')).text);
  assert.deepEqual(
    many.values.map(({ key, value }: { key: string; value: string | null }) => [key, value]),
    [
      ['h:n', Buffer.from('-2').toString('base64')],
      ['h:%2B%20%FF', Buffer.from('x').toString('base64')],
      ['no', null],
    ],
  );
  const { keys, cursor } = JSON.parse((await ask('GET', '/-/keys?prefix=h:')).text);
  assert.deepEqual(keys.map(({ key }: { key: string }) => key).sort(), ['h:%2B%20%FF', 'h:n']);
  assert.equal(cursor, undefined);

  await ask('PUT', '/h:text', { body: 'x' });
  const refused: [status: number, method: string, path: string, options?: Parameters<typeof http>[3]][] = [
    [409, 'POST', '/h:text?add=1'],
    [400, 'POST', '/h:n?add=1.5'],
    [400, 'POST', '/h:n?add=1&touch=1m'],
    [400, 'POST', '/h:n?touch=0'],
    [400, 'POST', '/h:n?add=1', { body: 'x' }],
    [400, 'PUT', '/h:n?add=1'],
    [400, 'GET', '/-/values'],
    [400, 'GET', '/-/keys?prefx=h'],
    [400, 'GET', '/-/keys?prefix=a&prefix=b'],
    [400, 'GET', '/-/keys?cursor=5-other'],
    [400, 'DELETE', '/-/keys'],
    [405, 'POST', '/-/keys?prefix=h:'],
  ];
  for (const [status, method, path, options] of refused) {
    const answer = await ask(method, path, options);
    assert.equal(answer.status, status, `${method} ${path}: ${answer.text}`);
  }
  assert.deepEqual(JSON.parse((await ask('DELETE', '/-/keys?prefix=h:')).text), { deleted: 3 });
  assert.deepEqual(JSON.parse((await ask('DELETE', '/-/keys?prefix=h:')).text), { deleted: 0 });
});

test('the command line has commands for these operations', async () => {
  assert.deepEqual(await cli('increment', 'c', '--by', '-5'), { code: 0, stdout: '-5\n', stderr: '' });
  assert.equal((await cli('--json', 'increment', 'c')).stdout, '{"key":"c","value":"-4"}\n');
  assert.match((await cli('increment', 'c', '--by', 'x')).stderr, /must be a 64-bit integer/);
  assert.equal((await cli('touch', 'c', '1h')).code, 0);
  assert.match((await cli('scan', 'c', '--json')).stdout, /^\{"key":"c","revision":\d+,"ttlMs":3[56]\d{5}\}\n$/);
  assert.equal((await cli('scan', 'c')).stdout, 'c\n');
  assert.equal((await cli('touch', 'missing', 'none')).code, 3);
  assert.equal((await cli('touch', 'c', 'soon')).code, 2);
  assert.equal((await cli('delete-prefix', 'c')).stdout, '1\n');
});

test('each increment is applied once when the leader is killed', async () => {
  await using client = new Client({ address: cluster.nodes.map(addressOf), timeoutMs: 30_000 });
  let count = 0;
  let isOver = false;
  const sums = new Set<number>();
  const work = async (): Promise<void> => {
    while (!isOver) {
      sums.add(await client.increment('once'));
      count++;
    }
  };
  const workers = Array.from({ length: 16 }, work);
  const leader = await cluster.leader();
  await leader.kill();
  const killedAt = count;
  await cluster.leader();
  while (count < killedAt + 200) await client.increment('other');
  isOver = true;
  await Promise.all(workers);
  assert.equal(Buffer.from((await client.get('once'))!).toString(), String(count));
  assert.equal(sums.size, count, 'each heard a sum of its own');
});
