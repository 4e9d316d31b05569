// biome-ignore-all lint/suspicious/noTemplateCurlyInString: configuration files name variables in this way.
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { homedir, hostname } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '#testing';
import { loadConfiguration } from './config.ts';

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

test('variables in a file and the home folder in a path are replaced, and what stays causes a warning', async () => {
  const text = 'id: ${HOSTNAME}\nzone: ${ZONE:-a}\njoin: ["${SEED}:9000"]\nkeyring-file: ~/keys\n';
  const values = { id: hostname(), zone: 'a', join: ['seed:9000'], 'keyring-file': `${homedir()}/keys` };
  assert.deepEqual(await read('a.yaml', text, { SEED: 'seed' }), [values, '']);
  assert.deepEqual(await read('.env', 'APP=shop\nDCACHE_ID=${APP}-1\n'), [{ id: 'shop-1' }, '']);
  assert.match((await read('a.yaml', text))[1], /^--join .* used literally: the variable SEED is not set$/);
  assert.deepEqual(await read('a.yaml', 'id: $HOSTNAME'), [{ id: hostname() }, '']);
  writeFileSync(join(folder, 'dcache.json'), '{"format":1,"name":"$HOSTNAME"}');
  assert.equal((await read('a.yaml', 'id: $HOSTNAME', {}, '--data-dir', folder))[0]['id'], '$HOSTNAME');
  assert.match(
    (await read('a.yaml', '', { DCACHE_ID: '${HOSTNAME}' }))[1],
    /variables are expanded only in configuration files/,
  );
  assert.doesNotMatch((await read('a.yaml', 'encrypt: a${secret}', {}, '--data-dir', folder))[1], /secret/);
  const refused = read('a.yaml', 'encrypt: a${secret}', {}, '--data-dir', join(folder, 'new'));
  await assert.rejects(refused, /cannot be expanded: a variable in it is not set$/);
});

test('a folder that is called ~ keeps its data', async (t) => {
  const before = process.cwd();
  t.after(() => process.chdir(before));
  process.chdir(folder);
  mkdirSync('~/dcache', { recursive: true });
  const [values, warnings] = await read('a.yaml', 'in-memory: false', {}, '--data-dir=~/dcache');
  assert.equal(values['data-dir'], '~/dcache');
  assert.match(warnings, /this path exists; move it/);
});

test('a forgotten variable neither turns a protection off nor becomes a secret', async () => {
  for (const key of ['auth-token-file', 'encrypt', 'server-tls-ca-file'])
    await assert.rejects(read('a.yaml', `${key}: \${A}`, { A: '' }), /refers to a variable without a value/, key);
  await assert.rejects(read('a.yaml', 'serf-rpc-auth: ${A}'), /refers to a variable without a value/);
  assert.deepEqual(await read('a.yaml', 'encrypt: ${A:-}', { A: '' }), [{ encrypt: '' }, '']);
});

test('errors quote no secret, and broken lines of other programs are ignored', async () => {
  assert.deepEqual(await read('.env', 'KEY=-----BEGIN\nMIIEv/a\nDCACHE_ID=a\n'), [{ id: 'a' }, '']);
  for (const [name, text] of Object.entries({
    '.env': 'A=1\nDCACHE_ID=a\nDCACHE_ENCRYPT 4711\n',
    'a.ini': 'encrypt 4711\n',
    'a.yaml': 'encrypt: {a: 4711}\n',
    'a.toml': 'serf-rpc-auth = 4711.0\n',
  }))
    await assert.rejects(read(name, text), ({ message }) => !message.replace(folder, '').includes('4711'), name);
});
