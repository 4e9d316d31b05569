import assert from 'node:assert/strict';
import { test } from 'node:test';
import { resolveOptions, type ServerOptions } from '../settings/options.ts';
import { checkBindings } from './binding.ts';

const check = (options: ServerOptions): void => checkBindings(resolveOptions({ http: true, ...options }));
const key = 'a-key-for-serf-rpc';

test('a port that other machines can reach needs its own secret', () => {
  const authTokenFile = '/tokens';
  const certificate = { serverTlsCertFile: '/cert', serverTlsKeyFile: '/key' };
  for (const [options, message] of [
    [
      { addr: '0.0.0.0:9000' },
      /^--addr binds to 0.0.0.0, .* without authenticating its clients; set --auth-token-file/,
    ],
    [{ addr: '10.0.0.1:9000', ...certificate }, /^--addr binds to 10.0.0.1, .*--server-tls-ca-file/],
    [{ addr: '[::]:9000' }, /^--addr binds to ::, /],
    [{ serfRpc: '0.0.0.0:7373' }, /^--serf-rpc binds to 0.0.0.0, .* without a key.*; set --serf-rpc-auth/],
    // Tokens and TLS protect the client port only.
    [{ addr: '10.0.0.1:9000', authTokenFile, serfRpc: '10.0.0.1:7373' }, /^--serf-rpc binds to 10.0.0.1, /],
    [{ addr: '10.0.0.1:9000', serfRpc: '10.0.0.1:7373', serfRpcAuth: key }, /^--addr binds to 10.0.0.1, /],
    [{ serfRpc: 'cache.local:7373' }, /^--serf-rpc binds to cache.local, /],
  ] as const)
    assert.throws(() => check(options), { name: 'TypeError', message }, JSON.stringify(options));
  for (const options of [
    {},
    { serfRpc: '127.0.0.1:7373' },
    { serfRpc: '[::1]:7373' },
    { addr: '10.0.0.1:9000', ...certificate, serverTlsCaFile: '/ca' },
    { addr: '10.0.0.1:9000', authTokenFile, serfRpc: '127.0.0.1:7373' },
    { serfRpc: '0.0.0.0:7373', serfRpcAuth: key },
    { addr: '0.0.0.0:9000', serfRpc: '0.0.0.0:7373', insecure: true },
  ])
    check(options);
});

test('a key for the RPC of Serf has a minimum length, and needs an RPC address', () => {
  assert.throws(() => check({ serfRpcAuth: key }), /--serf-rpc-auth requires --serf-rpc/);
  assert.throws(
    () => check({ serfRpc: '127.0.0.1:7373', serfRpcAuth: 'short' }),
    /must have at least 16 characters, got 5/,
  );
});
