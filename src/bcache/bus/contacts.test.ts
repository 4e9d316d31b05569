import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandClock } from '#testing';
import { CacheError } from '../errors.ts';
import { Contacts } from './contacts.ts';

const member = { id: 'b', address: 'b:1', streams: 'b:2' };

function contacts(): { contacts: Contacts; clock: HandClock; said: string[] } {
  const clock = new HandClock();
  const said: string[] = [];
  const own = () => ({ id: 'a', address: 'a:1', streams: 'a:2' });
  const onSilent = ({ code, message }: CacheError): void => void said.push(`${code}: ${message}`);
  return { contacts: new Contacts({ clock, localMember: own, onSilent }), clock, said };
}

test('a member that never answers is reported once, although it has failed and returned meanwhile', () => {
  const { contacts: all, clock, said } = contacts();
  all.watch(member);
  all.recordFailure('b', new CacheError('unreachable', 'connection refused'));
  clock.pass(9_000);
  all.watch(member);
  assert.deepEqual(said, []);
  assert.match(all.fault!.message, /connection refused/);
  clock.pass(1_000);
  assert.match(said.join(), /^unreachable: peer 'b' at b:2 .*: connection refused\. Check the peer's advertise option/);
  clock.pass(60_000);
  all.watch(member);
  clock.pass(60_000);
  assert.equal(said.length, 1);
});

test('if a member can be reached, the message names the address of this node; a refusal names the options', () => {
  const { contacts: all, clock, said } = contacts();
  all.watch(member);
  all.recordFailure('b', new CacheError('unreachable', 'not yet'));
  all.recordConnected('b');
  all.watch({ id: 'c', address: '' });
  all.recordFailure('c', new CacheError('handshake-refused', 'the peer has a different key'));
  clock.pass(10_000);
  assert.match(said[0]!, /cannot reach this node, which advertises a:2; check the advertise option/);
  assert.match(said[1]!, /^handshake-refused: peer 'c' is a member.*a different key.*cluster, keyring and tls/);
});

test('a member that answers or leaves is not reported, and close ends the timers', () => {
  const { contacts: all, clock, said } = contacts();
  for (const id of ['b', 'c']) {
    all.watch({ ...member, id });
    all.unwatch(id);
  }
  all.watch({ ...member, id: 'd' });
  all.close();
  assert.equal(clock.pendingTimers, 0);
  clock.pass(60_000);
  assert.deepEqual([said, all.fault], [[], undefined]);
});
