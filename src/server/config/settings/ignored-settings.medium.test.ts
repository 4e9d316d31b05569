/** A setting that keeps or protects data takes effect or is an error, and the nearest correct setup still starts. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '#testing';
import { loadConfiguration } from './config.ts';
import { toOptions } from './effective.ts';

const directory = temporaryDirectory('dcache-ignored-');

/** The variables that the container image sets. */
const image = Object.fromEntries(
  /^ENV (.*)/m
    .exec(readFileSync(new URL('../../../../Dockerfile', import.meta.url), 'utf8'))![1]!
    .split(' ')
    .map((pair) => pair.split('=')),
);

async function load(args: readonly string[], environment: NodeJS.ProcessEnv = {}) {
  const { effective, warnings } = await loadConfiguration(args, environment, '1');
  return { ...toOptions(effective), warnings: warnings.join('\n') };
}

function conf(name: string, content: string | Buffer): string[] {
  writeFileSync(join(directory, name), content);
  return ['--conf', join(directory, name)];
}

test('a data directory that the user names means a disk, unless in-memory is set', async () => {
  const file = conf('disk.toml', 'data-dir = "/d"');
  for (const [args, environment, inMemory, dataDir] of [
    [['--data-dir', '/d'], {}, false, '/d'],
    [file, {}, false, '/d'],
    [[], { DCACHE_DATA_DIR: '/d' }, false, '/d'],
    [['--data-dir', '/d', '--in-memory'], {}, true, '/d'],
    [file, { DCACHE_IN_MEMORY: 'true' }, true, '/d'],
    [['--data-dir', '/d', '--engine', 'redis://127.0.0.1'], {}, true, '/d'],
    [file, image, false, '/d'],
    [['--in-memory=false'], image, false, '/data'],
    [[], { ...image, DCACHE_DATA_DIR: '/data' }, false, '/data'],
    [['--in-memory'], image, true, '/data'],
    [['--engine', 'redis://127.0.0.1'], image, true, '/data'],
  ] as const) {
    const options = await load(args, environment);
    assert.deepEqual([options.inMemory, options.dataDir, options.warnings], [inMemory, dataDir, ''], args.join(' '));
  }
  for (const environment of [{}, { DCACHE_DATA_DIR: '' }]) assert.equal((await load([], environment)).inMemory, true);
  assert.equal((await load(['--in-memory=false'])).inMemory, false);
});

test('the values of placeholders decide between memory and disk', async () => {
  for (const [content, inMemory] of [
    [`data-dir: \${DIR:-}`, true],
    [`data-dir: \${DIR:-/d}`, false],
    [`data-dir: /d\nengine: \${ENGINE:-}`, false],
    [`data-dir: /d\nin-memory: \${IN_MEMORY:-true}`, true],
    [`in-memory: \${IN_MEMORY:-false}`, false],
  ] as const) {
    const options = await load(conf('placeholders.yaml', content));
    assert.deepEqual([options.inMemory, options.removeFailedAfterMs], [inMemory, inMemory ? 30_000 : 600_000], content);
  }
});

test("the image's volume and --fsync do not turn on the disk, and a warning says so", async () => {
  const inImage = await load([], image);
  assert.equal(inImage.inMemory, true);
  assert.match(inImage.warnings, /^the volume \/data is not used: .* use --data-dir \/data /);
  assert.match((await load(['--fsync', 'always'])).warnings, /^--fsync always has no effect: .* use --data-dir to/);
  assert.equal((await load(['--fsync', 'always', '--data-dir', '/d'])).warnings, '');
});

test('a variable that empties the data directory causes a warning, unless in-memory is set', async () => {
  const [file, variables] = [conf('disk.toml', 'data-dir = "/d"'), { DCACHE_DATA_DIR: '' }];
  assert.match((await load(file, variables)).warnings, /^--data-dir \(DCACHE_DATA_DIR\) is empty: .* all data is lost/);
  assert.equal((await load([...file, '--in-memory'], variables)).warnings, '');
});

