// biome-ignore-all lint/suspicious/noTemplateCurlyInString: dotenv files name variables in this way.
import assert from 'node:assert/strict';
import { mkdirSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '#testing';
import { parseRunCommandLine } from './command-line.ts';

const directory = temporaryDirectory('dcache-files-');
const secret = '0123456789abcdef0123';

function parse(flag: string, content: string | Buffer, environment = {}) {
  const file = join(directory, 'file');
  writeFileSync(file, content);
  const line = parseRunCommandLine([flag, file, 'x'], environment);
  return { ...line.options, loaded: line.loaded, warnings: line.warnings.join('\n') };
}

test('--dotenv loads only the variables of dcache, in any usual encoding, and replaces placeholders', () => {
  const text = `\ufeffOWN=${secret}\r\nnot a variable\r\nDCACHE_SECRET=\${OWN} \${OLD:-}\r\nDCACHE_DATA_DIR=~/\${APP}\r\n`;
  for (const content of [text, Buffer.from(text, 'utf16le'), Buffer.from(text, 'utf16le').swap16()]) {
    const line = parse('--dotenv', content, { APP: 'shop' });
    assert.deepEqual([line.secret, line.dataDir, line.warnings], [[secret], `${homedir()}/shop`, '']);
    assert.deepEqual(Object.keys(line.loaded), ['DCACHE_SECRET', 'DCACHE_DATA_DIR']);
  }
});

test('the name of a variable never becomes the secret', () => {
  for (const flag of ['--dotenv', '--env-file'])
    for (const value of [`\${A_FORGOTTEN_VARIABLE}`, `${secret} \${A_FORGOTTEN_VARIABLE}`, `\${DCACHE_SECRET}`])
      assert.throws(() => parse(flag, `\nDCACHE_SECRET=${value}`), /DCACHE_SECRET \(.* line 2\)/);
});

test('--env-file exports other variables unchanged, and keeps a secret and directories that are in use', () => {
  const literal = join(directory, `\${A}`);
  mkdirSync(literal);
  const text = `B=\${A}\nDCACHE_SECRET=${secret}\${A}\nDCACHE_DATA_DIR=${literal}\nDCACHE_BACKUP=file://${literal}`;
  const line = parse('--env-file', text, { A: 'a' });
  assert.deepEqual(
    [line.loaded['B'], line.secret, line.dataDir, line.backup],
    [`\${A}`, [`${secret}\${A}`], literal, `file://${literal}`],
  );
  assert.match(line.warnings, /line 2.*\n.*line 3.*\n.*line 4/);
  assert.match(parse('--env-file', `DCACHE_SECRET=\${A}`, { A: secret }).warnings, /line 1.*used it literally/);
});

test('a doubtful line is an error of --dotenv and a warning of --env-file', () => {
  for (const line of [`DCACHE_SECRET ${secret}`, 'DCACHE_PORT=2', 'DCACHE_DATA_DIR=\u200b/data']) {
    assert.throws(() => parse('--dotenv', `DCACHE_PORT=1\n${line}`), /line 2/);
    assert.match(parse('--env-file', `DCACHE_PORT=1\n${line}`).warnings, /line 2/);
  }
});

test('a comment in a secret file is no password, unless it is the only word', () => {
  for (const comment of [`#old-${secret}`, `# old: old-${secret}`, `;old-${secret}`, '='.repeat(20)])
    for (const text of [`${comment}\r${secret}`, `${secret} ${comment}`])
      assert.deepEqual(parse('--secret-file', Buffer.from(`\ufeff${text}`, 'utf16le')).secret, [secret]);
  assert.match(parse('--secret-file', `${secret}\n#${secret}`).warnings, /line 2 contains a comment/);
  assert.deepEqual(parse('--secret-file', `#${secret}\n`).secret, [`#${secret}`]);
  assert.throws(() => parse('--secret-file', '# to do'), /only comments/);
});

test('a bare number that was probably meant in seconds causes a warning', () => {
  assert.match(parse('--dotenv', 'DCACHE_BACKUP_RETENTION=604800').warnings, /no unit.*604800s/);
  assert.equal(
    parse('--dotenv', 'DCACHE_BACKUP_RETENTION=7 days\nDCACHE_DRAIN=0\nDCACHE_BACKUP_INTERVAL=2000').warnings,
    '',
  );
});

test('variables can name others, and a placeholder that remains becomes no new path or secret', () => {
  const text =
    'VOLUME=/volume\nSTORAGE=${VOLUME:?}/shop\nDCACHE_DATA_DIR=$STORAGE/redis\nDCACHE_SECRET=${A:?set it first}';
  const line = parse('--dotenv', text, { A: secret });
  assert.deepEqual([line.dataDir, line.secret, line.warnings], ['/volume/shop/redis', [secret], '']);
  assert.deepEqual(parse('--dotenv', 'DCACHE_SECRET=$A', { A: secret }).secret, [secret]);
  for (const name of ['DCACHE_DATA_DIR', 'DCACHE_BACKUP', 'DCACHE_SECRET', 'DCACHE_METRICS_TOKEN'])
    for (const value of ['${UNSET}/x', '${UNSET:?}', '${UNSET', '${UNSET/a/b}']) {
      assert.throws(() => parse('--dotenv', `${name}=${value}`), /line 1.*cannot be expanded/);
      assert.throws(() => parse('--dotenv', '', { [name]: value }), /cannot be expanded/);
    }
});

test('a directory and a secret that version 0.7.0 has used keep their placeholders, with a warning', () => {
  const dataDir = join(directory, '${VOLUME}', 'shop');
  mkdirSync(dataDir, { recursive: true });
  const text = `STORAGE=\${VOLUME}/shop\nDCACHE_DATA_DIR=${directory}/\${STORAGE}\nDCACHE_SECRET=\${SECRET_OF_THE_SHOP:?}`;
  const environment = { VOLUME: 'volume', SECRET_OF_THE_SHOP: secret };
  writeFileSync(join(dataDir, 'dcache.json'), '{"format":1,"name":"a"}');
  for (const line of [parse('--dotenv', text, environment), parse('--dotenv', text)]) {
    assert.deepEqual([line.dataDir, line.secret], [dataDir, ['${SECRET_OF_THE_SHOP:?}']]);
    assert.match(line.warnings, /line 2.*this path exists.*\n.*line 3/);
  }
  writeFileSync(join(dataDir, 'dcache.json'), '{"format":1,"name":"a","placeholders":"compose"}');
  assert.deepEqual(parse('--dotenv', text, environment).secret, [secret]);
  assert.throws(() => parse('--dotenv', text), /line 3/);
});

test('a random secret keeps its dollar signs', () => {
  for (const random of [`${secret}$$`, `${secret}$A`, `${secret}\${%`]) {
    const line = parse('--dotenv', `DCACHE_SECRET=${random}`, { A: 'a' });
    assert.deepEqual(line.secret, [random]);
    assert.match(line.warnings, /line 1/);
  }
  assert.equal(parse('--dotenv', `DCACHE_SECRET='${secret}$A'`).warnings, '');
});

test('a backslash before a placeholder causes a warning, because Compose takes it for an escape', () => {
  const line = parse('--dotenv', 'DCACHE_DATA_DIR="/data\\${A}"', { A: 'a' });
  assert.equal(line.dataDir, '/data\\a');
  assert.match(line.warnings, /not an escape/);
});

test('a node whose data only its peers have does not guess how they read the secret', () => {
  const environment = { SECRET_OF_THE_SHOP: secret, DCACHE_PEERS: '127.0.0.1:7946' };
  for (const literal of ['${SECRET_OF_THE_SHOP:?}', '$SECRET_OF_THE_SHOP']) {
    const read = (more = {}) => parse('--dotenv', `DCACHE_SECRET=${literal}`, { ...environment, ...more });
    assert.throws(read, /version 0\.7\.0 used literally/);
    assert.deepEqual(read({ DCACHE_SECRET: literal }).secret, [literal]);
    assert.match(read({ DCACHE_BACKUP: 's3://bucket/shop' }).warnings, /version 0\.7\.0 used literally/);
  }
  assert.deepEqual(parse('--dotenv', 'DCACHE_SECRET=${SECRET_OF_THE_SHOP}', environment).secret, [secret]);
});
