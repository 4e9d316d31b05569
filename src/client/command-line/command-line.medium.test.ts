import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CommanderError } from 'commander';
import { clientCommands } from '#base';
import { type Action, parseCommandLine } from './command-line.ts';

const actionOf = (...args: string[]): Action => parseCommandLine(args, '0').action;

test('long flags are accepted with one dash or two', () => {
  for (const dashes of ['-', '--']) {
    const servers = parseCommandLine([`${dashes}addr`, 'h:1', `${dashes}get-servers`], '0');
    assert.deepEqual(servers.connection.addresses, ['h:1']);
    assert.deepEqual(servers.action, { kind: 'servers' });
    const set = parseCommandLine([`${dashes}addr=h:1`, `${dashes}key`, 'K'], '0');
    assert.deepEqual(set.action, {
      kind: 'set',
      key: 'K',
      value: undefined,
      file: '-',
      ttlMs: undefined,
      conditions: {},
    });
  }
});

test('each command gives its action', () => {
  const key = 'k';
  assert.deepEqual(actionOf('get', key), { kind: 'get', key, level: undefined });
  assert.deepEqual(actionOf('get', key, '--consistency', 'local'), { kind: 'get', key, level: 'local' });
  assert.deepEqual(actionOf('set', key, 'v', '--ttl', '10m', '--if-revision', '7'), {
    kind: 'set',
    key,
    value: 'v',
    file: undefined,
    ttlMs: 600_000,
    conditions: { ifRevision: 7 },
  });
  assert.deepEqual(actionOf('set', '--if-absent', '--', '-key', '-value'), {
    kind: 'set',
    key: '-key',
    value: '-value',
    file: undefined,
    ttlMs: undefined,
    conditions: { ifAbsent: true },
  });
  const fromFile = { kind: 'set', key, value: undefined, file: 'f', ttlMs: undefined, conditions: {} };
  assert.deepEqual(actionOf('set', key, '--file', 'f'), fromFile);
  assert.deepEqual(actionOf('delete', key, '--if-revision', '7'), { kind: 'delete', key, ifRevision: 7 });
  assert.deepEqual(actionOf('servers'), { kind: 'servers' });
  assert.deepEqual(actionOf('status'), { kind: 'status' });
  assert.deepEqual(actionOf('transfer-leadership'), { kind: 'transfer-leadership', to: undefined });
  assert.deepEqual(actionOf('transfer-leadership', 'n2'), { kind: 'transfer-leadership', to: 'n2' });
  assert.deepEqual(actionOf('leave', 'n2'), { kind: 'leave', id: 'n2' });
  assert.deepEqual(actionOf('snapshot-save', 'f'), { kind: 'snapshot-save', file: 'f', level: 'linearizable' });
  assert.deepEqual(actionOf('snapshot-save', 'f', '--consistency', 'local'), {
    kind: 'snapshot-save',
    file: 'f',
    level: 'local',
  });
  assert.deepEqual(actionOf('snapshot-restore', '-'), { kind: 'snapshot-restore', file: '-', replace: false });
  assert.deepEqual(actionOf('snapshot-restore', 'f', '--replace'), {
    kind: 'snapshot-restore',
    file: 'f',
    replace: true,
  });
  assert.deepEqual(actionOf('bench', '--duration', '1s', '--reads', '0'), {
    kind: 'bench',
    durationMs: 1_000,
    clients: 32,
    keys: 1_000,
    valueBytes: 100,
    readPercent: 0,
    level: undefined,
  });
});

test('flags for the connection can be before or after the command', () => {
  const flags = ['--addr', 'a:1,b:2', '--timeout', '2s', '--json', '--token', 't', '--tls-ca-file', 'ca.pem'];
  const before = parseCommandLine([...flags, 'get', 'k'], '0').connection;
  assert.deepEqual(parseCommandLine(['get', 'k', ...flags], '0').connection, before);
  assert.deepEqual(before.addresses, ['a:1', 'b:2']);
  assert.equal(before.timeoutMs, 2_000);
  assert.equal(before.isJson, true);
  assert.equal(before.token, 't');
  assert.equal(before.isTls, true);
  assert.equal(before.caFile, 'ca.pem');
  assert.equal(parseCommandLine(['servers'], '0').connection.isTls, false);
});