test('an empty flag for a directory or backup is an error, and so is DCACHE_BACKUP_URL without a backup', async () => {
  for (const flag of ['--data-dir', '--backup']) await assert.rejects(load([flag, '']), new RegExp(`${flag} is empty`));
  // Without the flag, the node would take over the backup that the flag was meant to turn off.
  await assert.rejects(load(['--backup', ''], { DCACHE_BACKUP: 'file:///production' }), /and unset DCACHE_BACKUP$/);
  assert.equal((await load(['--data-dir', '', '--in-memory'])).inMemory, true);
  const variables = { DCACHE_BACKUP_URL: 'file:///backup' };
  await assert.rejects(load([], variables), /rename it to DCACHE_BACKUP$/);
  await assert.rejects(load(conf('url.env', 'PORT=1\nDCACHE_BACKUP_URL=file:///backup')), /rename it/);
  assert.equal((await load(['--backup', 'file:///backup'], variables)).backup, 'file:///backup');
});

test('a password without effect stops only a server that would be open to the network', async () => {
  const open = ['--serf-addr', '0.0.0.0:9000', '--insecure'];
  await assert.rejects(load([...open, '--auth-token-file', '']), /--auth-token-file is empty, so anyone/);
  await load(open);
  await load(['--auth-token-file', '']);
  for (const name of ['DCACHE_TOKEN', 'DCACHE_SECRET', 'DCACHE_PASSWORD']) {
    const variables = { [name]: 'Zc8q1rX0nT5yQ2wE' };
    await assert.rejects(load(open, variables), new RegExp(`${name} does not protect .*--auth-token-file`));
    await assert.rejects(load([...open, ...conf('open.env', `PORT=1\n${name}=x`)]), /does not protect/);
    for (const args of [[], [...open, '--auth-token-file', 'tokens'], [...open, '--server-tls-ca-file', 'ca.pem']])
      await load(args, variables);
  }
});

test('a default TTL that was meant in seconds is an error, and other short durations are not', async () => {
  for (const text of ['60', '3600', '9999', '86400'])
    await assert.rejects(
      load(['--default-ttl', text]),
      new RegExp(`no unit.* write ${text}s for seconds, or ${text}ms`),
    );
  await assert.rejects(load(conf('ttl.toml', 'default-ttl = 3600')), /no unit/);
  for (const [text, ms] of Object.entries({ 0: 0, '3600s': 3_600_000, '3600ms': 3_600, 10000: 10_000, 60000: 60_000 }))
    assert.equal((await load(['--default-ttl', text])).defaultTtlMs, ms);
  assert.equal((await load(['--request-timeout', '250'])).requestTimeoutMs, 250);
});

