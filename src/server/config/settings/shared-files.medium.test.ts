// biome-ignore-all lint/suspicious/noTemplateCurlyInString: configuration files name variables in this way.
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { homedir, hostname } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '#testing';
import { loadConfiguration } from './config.ts';
import { toOptions } from './effective.ts';

const folder = temporaryDirectory('dcache-shared-');

/** The settings that are given, and the warnings as one text. */
async function read(
  name: string,
  text: string,
  environment = {},
  ...flags: string[]
): Promise<[Record<string, unknown>, string]> {
  writeFileSync(join(folder, name), text);
  const { effective, warnings } = await loadConfiguration(['--conf', join(folder, name), ...flags], environment, '1');
  toOptions(effective);
  const given = effective.filter(({ source }) => source !== 'default');
  return [Object.fromEntries(given.map(({ setting, written }) => [setting.name, written])), warnings.join('\n')];
}

test('in a file of several programs, the section dcache has the settings', async () => {
  for (const [name, text] of Object.entries({
    'a.ini': '[app]\nvoters = 1\nverbose\n[dcache]\nvoters = 3\n[other]\nvoters = 2\n',
    'a.toml': '[app]\nvoters = 1\n[dcache]\nvoters = 3\n',
    'a.yaml': 'app:\n  voters: 1\ndcache:\n  voters: 3\n',
    'a.json': '{"name": "app", "dcache": {"voters": 3}}',
    'a.hcl': 'app {\n  voters = 1\n}\ndcache {\n  voters = 3\n}\n',
  }))
    assert.deepEqual(await read(name, text), [{ voters: '3' }, ''], name);
  assert.match(
    (await read('b.ini', 'zone = a\n[dcache]\nhttp = true\n'))[1],
    /zone has no effect; move it into the dcache section/,
  );
  await assert.rejects(read('c.ini', '[dcache]\nhtp = true\n'), /unknown key "htp"/);
  await assert.rejects(read('d.ini', '[dcache]\nhttp\n'), /line 2 is not key=value/);
});

test('in the dotenv file of an application, the variables that begin with DCACHE_ are the settings', async () => {
  const text = 'PORT=1\nPORT=2\nKEY="a\nb c\n"\nDCACHE_SOURCE_PASSWORD=t\nDCACHE_HTTP=true\n';
  for (const name of ['.env', '.env.production', '.env.test.local', 'app.env'])
    assert.deepEqual(await read(name, text), [{ http: 'true' }, ''], name);
  const [values, warnings] = await read('.env', `${text}LOG_LEVEL=verbose\nDCACHE_URL=x\n`);
  assert.deepEqual(values, { http: 'true' });
  assert.match(warnings, /DCACHE_URL is not a setting.*LOG_LEVEL has no effect/s);
  await assert.rejects(read('.env', `${text}DCACHE_RPCPORT=1\n`), /did you mean DCACHE_RPC_PORT/);
  assert.match((await read('.env', 'HTPP=true\n'))[1], /has no dcache/);
  await assert.rejects(read('.env', 'IN_MEMORY=false\nRPCPORT=1\n'), /unknown key "RPCPORT"/);
});

test('what is commented out in YAML counts as not given', async () => {
  assert.deepEqual(await read('a.yaml', 'http: true\njoin:\n#  - a:1\n'), [{ http: 'true' }, '']);
  assert.deepEqual(await read('a.yaml', '# http: true\n'), [{}, '']);
});

test('variables in a file and the home folder in a path are replaced, and what stays is an error', async () => {
  const text = 'id: ${HOSTNAME}\nzone: ${ZONE:-a}\njoin: ["${SEED}:9000"]\nkeyring-file: ~/keys\n';
  const values = { id: hostname(), zone: 'a', join: ['seed:9000'], 'keyring-file': `${homedir()}/keys` };
  assert.deepEqual(await read('a.yaml', text, { SEED: 'seed' }), [values, '']);
  assert.deepEqual(await read('.env', 'APP=shop\nDCACHE_ID=${APP}-1\n'), [{ id: 'shop-1' }, '']);
  await assert.rejects(read('a.yaml', text), /--join .* cannot be expanded: the variable SEED is not set$/);
  assert.deepEqual(await read('a.yaml', 'id: $HOSTNAME'), [{ id: hostname() }, '']);
  const onlyInFiles = /variables are expanded only in configuration files/;
  await assert.rejects(read('a.yaml', '', { DCACHE_ID: '${HOSTNAME}' }), onlyInFiles);
  assert.match((await read('a.yaml', '', { DCACHE_ID: '$HOSTNAME' }))[1], onlyInFiles);
  await assert.rejects(read('a.yaml', 'encrypt: a${secret}'), /cannot be expanded: a variable in it is not set$/);
});

test('a directory that is called ~ is not abandoned', async (t) => {
  const before = process.cwd();
  t.after(() => process.chdir(before));
  process.chdir(folder);
  mkdirSync('~/dcache', { recursive: true });
  await assert.rejects(read('a.yaml', '', {}, '--data-dir=~/dcache'), /the literal path ~\/dcache exists/);
  assert.equal((await read('a.yaml', '', {}, '--data-dir=./~/dcache'))[0]['data-dir'], './~/dcache');
});

test('a forgotten variable neither turns a protection off nor becomes a secret', async () => {
  for (const key of ['auth-token-file', 'encrypt', 'server-tls-ca-file'])
    await assert.rejects(read('a.yaml', `${key}: \${A}`, { A: '' }), /refers to a variable without a value/, key);
  await assert.rejects(read('a.yaml', 'serf-rpc-auth: ${A}'), /a variable in it is not set/);
  assert.deepEqual(await read('a.yaml', 'encrypt: ${A:-}', { A: '' }), [{ encrypt: '' }, '']);
});

test('errors quote no secret, and broken lines of other programs are ignored', async () => {
  assert.deepEqual(await read('.env', 'KEY=-----BEGIN\nMIIEv/a\nDCACHE_ID=a\n'), [{ id: 'a' }, '']);
  for (const [name, text] of [
    ['.env', 'A=1\nDCACHE_ID=a\nDCACHE_ENCRYPT 4711\n'],
    ['.env', 'DCACHE_VOTERS=3 DCACHE_ENCRYPT=4711\n'],
    ['.env', 'ID=a\nkey4711==\n'],
    ['a.ini', 'encrypt 4711\n'],
    ['a.json', '{"encrypt": key4711}'],
    ['a.json', '{"http": {"encrypt": "4711"}}'],
    ['a.yaml', 'encrypt: {a: 4711}\n'],
    ['a.yaml', 'encrypt: !4711 a\n'],
    ['a.yaml', 'encrypt: *4711\n'],
    ['a.yaml', 'encrypt: |4711\n'],
    ['a.toml', 'serf-rpc-auth = 4711.0\n'],
    ['a.hcl', 'key4711 = 1\nkey4711 = 1\n'],
    ['a.properties', 'encrypt=\nkey4711\n'],
    ['a.properties', 'encrypt=\\uz4711\n'],
  ] as const)
    await assert.rejects(read(name, text), ({ message }) => !message.replace(folder, '').includes('4711'), text);
  await assert.rejects(read('a.properties', 'encrypt=\nkey4711\n'), /an unknown key on line 2;/);
});
