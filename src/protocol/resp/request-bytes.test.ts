import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pipelineBytes } from './request-bytes.ts';

test('a pipeline has the lengths in bytes of its text and binary arguments', () => {
  const texts = ['', 'SET', 'aä€', ...[9, 10, 32, 33, 99, 100, 1_000].map((length) => 'x'.repeat(length))];
  const expected = `*10\r\n${texts.map((text) => `$${Buffer.byteLength(text)}\r\n${text}\r\n`).join('')}`;
  assert.equal(pipelineBytes([texts, texts.map((text) => Buffer.from(text))]).toString(), expected.repeat(2));
});
