import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually } from '@dcache/testing';
import { HandNode } from '#test/hand-node.js';
import { maxAtOnce } from './step.js';

test('a read in steps keeps its reply if the node repeats the last look', async () => {
  const node = new HandNode();
  const { cache } = node.server;
  const { look } = cache;
  // A node does this if the first look has found an entry that is about to expire.
  cache.look = (options, read) => look(options, read).then(() => look(options, read));
  const client = node.connect();
  await client.send('SET a 1');
  await node.commitAll();
  await client.send(`EXISTS${' a'.repeat(maxAtOnce)}`);
  await eventually('it has replied', () => client.replies() !== '+OK');
  assert.equal(client.replies(), `+OK :${maxAtOnce}`);
});
