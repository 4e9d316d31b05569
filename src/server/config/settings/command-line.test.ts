import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newProgram, normalizeArguments, parseArguments, parseCommandLine } from './command-line.ts';
import { resolveSettings, toOptions, withStorageDefaults } from './effective.ts';
import { resolveOptions } from './options.ts';
import { settings } from './settings.ts';

const parse = (line: string) =>
  toOptions(
    withStorageDefaults(resolveSettings([parseCommandLine(line === '' ? [] : line.split(' '), '1.2.3').flags])),
  );

/** Runs a function and returns what it prints. */
function printed(run: () => unknown): { text: string; error: unknown } {
  const { stdout, stderr } = process;
  const [out, err] = [stdout.write, stderr.write];
  let text = '';
  const keep = (chunk: string | Uint8Array): boolean => {
    text += String(chunk);
    return true;
  };
  stdout.write = keep as typeof stdout.write;
  stderr.write = keep as typeof stderr.write;
  try {
    run();
    return { text, error: undefined };
  } catch (error) {
    return { text, error };
  } finally {
    stdout.write = out;
    stderr.write = err;
  }
}

test('every flag of the reference works, with one dash and with two', () => {
  const line =
    '--addr 127.0.0.1:9001 --grpc --http --bootstrap --data-dir /d --id n1 --in-memory --join 127.0.0.1:9000 --rpc-port 9201';
  for (const spelling of [line, line.replaceAll('--', '-')]) {
    const options = parse(spelling);
    assert.equal(options.addr, '127.0.0.1:9001');
    assert.deepEqual([options.grpc, options.http, options.bootstrap, options.inMemory], [true, true, true, true]);
    assert.deepEqual([options.dataDir, options.id, options.rpcPort], ['/d', 'n1', 9201]);
    assert.deepEqual(options.join, ['127.0.0.1:9000']);
  }
  for (const flag of ['--serf-addr=', '--serf-addr ', '-serf-addr ', '--addr=', '-addr '])
    assert.equal(parse(`${flag}127.0.0.1:9001`).addr, '127.0.0.1:9001', flag);
  assert.equal(parse('-rpc-port=9205').rpcPort, 9205);
});

test('join addresses are repeated, comma separated, or both', () => {
  assert.deepEqual(parse('--join a:1,b:2 --join c:3,').join, ['a:1', 'b:2', 'c:3']);
});

test('a boolean is turned on and off by its value or by --no-', () => {
  assert.equal(parse('').inMemory, true);
  for (const off of ['--in-memory=false', '-in-memory=0', '--no-in-memory']) assert.equal(parse(off).inMemory, false);
  for (const on of ['--http', '--http=true', '-http=1', '--http=yes']) assert.equal(parse(on).http, true);
  assert.throws(() => normalizeArguments(['--grpc=maybe']), { message: /--grpc must be true or false, got "maybe"/ });
});

test('an option with a single value is refused if it is given twice, in any spelling', () => {
  for (const [line, message] of [
    ['--rpc-port 1 --rpc-port 2', '--rpc-port was specified twice'],
    ['--rpc-port 1 -rpc-port=1', '--rpc-port was specified twice'],
    ['--conf a.json --conf b.json', '--conf was specified twice'],
    ['--http --http=false', '--http was specified twice'],
    ['--in-memory=false --http --in-memory', '--in-memory was specified twice'],
    ['--no-grpc --no-grpc', '--grpc was specified twice'],
  ] as const) {
    const { text, error } = printed(() => parse(line));
    assert.equal((error as { exitCode?: number } | undefined)?.exitCode, 1, line);
    assert.equal(text, `dcache: ${message}\n`);
  }
});

test('sizes and times accept units', () => {
  const options = parse('--max-value-bytes 2mb --max-bytes 3gb --request-timeout 2s --remove-failed-after 1m');
  assert.equal(options.maxValueBytes, 2 * 2 ** 20);
  assert.equal(options.maxBytes, 3 * 2 ** 30);
  assert.equal(options.requestTimeoutMs, 2_000);
  assert.equal(options.removeFailedAfterMs, 60_000);
});

