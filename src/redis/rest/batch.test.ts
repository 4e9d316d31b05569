import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeCommand, RestBatch } from './batch.ts';

test('a command with many words is encoded in steps, and a short one at once', () => {
  const batch = new RestBatch();
  const words = ['TOUCH', ...Array.from({ length: 100_000 }, (_, at) => `${at}`)];
  assert.equal([...batch.add(['PING'])].length, 0);
  assert.equal([...batch.add(words)].length, 6);
  assert.equal(batch.text, `*1\r\n$4\r\nPING\r\n${encodeCommand(words)}`);
});
