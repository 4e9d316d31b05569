import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { clientCommands, clientFlags, flagHabits } from '#base';
import { onlyInFullRun, temporaryDirectory } from '#testing';
import { Cluster, clientBin, dcacheBin, run } from '../support/harness.ts';

const folder = temporaryDirectory('dcache-habits-');

/** Runs a line that begins with `dcache` or `dcache-client`. */
function shell(line: string): ReturnType<typeof run> {
  const [program, ...args] = line.split(' ');
  return run(process.execPath, [program === 'dcache' ? dcacheBin : clientBin, ...args], { cwd: folder });
}

test('a habit of Redis, of etcd or of the other program gets our word, and no exit code 0', {
  skip: onlyInFullRun,
}, async () => {
  for (const [line, advice] of [
    ['dcache --maxmemory 100mb', /use --max-bytes$/],
    ['dcache --appendonly yes', /use --in-memory=false$/],
    ['dcache --ttl 1h', /use --default-ttl$/],
    ['dcache --persist', /use --in-memory=false$/],
    ['dcache --dotenv .env', /use --conf$/],
    ['dcache --http 8080', /use --rpc-port to set the port for all protocols$/],
    ['dcache --join a b', /with commas, or repeat the flag$/],
    ['dcache-client increment n -1', /use --by$/],
    ['dcache --get-servers', /a dcache-client flag$/],
    ['dcache set hello world', /dcache-client set$/],
    ['dcache redis.conf', /use --conf$/],
    ['dcache -h 0.0.0.0 --bootstrap', /nothing was done; to set the address, use --serf-addr$/],
    ['dcache dev --requirepass x', /use --password$/],
    ['dcache run --bootstrap -- node', /a server flag/],
    ['dcache run -h localhost node', /nothing was done; to set the address, use --host$/],
    ['dcache-client put a b', /did you mean set\?$/],
    ['dcache-client GET a', /did you mean get\?$/],
    ['dcache-client dev', /dcache dev$/],
    ['dcache-client --endpoints=a:1 get a', /use --addr$/],
    ['dcache-client -h localhost -p 9200 get hello', /nothing was done; to set the address, use --addr$/],
    ['dcache-client set n -V', /nothing was done; if it is a key or a value, put -- before it$/],
    ['dcache-client set n -h', /nothing was done; if it is a key or a value, put -- before it$/],
    ['dcache-client set a b EX 60', /use --ttl$/],
    ['dcache-client set a b NX', /use --if-absent$/],
    ['dcache-client delete --prefix a', /use the command .*delete-prefix PREFIX$/],
    ['dcache-client --scan', /use the command scan$/],
    ['dcache-client scan --pattern a', /redis KEYS PATTERN$/],
    ['dcache-client set n -param', /'-param'; if it is a key or a value, put -- before it$/],
  ] as const) {
    const { code, stderr } = await shell(line);
    assert.match(stderr.trim(), advice, line);
    assert.notEqual(code, 0, line);
  }
});

test('each help fits into 80 columns, and the advice names only flags and commands that exist', async () => {
  const flags = new Map<string, string[]>();
  let commands: string[] = [];
  for (const line of [
    'dcache',
    'dcache run',
    'dcache dev',
    'dcache certificate',
    'dcache-client',
    'dcache-client set',
  ]) {
    const { code, stdout } = await shell(`${line} --help`);
    assert.equal(code, 0, line);
    assert.deepEqual(
      stdout.split('\n').filter(({ length }) => length > 80),
      [],
    );
    flags.set(line, stdout.match(/(?<=^ {2}--)[\w-]+/gm)!);
    if (line === 'dcache-client') commands = /^Commands:\n(.*?)\n\n/ms.exec(stdout)![1]!.match(/(?<=^ {2})[\w-]+/gm)!;
  }
  assert.deepEqual(flags.get('dcache-client')!.sort(), clientFlags.toSorted());
  assert.deepEqual(commands.sort(), [...clientCommands, 'completion'].sort());
  const all = [...flags.values()].flat();
  for (const ours of flagHabits.flatMap(([, names]) => names.split(' ')))
    assert.ok(all.includes(ours.split('=')[0]!), ours);
});

test('ordinary words are no flags, and a key cannot turn the text of an error around', async (t) => {
  const cluster = await Cluster.start(1, ['--resp', '--grpc']);
  t.after(() => cluster.destroy());
  const client = (words: string) => shell(`dcache-client --addr 127.0.0.1:${cluster.nodes[0]!.rpcPort} ${words}`);
  assert.equal((await client('redis HSET size w 640 h 480 json h=1')).code, 0);
  assert.equal((await client('redis HGET size h')).stdout.trim(), '480');
  assert.equal((await client('--key -name')).code, 0);
  assert.equal((await client('get -- -name')).code, 0);
  assert.match((await client('get a\u202eb')).stderr, /key "a\\u202eb" does not exist/);
  assert.match((await client('--timeout 900 status')).stderr, /--timeout has no unit, so it means 900 milliseconds/);
});

test('the server and dcache run give the same warning about a dotenv file', async () => {
  writeFileSync(join(folder, 'a.env'), 'A=1\nDCACHE_MAX_BYTES=64mb\nset DCACHE_FSYNC=always\n');
  const warning = /a\.env line 3: DCACHE_FSYNC has no effect/;
  assert.match((await shell('dcache config --conf a.env')).stderr, warning);
  assert.match((await shell(`dcache run --dotenv a.env -- node --version`)).stderr, warning);
});

test('a configuration file that is nested too deeply says so', async () => {
  const nested = `${'['.repeat(20_000)}${']'.repeat(20_000)}`;
  for (const [name, text] of Object.entries({
    'a.yaml': `id: ${nested}`,
    'a.hcl': `id = ${nested}`,
    'a.json': `{"id":${nested}}`,
    'a.toml': `id = ${nested}`,
  })) {
    writeFileSync(join(folder, name), text);
    const { code, stderr } = await shell(`dcache config --conf ${name}`);
    assert.equal(code, 1, name);
    assert.match(stderr, new RegExp(`^dcache: --conf ${name} .*(nested|deep).*\n$`));
  }
});
