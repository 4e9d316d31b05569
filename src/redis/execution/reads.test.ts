import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually } from '#testing';
import { HandNode } from '../test/hand-node.ts';
import { maxGroupedArguments } from './step.ts';

test('a read in steps keeps its reply if the node repeats the last read', async () => {
  const node = new HandNode();
  const { cache } = node.server;
  const { readStore } = cache;
  // A node does this if the first read has found an entry that is about to expire.
  cache.readStore = (options, read) => readStore(options, read).then(() => readStore(options, read));
  const client = node.connect();
  await client.send('SET a 1');
  await node.commitAll();
  await client.send(`EXISTS${' a'.repeat(maxGroupedArguments)}`);
  await eventually('it has replied', () => client.replies() !== '+OK');
  assert.equal(client.replies(), `+OK :${maxGroupedArguments}`);
});

test('a read in steps does not return a key that has expired, although the log has not removed it yet', async () => {
  const node = new HandNode();
  const client = node.connect();
  await client.send('SET a 1 PX 100');
  await node.commitAll();
  node.server.cache.nowMs = () => 200;
  await client.send(`EXISTS${' a'.repeat(maxGroupedArguments)}`);
  await client.send(`MGET${' a'.repeat(maxGroupedArguments)}`);
  await eventually('it has replied', () => client.replies().includes('*'));
  assert.equal(client.replies(), `+OK :0 *${maxGroupedArguments}${' $-1'.repeat(maxGroupedArguments)}`);
});
