import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DcacheError } from '#protocol/commands';
import { until } from '#testing';
import { HandNode } from '../test/hand-node.ts';

test('a leader task waits while its node holds requests, and fails if the node then refuses them', async () => {
  const node = new HandNode();
  let release = (): void => {};
  const held = new Promise<void>((resolve) => (release = resolve));
  node.server.cache.admit = () => held;
  const client = node.connect();
  await client.send('XADD s 1-1 f v');
  assert.deepEqual([client.replies(), node.entries], ['', 0]);
  release();
  await until('the task has an entry', () => node.entries === 1);
  await node.commitAll();
  assert.equal(client.replies(), '1-1');

  node.server.cache.admit = () => Promise.reject(new DcacheError('not-ready', 'the lease has expired'));
  await client.send('XADD s 2-1 f v');
  assert.deepEqual([client.replies(), node.entries], ['1-1 -LOADING', 1]);
});