test("the client uses its own environment variables, and not DCACHE_ADDR, which is the server's Serf address", (context) => {
  const before = process.env;
  context.after(() => {
    process.env = before;
  });
  process.env = { DCACHE_ADDR: 'serf:9000', DCACHE_TOKEN: 'secret' };
  const { addresses, token } = parseCommandLine(['servers'], '0').connection;
  assert.deepEqual([addresses, token], [['localhost:9200'], 'secret']);
  process.env = { DCACHE_CLIENT_ADDR: 'a:1,b:2', DCACHE_TOKEN: '' };
  assert.deepEqual(parseCommandLine(['servers'], '0').connection.addresses, ['a:1', 'b:2']);
  assert.equal(parseCommandLine(['servers'], '0').connection.token, undefined);
  assert.deepEqual(parseCommandLine(['--addr', 'c:3', 'servers'], '0').connection.addresses, ['c:3']);
});

test('an invalid command line is refused before any connection', (context) => {
  const said = context.mock.method(process.stderr, 'write', () => true);
  const wrong = [
    [],
    ['--get-servers', '--key', 'K'],
    ['--nope'],
    ['stray'],
    ['get'],
    ['get', 'a', 'b'],
    ['get', 'a', '--consistency', 'strong'],
    ['set', 'a', 'b', '--ttl', '0'],
    ['set', 'a', 'b', '--if-absent', '--if-present'],
    ['set', 'a', 'b', '--if-revision', 'x'],
    ['set', 'a', 'b', '--file', 'f'],
    ['get', 'a', '--token', 't', '--token-file', 'f'],
    ['bench', '--reads', '101'],
    ['bench', '--duration', '1'],
    ['bench', '--duration', '99ms'],
    ['snapshot-save', 'f', '--consistency', 'lease'],
    ['--addr', 'a:1,b:2', 'snapshot-save', 'f', '--consistency', 'local'],
    ['snapshot-save', 'f', '--consistency', 'local', '--addr', 'a:1,b:2'],
    ['servers', '--timeout', '0'],
    ['servers', '--tls-cert-file', 'c'],
  ];
  for (const args of wrong) {
    const before = said.mock.callCount();
    assert.throws(() => parseCommandLine(args, '0'), CommanderError, args.join(' '));
    assert.ok(said.mock.callCount() > before, `it says what is wrong with ${args.join(' ')}`);
  }
});

test('an error of the command line starts like any other, and names its reason', (context) => {
  const said = context.mock.method(process.stderr, 'write', () => true);
  const faults: readonly (readonly [readonly string[], RegExp])[] = [
    [['gett', 'k'], /^dcache-client: unknown command 'gett'; did you mean get\?\n$/],
    [['del', 'k'], /^dcache-client: unknown command 'del'; did you mean delete\?\n$/],
    [
      ['zebra'],
      /^dcache-client: unknown command 'zebra'; see --help; to run a Redis command, prefix it with redis.*\n$/,
    ],
    [['set', 'k', 'v', 'more', 'still'], /^dcache-client: unexpected argument 'more'; usage: dcache-client set /],
    [['servers', 'x'], /^dcache-client: unexpected argument 'x'; usage: dcache-client servers/],
    [['get'], /^dcache-client: missing required argument 'key'/],
    [['get', 'k', '--jsom'], /^dcache-client: unknown option '--jsom' \(Did you mean --json\?\)\n$/],
    [['bench', '--duration', '1'], /^dcache-client: .* default ms\), at least 100ms /],
  ];
  for (const [args, message] of faults) {
    const before = said.mock.callCount();
    assert.throws(() => parseCommandLine(args, '0'), CommanderError, args.join(' '));
    assert.match(
      said.mock.calls
        .slice(before)
        .map((call) => String(call.arguments[0]))
        .join(''),
      message,
    );
  }
});

test('every command prints its help', (context) => {
  const { mock } = context.mock.method(process.stdout, 'write', () => true);
  const helpOf = (...words: string[]): string => {
    mock.resetCalls();
    assert.throws(() => parseCommandLine([...words, '--help'], '0'), { exitCode: 0 }, words.join(' '));
    return mock.calls.map((call) => call.arguments[0]).join('');
  };
  for (const name of clientCommands) assert.match(helpOf(name), /^Usage: dcache-client /, name);
});
