import assert from 'node:assert/strict';
import { test } from 'node:test';
import { proxyFor } from './proxy.ts';

const url = 'http://proxy.test:3128';

test('grpc_proxy has priority over https_proxy, and that over http_proxy', () => {
  const variableOf = (env: NodeJS.ProcessEnv) => proxyFor('cache.test', env)?.variable;
  assert.equal(variableOf({ grpc_proxy: url, https_proxy: url, http_proxy: url }), 'grpc_proxy');
  assert.equal(variableOf({ grpc_proxy: '', https_proxy: url, http_proxy: url }), 'https_proxy');
  assert.equal(variableOf({ http_proxy: url, no_proxy: '' }), 'http_proxy');
  assert.equal(variableOf({ HTTPS_PROXY: url }), undefined);
});

test('the URL gives the address and the credentials of the proxy', () => {
  assert.deepEqual(proxyFor('cache.test', { http_proxy: 'http://me:p%40ss@[fd00::1]' }), {
    variable: 'http_proxy',
    host: 'fd00::1',
    port: 80,
    credentials: 'me:p@ss',
  });
  assert.equal(proxyFor('cache.test', { http_proxy: 'http://me:100%@proxy.test' })?.credentials, 'me:100%');
});

test('the loopback is never reached through a proxy, in any spelling', () => {
  const hosts = ['localhost', 'LocalHost.', 'a.localhost', '127.0.0.1', '127.8.9.1', '::1', '0:0:0:0:0:0:0:1'];
  for (const host of [...hosts, '::ffff:127.0.0.1', '0.0.0.0'])
    assert.equal(proxyFor(host, { https_proxy: url }), undefined, host);
  for (const host of ['notlocalhost', '127.0.0.1.test', '192.0.2.1', '2001:db8::1'])
    assert.ok(proxyFor(host, { https_proxy: url }), host);
});

test('no_grpc_proxy, or else no_proxy, excludes suffixes and IPv4 subnets', () => {
  const env = { https_proxy: url, no_proxy: '.internal.test,192.0.2.0/25,198.51.100.0/99' };
  const isDirect = (host: string): boolean => proxyFor(host, env) === undefined;
  assert.deepEqual(['a.internal.test', '192.0.2.127'].map(isDirect), [true, true]);
  assert.deepEqual(['a.test', '192.0.2.128', '198.51.100.1'].map(isDirect), [false, false, false]);
  assert.ok(proxyFor('a.internal.test', { ...env, no_grpc_proxy: 'other.test' }));
});

test('a proxy of another kind is ignored, with one warning that lacks its password', (t) => {
  const warn = t.mock.method(process, 'emitWarning', () => {});
  for (const value of ['socks5://me:secret@proxy.test', 'no URL'])
    assert.equal(proxyFor('cache.test', { grpc_proxy: value }), undefined);
  assert.deepEqual(
    warn.mock.calls.map((call) => call.arguments[0]),
    ['the dcache client ignores grpc_proxy and connects directly; the value must be http://host:port'],
  );
});