test('the command line and the library have the same defaults', () => {
  const { logLevel, ...options } = parse('--http');
  assert.equal(logLevel, 'info');
  assert.deepEqual(resolveOptions(options), resolveOptions({ http: true }));
});

test('--max-bytes and --eviction are passed to the server only if they were given', () => {
  const bounds = (line: string) => resolveOptions(parse(line)).asked;
  assert.deepEqual(bounds('--http'), { maxBytes: undefined, eviction: undefined });
  assert.deepEqual(bounds('--http --max-bytes 1gb --eviction sieve'), { maxBytes: 2 ** 30, eviction: 'sieve' });
});

test('an unknown flag, a missing value, and an additional word end with an exit code and one message', () => {
  for (const [line, message] of [
    ['--nope', /unknown option '--nope'/],
    ['--serf-addr', /argument missing/],
    ['--http stray', /unknown command 'stray'/],
    ['--http --in-memory false', /unexpected argument 'false'; use = .*, as in --in-memory=false/],
    ['config stray', /unexpected argument 'stray'/],
  ] as const) {
    const { text, error } = printed(() => parse(line));
    assert.equal((error as { exitCode?: number }).exitCode, 1, line);
    assert.match(text, message);
    assert.match(text, /^dcache: .*\n$/, 'in one line, as all that is wrong');
  }
});

test('an invalid value is an error that names the flag, the value and what is allowed', () => {
  for (const [line, message] of [
    ['--rpc-port many', /--rpc-port must be a whole number, got "many"/],
    ['--max-bytes lots', /--max-bytes must be a size, .* got "lots"/],
    ['--request-timeout soon', /--request-timeout must be .*, got "soon"/],
    ['--log-level loud', /--log-level must be one of trace, debug, info.* got "loud"/],
  ] as const)
    assert.throws(() => parse(line), { name: 'TypeError', message });
});

test('the help contains every setting with its default, and explains the environment variables with an example', () => {
  const { text } = printed(() => parse('--help'));
  assert.match(text.split('\n').slice(0, 8).join('\n'), /^Example: .*\n {2}dcache --id node1/m);
  const flat = text.slice(text.indexOf('Options:')).replace(/\s+/g, ' ');
  for (const { name, byDefault } of settings) {
    const about = new RegExp(`--${name} .*?\\(default (.*?)\\)`).exec(flat);
    assert.ok(about, `--${name} is in the help with a default`);
    if (byDefault) assert.ok(about[1]!.includes(byDefault), `--${name} (default ${about[1]})`);
  }
  assert.match(flat, /--rpc-port as DCACHE_RPC_PORT/);
});

test('help and version are printed, and are not errors', () => {
  for (const flag of ['-h', '--help', '-help']) {
    const { text, error } = printed(() => parse(flag));
    assert.equal((error as { exitCode?: number }).exitCode, 0);
    for (const name of ['--serf-addr', '--grpc', '--http', '--bootstrap', '--data-dir', '--id', '--join', '--rpc-port'])
      assert.ok(text.includes(name), `${name} is in the help`);
  }
  assert.match(printed(() => parse('--version')).text, /1\.2\.3/);
});

test('a command without arguments does not print the rest of an unquoted password', () => {
  const program = newProgram('dcache dev', '').option('--password <text>');
  const { text } = printed(() => parseArguments(program, ['--password', 'correct', 'horse', 'battery']));
  assert.equal(text, 'dcache: too many arguments. Expected 0 arguments but got 2.\n');
});

test('shell completion offers every command', () => {
  const { completion } = parseCommandLine(['completion', 'fish'], '1');
  const offered = completion.match(/(?<=__fish_use_subcommand -f -a )\S+/g);
  assert.deepEqual(offered, ['run', 'dev', 'certificate', 'config', 'completion']);
});
