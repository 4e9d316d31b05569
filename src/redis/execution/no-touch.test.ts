import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandNode } from '../test/hand-node.ts';

test('the reads of a client with NO-TOUCH do not keep their keys from eviction', async () => {
  const node = new HandNode({ maxBytes: 1_000_000 });
  const client = node.connect();
  await client.send('SET text 1', 'HSET hash field 1');
  await node.commitAll();
  const touched = async (...lines: string[]): Promise<string[]> => {
    for (const line of [...lines, 'GET text', 'HGETALL hash']) await client.send(line);
    return node.machine.store.takeTouched().map((key) => Buffer.from(key).toString());
  };
  await touched();
  assert.deepEqual(await touched('CLIENT NO-TOUCH ON'), []);
  assert.deepEqual(await touched('TOUCH hash'), ['hash']);
  assert.deepEqual((await touched('CLIENT NO-TOUCH OFF')).sort(), ['hash', 'text']);
  assert.equal((await touched('CLIENT NO-TOUCH ON', 'RESET')).length, 2);
});
