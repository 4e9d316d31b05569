import assert from 'node:assert/strict';
import { test } from 'node:test';
import { knownOptions } from '../resolved-options.ts';
import { parseRunCommandLine } from './command-line.ts';
import { nodeFlags } from './flags.ts';

const parse = (line: string, env = {}) => parseRunCommandLine(line.split(' '), env);

test('each option of embedRedis that can be written is a flag and a variable', () => {
  const samples = nodeFlags.map(({ name, choices }) => [name, choices?.[0] ?? '1'] as const);
  const { options } = parse(`${samples.map(([name, text]) => `--${name}=${text}`).join(' ')} -- x`);
  const missing = Object.keys(knownOptions).filter((name) => options[name as 'port'] === undefined);
  assert.deepEqual(missing.sort(), ['backupCredentials', 'logger', 'signal']);
  const variables = samples.map(([name, text]) => [`DCACHE_${name.toUpperCase().replaceAll('-', '_')}`, text]);
  assert.deepEqual(parse('-- x', Object.fromEntries(variables)).options, options);
});

test('flags win over variables, and the arguments of the command stay as they are', () => {
  const env = { DCACHE_DRAIN: '1s', DCACHE_PORT: 'tcp://service:1', DCACHE_EXPECT: '', DCACHE_SECRET: 'new old\n' };
  const { options, command } = parse('--drain 2s -- java -jar --http=1 -- --secret', env);
  assert.deepEqual(options, { drainMs: 2_000, secret: ['new', 'old'] });
  assert.deepEqual(command, ['java', '-jar', '--http=1', '--', '--secret']);
});

test('a mistake is an error that names its place', () => {
  assert.throws(() => parse('--data-dir data'), /the command is missing/);
  assert.throws(() => parse('--http true -- x'), /--http=true/);
  assert.throws(() => parse('--env-file no-such-file x'), /--env-file no-such-file cannot be read/);
  assert.throws(() => parse('--secret=abc -- x'), /DCACHE_SECRET or --secret-file$/);
  assert.throws(() => parse('--secret-file no-such-file -- x'), /--secret-file no-such-file cannot be read/);
  assert.throws(() => parse('--env REDIS={uri} -- x'), /--env must be/);
  assert.throws(() => parse('-- x', { DCACHE_PORT: 'six' }), /\(DCACHE_PORT\)/);
  assert.throws(() => parse('-- x', { DCACHE_DATADIR: 'd' }), /did you mean DCACHE_DATA_DIR/);
});

test("the server's names of the flags are aliases", () => {
  assert.deepEqual(
    parse('--serf-addr a:1 --join=b --bootstrap-expect 3 --redis-port 2 --rpc-port 4 --eviction noeviction -- x'),
    parse('--listen a:1 --peers=b --expect 3 --port 2 --stream-port 4 --eviction none -- x'),
  );
});

test('the two dashes before the command are optional', () => {
  const { options, command } = parse('--join a --http npm start -- --port 3000');
  assert.deepEqual(options, { peers: ['a'], http: true, secret: [] });
  assert.deepEqual(command, ['npm', 'start', '--', '--port', '3000']);
});

test('DCACHE_ENV is split before names in any case, but not within a connection string', () => {
  const { variables } = parse('x', { DCACHE_ENV: 'Cache={host},password={password},redis__host={host},port={port}' });
  assert.deepEqual(Object.entries(variables).slice(4), [
    ['Cache', '{host},password={password}'],
    ['redis__host', '{host}'],
    ['port', '{port}'],
  ]);
});

test('an empty secret causes a warning', () => {
  assert.match(parse('x', { DCACHE_SECRET: '' }).warnings.join(), /DCACHE_SECRET is empty/);
});
