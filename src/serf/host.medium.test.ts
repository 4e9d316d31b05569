import assert from 'node:assert/strict';
import dns from 'node:dns/promises';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { afterEach, mock, test } from 'node:test';
import { listenAddresses } from './host.ts';
import { sees, start } from './test/node.ts';

afterEach(() => {
  mock.restoreAll();
  syncBuiltinESMExports();
});

/** Makes every name resolve to these addresses, in this order. */
function resolveTo(...addresses: string[]): void {
  mock.method(dns, 'lookup', async () => addresses.map((address) => ({ address, family: 0 })));
  syncBuiltinESMExports();
}

test('a loopback name gives one address of each family; any other name and an address give one', async () => {
  resolveTo('::1', '127.0.0.1', '127.0.0.2');
  assert.deepEqual(await listenAddresses('localhost'), ['127.0.0.1', '::1']);
  resolveTo('2001:db8::1', '10.0.0.1');
  assert.deepEqual(await listenAddresses('cache-1'), ['10.0.0.1']);
  for (const address of ['127.0.0.1', '::1', '0.0.0.0', '::'])
    assert.deepEqual(await listenAddresses(address), [address]);
});

test('an address of a disabled family is skipped, even if it is in the hosts file', async () => {
  resolveTo('::1', '127.0.0.1');
  mock.method(os, 'networkInterfaces', () => ({ lo: [{ address: '127.0.0.1' }] }));
  syncBuiltinESMExports();
  assert.deepEqual(await listenAddresses('localhost'), ['127.0.0.1']);
});

test('a member with a loopback name can be joined with both address families', async () => {
  resolveTo('::1', '127.0.0.1');
  const one = await start('one', { bind: 'localhost:0' });
  const { port } = one.localMember();
  const two = await start('two');
  assert.equal(await two.join([`[::1]:${port}`]), 1);
  const three = await start('three');
  assert.equal(await three.join([`127.0.0.1:${port}`]), 1);
  await sees(two, 'three', 'alive');
});
