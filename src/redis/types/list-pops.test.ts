import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandNode } from '../test/hand-node.ts';

test('LPOP and RPOP reject an extra argument even if the count is 0', async () => {
  for (const name of ['LPOP', 'RPOP']) {
    const client = new HandNode().connect();
    await client.send(`${name} list 0 extra`);
    await client.send(`${name} list 0`);
    assert.equal(client.replies(), '-ERR *-1', name);
  }
});
