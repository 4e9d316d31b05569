import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Member } from '@dcache/serf';
import { turn } from '@dcache/testing';
import { memberTags } from './member-tags.js';
import { TagSync } from './tag-sync.js';

/** A node and one other member, with exchanges that end when the test says so. */
function make() {
  const tags = new Map([[memberTags.raftId, '1']]);
  const members = ['me', 'other'].map((name, at) => ({ name, status: 'alive', address: '10.0.0.1', port: at, tags }));
  const exchanges: { resolve: (count: number) => void; reject: (error: Error) => void }[] = [];
  const sync = new TagSync({
    members: () => members as unknown as Member[],
    localMember: () => members[0] as unknown as Member,
    join: () => new Promise((resolve, reject) => exchanges.push({ resolve, reject })),
  });
  return { sync, exchanges };
}

test('calls during an exchange cause one more exchange, and wait for it', async () => {
  const { sync, exchanges } = make();
  void sync.send();
  let isSent = false;
  const sent = Promise.all([sync.send(), sync.send()]).then(() => (isSent = true));
  assert.equal(exchanges.length, 1);
  exchanges[0]!.resolve(1);
  await turn();
  assert.deepEqual([exchanges.length, isSent], [2, false]);
  exchanges[1]!.resolve(1);
  await sent;
  assert.equal(exchanges.length, 2);
});

test('an unreachable member is no error, and the next call tries it again', async () => {
  const { sync, exchanges } = make();
  const sent = sync.send();
  exchanges[0]!.reject(new Error('refused'));
  await sent;
  void sync.send();
  assert.equal(exchanges.length, 2);
});

test('nothing is sent after the stop', async () => {
  const { sync, exchanges } = make();
  sync.stop();
  await sync.send();
  assert.equal(exchanges.length, 0);
});
