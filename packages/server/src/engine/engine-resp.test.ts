import assert from 'node:assert/strict';
import { test } from 'node:test';
import { utf8 } from '@dcache/base';
import { defaultLimits } from '@dcache/protocol/commands';
import type { QueuedCommand } from '@dcache/redis';
import type { EngineLink } from './engine-link.js';
import { EngineResp } from './engine-resp.js';
import { companionKey } from './names.js';

test('KEYS and SCAN hide internal keys in a transaction, and other replies are unchanged', async () => {
  const key = utf8('key');
  const allKeys = [key, companionKey('type', key)];
  const cursor = utf8('0');
  const link = { isCluster: false, transact: async () => [allKeys, [cursor, allKeys], allKeys] };
  const queue = ['keys *', 'scan 0', 'smembers set'].map((line) => {
    const words = line.split(' ');
    const command = { name: words[0], kind: 'read' };
    return { command, args: words.map((word) => utf8(word)), database: 0 } as unknown as QueuedCommand;
  });
  const replies = await new EngineResp(link as unknown as EngineLink, defaultLimits, { evictionPolicy: '' }).transact(
    queue,
    [],
    2,
  );
  assert.deepEqual(replies, [[key], [cursor, [key]], allKeys]);
});
