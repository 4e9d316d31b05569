import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HandNode } from '#test/hand-node.js';
import { storeSettings } from './stored-settings.js';

test('a stored value is written again only if a node of version 0.4.0 has overridden it', async () => {
  const node = new HandNode();
  const entriesAfterSet = async (presentFlags: string): Promise<number> => {
    node.server.notifications.flags = presentFlags;
    await Promise.all([storeSettings([['notify-keyspace-events', 'Ex']], node.server), node.commitAll()]);
    return node.entries;
  };
  assert.equal(await entriesAfterSet(''), 1);
  assert.equal(await entriesAfterSet('xE'), 1);
  assert.equal(await entriesAfterSet('Kg'), 2);
});
