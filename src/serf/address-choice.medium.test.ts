import assert from 'node:assert/strict';
import { syncBuiltinESMExports } from 'node:module';
import os from 'node:os';
import { mock, test } from 'node:test';
import { AddressSelector } from './address-choice.ts';
import { start } from './test/node.ts';

const at = (address: string): object => ({ address, family: address.includes(':') ? 'IPv6' : 'IPv4' });
// The second network is the loopback, so that a member can connect to it.
mock.method(os, 'networkInterfaces', () => ({ first: [at('172.18.0.2')], second: [at('127.0.0.1'), at('fd12::2')] }));
syncBuiltinESMExports();

function choiceOf(alive = 1, ...failed: string[]): AddressSelector {
  const roster = { count: () => alive, withStatus: () => failed.map((address) => ({ address })) };
  return new AddressSelector({ roster, self: { address: '172.18.0.2' } } as never, false);
}

const contact = { localAddress: '::ffff:127.0.0.1', remoteAddress: '::ffff:127.0.0.9' };

test('a single member takes the address by which another host is connected', () => {
  assert.equal(choiceOf().choose(contact)?.join('.'), '127.0.0.1');
  assert.equal(choiceOf().choose({ ...contact, remoteAddress: contact.localAddress }), undefined);
  assert.equal(choiceOf().choose({ localAddress: 'fd12::2', remoteAddress: 'fd12::3' }), undefined);
});

test('a member keeps an address that another member may know', () => {
  assert.equal(choiceOf(2).choose(contact), undefined);
  assert.equal(Object.assign(choiceOf(), { pendingExchanges: 1 }).choose(contact), undefined);
  assert.equal(choiceOf(1, '172.18.0.3').choose(contact), undefined, 'after a partition');
  assert.ok(choiceOf(1, '172.18.0.2').choose(contact), 'after a crash on the same host');
});

test('a search does not contact the other addresses of its own member', async () => {
  const serf = await start('one', { bind: '0.0.0.0:0' });
  const own = `127.0.0.1:${serf.localMember().port}`;
  assert.ok(serf.otherAddresses.includes(own));
  await serf.seek([own]).start();
  assert.equal(serf.stats().streamsOut, 0);
});
