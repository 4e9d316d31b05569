import assert from 'node:assert/strict';
import { hostname } from 'node:os';
import { test } from 'node:test';
import { hostLimits, parseAddress } from '#base';
import { resolveOptions, type ServerOptions } from './options.ts';
import { parseBytes, parseDurationOption } from './values.ts';

test('a server without any protocol is refused', () => {
  assert.throws(() => resolveOptions({}), { name: 'TypeError', message: /--grpc, --http or --resp/ });
  assert.throws(() => resolveOptions({ http: false, grpc: false }), /--grpc/);
});

test('missing options have the defaults of the reference', () => {
  const options = resolveOptions({ http: true });
  assert.deepEqual(options.serfAddress, { host: '127.0.0.1', port: 9000 });
  assert.equal(options.rpcPort, 9200);
  assert.equal(options.id, hostname());
  assert.equal(options.inMemory, true);
  assert.equal(options.bootstrap, false);
  assert.match(options.dataDir, /dcache$/);
  assert.deepEqual(options.join, []);
  assert.equal(options.readConsistency, 'linearizable');
  assert.equal(options.maxValueBytes, hostLimits().request.serverValueBytes);
  assert.equal(options.removeFailedAfterMs, 30_000);
  assert.equal(options.clientMemory, 536_870_912);
  assert.equal(options.httpIdleTimeoutMs, 620_000);
  assert.equal(resolveOptions({ http: true, inMemory: false }).removeFailedAfterMs, 600_000);
});

test('an option out of its range is an error that names it, its value and what is allowed', () => {
  const wrong: [Partial<ServerOptions>, RegExp][] = [
    [{ addr: 'nowhere' }, /--addr must be host:port, .* got "nowhere"/],
    [{ addr: '127.0.0.1:65536' }, /--addr/],
    [{ join: ['127.0.0.1:9000', 'x:y'] }, /--join must be .* got "x:y"/],
    [{ rpcPort: 65_536 }, /--rpc-port must be an integer from 0 to 65535, got 65536/],
    [{ rpcPort: -1 }, /--rpc-port/],
    [{ redisPort: 65_536 }, /--redis-port must be .* got 65536/],
    [{ redisClusterPort: 9_200 }, /--rpc-port and --redis-cluster-port are both 9200/],
    [{ sentinelPort: 26_379, resp: true }, /--sentinel-port requires --redis-port/],
    [{ rpcPort: 1.5 }, /--rpc-port/],
    [{ id: '' }, /--id must be .* got ""/],
    [{ id: 'a b' }, /--id/],
    [{ id: 'a\nb' }, /--id/],
    [{ id: 'a/b' }, /--id/],
    [{ id: 'ä'.repeat(65) }, /1 to 128 bytes/],
    [{ maxValueBytes: 0 }, /--max-value-bytes must be .* got 0/],
    [{ maxValueBytes: 33 * 1_048_576 }, /--max-value-bytes/],
    [{ maxBytes: 1_000 }, /--max-bytes/],
    [{ maxBytes: Number.NaN }, /--max-bytes/],
    [{ standalone: true, join: ['a:1'] }, /--standalone cannot be used with --join/],
    [{ firstStartFile: 'first' }, /--first-start-file requires --bootstrap/],
    [{ lostMajority: 'stop' as 'wait' }, /--lost-majority must be one of renew, wait, got stop/],
    [{ fsync: 'no' as 'always' }, /--fsync must be one of always, everysec, got no/],
    [{ eviction: 'lru' as 'sieve' }, /--eviction must be one of sieve, s3fifo, fifo, volatile, none, got lru/],
    [
      { readConsistency: 'strong' as 'local' },
      /--read-consistency must be one of local, lease, linearizable, got strong/,
    ],
    [{ requestTimeoutMs: 0 }, /--request-timeout/],
    [{ trailingEntries: -1 }, /--trailing-entries/],
    [{ skipEntry: ['1234'] }, /--skip-entry must be the index and checksum/],
    [{ removeFailedAfterMs: -1 }, /--remove-failed-after/],
    [{ voters: 0 }, /--voters must be an integer from 1 to 99, got 0/],
    [{ zone: 'a b' }, /--zone must be at most 64 bytes without spaces.* got "a b"/],
    [{ zone: 'ä'.repeat(33) }, /--zone/],
    [{ clientMemory: 1_000 }, /--client-memory must be an integer from 16777216 .* got 1000/],
    [{ ioThreadsMode: 'never' as never }, /--io-threads-mode must be one of auto, always, got never/],
    [{ httpIdleTimeoutMs: 0 }, /--http-idle-timeout must be an integer from 1000 .* got 0/],
  ];
  for (const [options, message] of wrong)
    assert.throws(() => resolveOptions({ http: true, ...options }), { name: 'TypeError', message });
});

