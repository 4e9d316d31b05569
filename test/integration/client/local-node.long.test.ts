/** `dcache-client` and Prometheus beside embedded nodes that have no data directory and no fixed port. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { type TestContext, test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { Redis } from 'ioredis';
import { silentLogger } from '#base';
import { registerNode } from '#base/local-nodes';
import { type EmbeddedOptions, type EmbeddedRedis, embedRedis } from '#embedded';
import { freePort, onlyInFullRun } from '#testing';
import { clientBin, run } from '../support/harness.ts';

function application(t: TestContext) {
  const cwd = mkdtempSync(join(tmpdir(), 'dcache-local-'));
  const secret = randomBytes(16).toString('hex');
  const nodes: EmbeddedRedis[] = [];
  t.after(async () => {
    for (const node of nodes.reverse()) await node.stop();
    rmSync(cwd, { recursive: true });
  });
  return {
    cwd,
    secret,
    backup: pathToFileURL(join(cwd, 'backup')).href,
    async start(options: EmbeddedOptions): Promise<EmbeddedRedis> {
      nodes.push(await embedRedis({ secret, drainMs: 0, logger: silentLogger, ...options }));
      return nodes.at(-1)!;
    },
    async client(line: string, env = {}, directory = cwd): Promise<string> {
      const { code, stdout, stderr } = await run(process.execPath, [clientBin, '--timeout=60s', ...line.split(' ')], {
        cwd: directory,
        env: { DCACHE_SECRET: secret, ...env },
      });
      return `${code} ${stdout}${stderr}`;
    },
  };
}

test('the client finds the node of its secret, and never guesses between two', { skip: onlyInFullRun }, async (t) => {
  const { start, client, backup } = application(t);
  const options = { backup, discovery: 'backup', advertise: '127.0.0.1', maxBytes: '64Mi' } as const;
  await start(options);
  const learner = await start(options);
  for (const flags of ['', `--addr 127.0.0.1:${learner.port} `])
    assert.match(await client(`${flags}status`), /^0 .*memory: .* of 64.0 MiB \(0%\)\nbackup lag: [\d.]+ s/s);
  assert.match(await client('backup-list'), /^0 .*latest/s);
  assert.equal((await fetch((await client('ui')).slice(2))).status, 200);
  assert.match(await client('ui', { DCACHE_SECRET: 'of-another-application' }), /^5 .*no embedded node found/);
  await start({});
  const refusal = await client('scan');
  assert.match(refusal, /^1 .*several embedded nodes.*--addr/);
  assert.match(await client(`${/--addr \S+/.exec(refusal)} ui`), /^0 http:/);
  assert.match(await client('scan user:*', { DCACHE_BACKUP: backup }), /^0 .*did you mean 'user:'/);
});

test('the client finds a generated password, and a secret in .env', async (t) => {
  const { start, client, cwd, secret } = application(t);
  const noSecret = { DCACHE_SECRET: '' };
  const { port, password } = await start({ secret: undefined, dataDir: join(cwd, 'data') });
  assert.equal(await client('--data-dir data set key value', noSecret), '0 ');
  assert.match(await client(`--addr localhost:${port} redis GET key`, noSecret), /^0 "?value/);
  const [rpcAddress] = /127\.0\.0\.1:\d+/.exec(await client('--data-dir data servers', noSecret))!;
  assert.match(await client(`--addr ${rpcAddress} get key`, noSecret), /^0 value/);
  assert.match(await client('--data-dir data ui', noSecret), new RegExp(`^0 http://\\S+/-/#token=${password}\n$`));
  await start({ dataDir: join(cwd, 'other') });
  assert.match(await client('--data-dir other status', noSecret), /^1 (?!.*Bearer).*DCACHE_SECRET/);
  writeFileSync(join(cwd, '.env'), `DCACHE_SECRET="${secret}"\n`);
  assert.match(await client('--data-dir other status', noSecret), /^0 /);
});

test('with --addr, the client ignores a crashed node, and does not query others, which may be suspended', async (t) => {
  const { start, client } = application(t);
  const { port } = await start({ secret: undefined });
  let queryCount = 0;
  const other = createServer((socket) => {
    queryCount++;
    socket.destroy();
  });
  await once(other.listen(0, '127.0.0.1'), 'listening');
  t.after(() => other.close());
  const questions = { port: (other.address() as AddressInfo).port, key: 'key' };
  const entry = { pid: process.pid, address: '127.0.0.1:1', cwd: '', dataDir: undefined, backup: undefined };
  const path = await registerNode({ ...entry, questions, proofs: [] });
  t.after(() => rmSync(path!));
  // This node had the same address. Process 1 is always running, and its entry is listed first.
  const crashed = { pid: 1, address: `127.0.0.1:${port}`, questions: { port: await freePort(), key: 'key' } };
  const stalePath = await registerNode({ ...entry, ...crashed, proofs: [] });
  t.after(() => rmSync(stalePath!));
  assert.equal(await client(`--addr localhost:${port} set key value`, { DCACHE_SECRET: '' }), '0 ');
  assert.equal(queryCount, 0);
});

test('the client queries all nodes of a cluster on the loopback interface', async (t) => {
  const { start, client, cwd } = application(t);
  const peers = [`127.0.0.1:${await freePort()}`, `127.0.0.1:${await freePort()}`];
  await Promise.all(peers.map((listen, at) => start({ listen, peers, expect: 2, dataDir: join(cwd, `node-${at}`) })));
  const output = await client('--data-dir node-0 status');
  assert.match(output, /^0 /);
  assert.deepEqual(output.match(/\b(leader|follower)\b/g)?.sort(), ['follower', 'leader'], output);
});

test('the client sends Redis commands, in any database', async (t) => {
  const { start, client } = application(t);
  await start({});
  assert.equal(await client('--db 2 redis -- ZADD a[1] -inf --json -1 ä', {}, '.'), '0 2\n');
  for (const flag of ['--db 1', '-db 1', '--addr=other:1', '--json', '--help'])
    assert.match(await client(`--db 2 redis DEL a[1] ${flag}`, {}, '.'), /^2 .* follows the Redis command/);
  assert.equal(await client('redis --json --db 2 ZRANGE a[1] 0 -1'), '0 ["--json","ä"]\n');
  assert.equal(await client('scan a[ --db 2'), '0 a[1]\n');
  assert.match(await client('--db 2 get missing'), /^3 /);
  assert.match(await client('--db 2 redis GET a[1]'), /^1 dcache-client: WRONGTYPE/);
  assert.match(await client('--db 2 delete-prefix a', {}, '.'), /^2 .*--db applies only to/s);
});

test('the metrics token reads only the metrics, which count each kind of refused write', {
  skip: onlyInFullRun,
}, async (t) => {
  const { start, secret } = application(t);
  await assert.rejects(start({ metricsToken: secret }), /metricsToken.*must differ/);
  const metricsToken = 'the-token-of-prometheus';
  const { port, url } = await start({ http: true, metricsToken, maxBytes: '1mb' });
  const get = (path: string) =>
    fetch(`http://127.0.0.1:${port}${path}`, { headers: { authorization: `Bearer ${metricsToken}` } });
  for (const path of ['/key', '/-/keys', '/-/memory', '/-/overview', '/-/watch', '/-/redis/get/key'])
    assert.equal((await get(path)).status, 403, path);
  const redis = new Redis(url).on('error', () => {});
  t.after(() => redis.disconnect());
  await assert.rejects(redis.auth(metricsToken), /WRONGPASS/);
  const value = 'x'.repeat(100_000);
  await assert.rejects(async () => {
    for (let key = 0; key < 20; key++) await redis.set(`${key}`, value);
  }, /OOM/);
  const refusals = async () =>
    Number(/refused_total\{reason="memory"\} (\d+)/.exec(await (await get('/-/metrics')).text())![1]);
  assert.equal(await refusals(), 1);
  await assert.rejects(redis.eval('redis.call("SET", "k", ARGV[1])', 0, value), /OOM/);
  assert.equal(await refusals(), 2);
  await redis
    .multi()
    .set('k', value)
    .exec()
    .catch(() => {});
  assert.equal(await refusals(), 3);
});

test('the client ignores a node with other data than its variables name', async (t) => {
  const { start, client, backup } = application(t);
  await start({ backup });
  for (const env of [{ DCACHE_BACKUP: `${backup}-staging` }, { DCACHE_DATA_DIR: 'staging' }])
    assert.match(await client('ui', env), /^5 .*ignoring the embedded node at --addr/);
});

test('a write needs proof that the node belongs to this application, and a bulk command names it', async (t) => {
  const { start, client, backup, cwd } = application(t);
  const dataDir = join(cwd, 'data');
  await start({ backup, dataDir });
  symlinkSync(dataDir, join(cwd, 'link'));
  for (const env of [{ DCACHE_BACKUP: backup }, { DCACHE_DATA_DIR: 'link' }])
    assert.match(await client('set k v', env), /^0 /);
  const doubt = /^1 .*may belong to another application.*--data-dir/;
  for (const line of ['delete k', 'redis DEL k', 'redis CONFIG SET maxmemory 1mb', 'backup-restore --replace'])
    assert.match(await client(line), doubt);
  assert.match(await client('delete k', { DCACHE_DATA_DIR: dataDir, DCACHE_BACKUP: `${backup}-staging` }), doubt);
  // This path leads to the data only from the working directory of the node.
  const staging = join(cwd, 'staging', process.cwd());
  mkdirSync(staging, { recursive: true });
  assert.match(await client('delete k', { DCACHE_DATA_DIR: relative('.', dataDir) }, staging), doubt);
  cpSync(join(dataDir, 'dcache.private/owner'), join(cwd, 'copy/dcache.private/owner'));
  assert.match(await client('--data-dir copy delete k'), /^5 .*no embedded node is running/);
  assert.equal(await client('redis GET k'), '0 v\n');
  assert.match(
    await client('delete-prefix k', { DCACHE_BACKUP: backup }),
    /^0 .*delete-prefix against 127.*data in .*backup to/s,
  );
});

test('a write fails if the variables name an embedded node, and a server has the default address', async (t) => {
  const { start, client, cwd } = application(t);
  await start({ dataDir: join(cwd, 'data') });
  // This fails if the port is taken, so that the command can never reach someone else's server.
  const server = createServer((socket) => socket.destroy()).listen(9200, 'localhost');
  await once(server, 'listening');
  t.after(() => server.close());
  for (const variable of ['DCACHE_DATA_DIR', 'DCACHE_DEFAULT_DATA_DIR'])
    assert.match(await client('delete k', { [variable]: 'data' }), /^1 .*a server is listening at the default address/);
  assert.match(await client('--data-dir data set k v'), /^0 /);
});

test('DCACHE_DATA_DIR leads to a node that has registered in another container', async (t) => {
  const { start, client, cwd } = application(t);
  await start({ dataDir: join(cwd, 'data') });
  const registry = join(tmpdir(), `dcache-nodes-${process.getuid?.() ?? 'user'}`);
  for (const name of readdirSync(registry)) if (name.startsWith(`${process.pid}-`)) rmSync(join(registry, name));
  assert.equal(await client('redis SET k v', { DCACHE_DATA_DIR: 'data' }), '0 OK\n');
});
