import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandNode } from '../test/hand-node.ts';
import { storeSettings } from './stored-settings.ts';

test('a stored value is written again only if it changes', async () => {
  const node = new HandNode();
  const entriesAfterSet = async (flags: string): Promise<number> => {
    await Promise.all([storeSettings([['notify-keyspace-events', flags]], node.server), node.commitAll()]);
    return node.entries;
  };
  assert.equal(await entriesAfterSet('Ex'), 1);
  assert.equal(await entriesAfterSet('Ex'), 1);
  assert.equal(await entriesAfterSet('Kg'), 2);
});