test('sizes are read with and without a unit, which is a power of 1,024; anything else is refused', () => {
  assert.equal(parseBytes('1048576', 'x'), 1_048_576);
  assert.equal(parseBytes('64kb', 'x'), 65_536);
  assert.equal(parseBytes('1.5MiB', 'x'), 1_572_864);
  assert.equal(parseBytes('2 g', 'x'), 2_147_483_648);
  assert.equal(parseBytes('0', 'x'), 0);
  for (const text of ['', '-1', '1e9', 'mb', '1pb', '1kbps', '0x10', ' 1', '1 1', '9999999999999t'])
    assert.throws(() => parseBytes(text, 'max-bytes'), { name: 'TypeError', message: /--max-bytes must be .* got "/ });
});

test('durations are read as in a request, and the error for an invalid one names the flag', () => {
  assert.equal(parseDurationOption('30s', 'x'), 30_000);
  assert.equal(parseDurationOption('250', 'x'), 250);
  assert.throws(() => parseDurationOption('soon', 'request-timeout'), {
    name: 'TypeError',
    message: /--request-timeout/,
  });
});

test('an address has a host and a port, and IPv6 addresses need brackets', () => {
  assert.deepEqual(parseAddress('cache-1.local:9000'), { host: 'cache-1.local', port: 9000 });
  assert.deepEqual(parseAddress('[::1]:0'), { host: '::1', port: 0 });
  for (const text of ['', ':9000', 'host', 'host:', '::1:9000', 'a b:1', 'host:70000', 'http://host:1', 'host:1x'])
    assert.equal(parseAddress(text), undefined, text);
});

test('options that use the same port are refused, and the error names them', () => {
  const options = { http: true, addr: '127.0.0.1:9000', rpcPort: 9200 };
  for (const [more, message] of [
    [{ addr: '127.0.0.1:9200' }, /^--addr and --rpc-port are both 9200; use different ports$/],
    [{ rpcPort: 9000 }, /^--addr and --rpc-port are both 9000;/],
    [{ serfRpc: '127.0.0.1:9200' }, /^--rpc-port and --serf-rpc are both 9200;/],
    [{ serfRpc: '0.0.0.0:9000' }, /^--addr and --serf-rpc are both 9000;/],
  ] as const)
    assert.throws(() => resolveOptions({ ...options, ...more }), { name: 'TypeError', message });
  // Port 0 selects a free port. Different hosts do not conflict either.
  assert.equal(resolveOptions({ ...options, addr: '127.0.0.1:0', rpcPort: 0 }).rpcPort, 0);
  assert.equal(resolveOptions({ ...options, serfRpc: '127.0.0.2:9200' }).serfRpc?.port, 9200);
});

test('--engine excludes the options that need data on this node', () => {
  const engine = 'redis://127.0.0.1:6379';
  const http = { id: 'n', http: true, engine };
  assert.equal(resolveOptions({ ...http, engineReplicas: 1 }).engine, engine);
  for (const [more, message] of [
    [{ join: ['127.0.0.1:1'] }, /--engine and --join cannot be used/],
    [{ bootstrap: true }, /--bootstrap/],
    [{ inMemory: false, dataDir: 'd' }, /--in-memory=false/],
    [
      { notifyKeyspaceEvents: 'KEA' },
      /--notify-keyspace-events cannot be used together: configure this setting in the engine/,
    ],
    [{ resp: true, defaultTtlMs: 1_000 }, /--default-ttl with --resp/],
    [{ engine: 'http://one' }, /--engine must be redis:/],
    [{ engine: 'redis://:50%@one:1' }, /write % as %25/],
    [{ engine: undefined, engineReplicas: 1 }, /--engine-replicas requires --engine/],
  ] as const)
    assert.throws(() => resolveOptions({ ...http, ...more } as never), { name: 'TypeError', message });
});

test('the error for a URL in place of an address does not show its password', () => {
  const url = 'redis://:hunter2@web:6379';
  for (const options of [{ join: [url] }, { bootstrap: true, advertise: url }])
    assert.throws(() => resolveOptions({ http: true, ...options }), /"redis:\/\/\(secret\)@web:6379"/);
});
