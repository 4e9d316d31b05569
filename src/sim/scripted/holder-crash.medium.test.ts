import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Message, MessageType } from '#raft';
import { simulateHolderCrash } from './holder-crash.ts';

test('a lease holder that has lost a counted write in a crash does not read the old value', async () => {
  assert.deepEqual(await simulateHolderCrash(), { hasStaleRead: false });
});

test('the check finds the stale read if a lease opens at the read index', async () => {
  const rewrite = (message: Message): Message =>
    message.type === MessageType.readIndexResponse && message.commit > 0
      ? { ...message, commit: message.index }
      : message;
  assert.deepEqual(await simulateHolderCrash({ rewrite }), { hasStaleRead: true });
});
