import assert from 'node:assert/strict';
import { test } from 'node:test';
import { redisPorts } from '../../config/settings/redis-ports.ts';
import { startMessage } from './start-message.ts';

test('the message contains the version, the addresses and commands to reach the node', () => {
  const text = startMessage(
    { id: 'n1', http: true, grpc: true, bootstrap: true },
    '127.0.0.1:9200',
    '1.2.3',
    undefined,
  );
  assert.match(text, /^\ndcache 1\.2\.3, node n1, serving at 127\.0\.0\.1:9200\n/);
  assert.match(text, /curl -X PUT -d 'a value' http:\/\/127\.0\.0\.1:9200\/greeting\n/);
  assert.match(text, /dcache-client --addr 127\.0\.0\.1:9200 servers\n/);
  assert.match(text, /dcache --join 127\.0\.0\.1:9000 …\n/);
  assert.match(text, /in memory\n/);
});

test('the commands match the enabled protocols and settings', () => {
  const secure = { serverTlsCertFile: 'a.pem', authTokenFile: 'tokens', inMemory: false, dataDir: '/data' };
  const text = startMessage({ id: 'n1', http: true, addr: '0.0.0.0:9001', ...secure }, 'cache-1:9200', '1', 'c1');
  assert.match(text, /curl -H 'Authorization: Bearer TOKEN' https:\/\/cache-1:9200\/greeting/);
  assert.match(text, /--join HOST:9001/);
  assert.match(text, /\/data\n/);
  assert.doesNotMatch(text, /dcache-client/);
});

test('with an engine, the message names its address, but no password', () => {
  const text = startMessage(
    { id: 'n1', http: true, engine: 'redis://:secret@one:6379,[::1]:7000' },
    '127.0.0.1:9200',
    '1',
    undefined,
  );
  assert.match(text, /data {4}in the engine at one:6379,\[::1\]:7000\n/);
  assert.doesNotMatch(text, /secret|--join/);
});

test('for a node without a cluster, the message does not say that it serves', () => {
  const options = { id: 'n1', http: true };
  const does = (more: object, cluster?: string): string | undefined =>
    /n1, (.*) at/.exec(startMessage({ ...options, ...more }, '127.0.0.1:9200', '1', cluster))?.[1];
  assert.equal(does({}), 'waiting for a cluster');
  assert.equal(does({ join: ['h:9000'] }), 'joining its cluster and listening');
  assert.equal(does({ inMemory: false, dataDir: '/data' }, 'c1'), 'serving');
});

test('with only a Redis port, the message has that port, and says what is disabled', () => {
  const text = startMessage({ id: 'n1' }, '127.0.0.1:9200', '1', 'c1', { [redisPorts[0]!.role]: 6379 });
  assert.match(text, /serving at 127\.0\.0\.1:6379\n/);
  assert.match(text, /off +HTTP, web UI and probes \(--http\); gRPC/);
});