test('a comment or quotes never become part of a location or cut a secret short', async () => {
  const secret = 'Zc8q1rX0nT5yQ2wE#7b;P4';
  for (const [name, text, message] of [
    ['a.ini', 'data-dir = "/volume" ; the disk', /data-dir keeps its quotes/],
    ['a.ini', "data-dir = '/volume' # the disk", /data-dir keeps its quotes/],
    ['a.ini', `metrics-token = ${secret}`, /line 1: # or ; would cut/],
    ['a.ini', 'data-dir = /vol;ume', /line 1: # or ; would cut/],
    ['a.properties', 'data-dir="/volume"', /data-dir has quotes/],
    ['a.properties', 'data-dir=/volume # the disk', /data-dir has a comment/],
    ['a.env', `DCACHE_METRICS_TOKEN=${secret}`, /line 1: # would cut/],
    ['a.env', 'PORT=1\nDCACHE_DATA_DIR=/vol#ume', /line 2: # would cut/],
    ['a.env', 'URL=postgres://localhost/shopDCACHE_DATA_DIR=/volume', /DCACHE_DATA_DIR is joined/],
    ['a.env', 'PORT=1\n# the endDCACHE_DATA_DIR=/volume', /line 2: DCACHE_DATA_DIR is joined/],
  ] as const)
    await assert.rejects(load(conf(name, text)), (error: Error) => {
      assert.match(error.message, message);
      return !error.message.includes(secret.slice(0, 16));
    });
  for (const [name, text] of [
    ['a.ini', `data-dir = /volume ; the disk\nmetrics-token = "${secret}"\nvoters = 3;three`],
    [
      'a.ini',
      `[other]\ndata-dir = "/a" ; b\nencrypt = a#b\n[dcache]\ndata-dir = "/volume"\nmetrics-token = '${secret}'`,
    ],
    ['a.properties', `# the disk\ndata-dir=/volume\nmetrics-token=${secret}`],
    ['a.env', `OTHER=a#b\nDCACHE_DATA_DIR=/volume # the disk\nDCACHE_METRICS_TOKEN='${secret}'\nDCACHE_VOTERS=3#three`],
  ] as const) {
    const { dataDir, metricsToken } = await load(conf(name, text));
    assert.deepEqual([dataDir, metricsToken], ['/volume', secret], text);
  }
});

test('an assignment that was appended to a comment is never lost silently', async () => {
  const appendedTo = (text: string): string[] => conf('a.env', `PORT=1\n${text}DCACHE_AUTH_TOKEN_FILE=/tokens\n`);
  for (const text of ['# The end', 'A="1" # The end'])
    await assert.rejects(load(appendedTo(text)), /line 2: DCACHE_AUTH_TOKEN_FILE is joined/, text);
  for (const text of ['# The end.', '# AWS', 'A=1 # for the API', '# (optional)', '# -----', '# café'])
    assert.match((await load(appendedTo(text))).warnings, /line 2: DCACHE_AUTH_TOKEN_FILE is joined/, text);
  for (const text of ['#', '## ', '# export ', '# OLD_', '# set `', 'S3', 'spring.'])
    assert.doesNotMatch((await load(appendedTo(text))).warnings, /is joined/, text);
});

test("other programs' commands and comments may contain an assignment", async () => {
  for (const text of [
    'HELP="usage:\\nDCACHE_ZONE=b"',
    'COMMAND="docker run -eDCACHE_ZONE=b shop"',
    'HELM_FLAGS=--set=env.DCACHE_ZONE=b',
    '# helm install --set env.DCACHE_ZONE=b',
  ])
    assert.equal((await load(conf('a.env', `${text}\nDCACHE_ZONE=a`))).zone, 'a', text);
});

test("other programs' lines and comments may be broken or have another encoding, but ours may not", async () => {
  const latin1 = (text: string): Buffer => Buffer.from(text, 'latin1');
  const others = 'CITY=Zürich\nCITY=Köln\nsource ./more.env\nDCACHE_CLIENT_OPTIONS=1\nDCACHE_CLIENT_OPTIONS=2\n';
  assert.equal((await load(conf('b.env', latin1(`${others}DCACHE_ZONE=a`)))).zone, 'a');
  assert.match((await load(conf('b.env', latin1('PORT=1\nPORT=2\nset -a\n')))).warnings, /has no dcache settings/);
  assert.equal((await load(conf('b.ini', latin1('; Grüße\n[app]\ncity = Köln\n[dcache]\nzone = a')))).zone, 'a');
  for (const [name, text] of [
    ['b.env', `${others}DCACHE_DATA_DIR=/Köln`],
    ['b.env', `${others}DCACHE_DATA_DIR=/$CITY`],
    ['b.toml', 'data-dir = "/Köln"'],
  ] as const)
    await assert.rejects(load(conf(name, latin1(text))), /save the file as UTF-8/);
});

test('a whole number is a valid name in TOML and HCL, but a fraction could lose a digit', async () => {
  for (const name of ['c.toml', 'c.hcl']) {
    const { id, zone } = await load(conf(name, 'id = 1\nzone = 2\n'));
    assert.deepEqual([id, zone], ['1', '2']);
    for (const text of ['id = 1.10', 'id = 1.0', 'id = 1e3'])
      await assert.rejects(load(conf(name, text)), /put the value in double quotes/);
  }
});
