import assert from 'node:assert/strict';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';
import { gunzipped } from './gunzipped.ts';

async function read(pieces: readonly Buffer[], size: number): Promise<string> {
  const file = Buffer.concat(pieces);
  async function* chunks(): AsyncGenerator<Buffer> {
    for (let at = 0; at < file.length; at += size) yield file.subarray(at, at + size);
  }
  let text = '';
  for await (const chunk of gunzipped(chunks(), 65_536)) text += chunk;
  return text;
}

const long = 'a'.repeat(300_000);
const [first, second, zeros] = [gzipSync(long), gzipSync('b'), Buffer.alloc(20)];

for (const size of [1, 7, first.length, first.length + zeros.length, 100_000])
  test(`all members are read, also behind padding, from chunks of ${size} bytes`, async () => {
    assert.equal(await read([first, second], size), `${long}b`);
    assert.equal(await read([first, zeros, second, zeros], size), `${long}b`);
    await assert.rejects(read([first, zeros, Buffer.from('other data')], size), { code: 'Z_DATA_ERROR' });
    await assert.rejects(read([first, zeros, second.subarray(0, -1)], size), { code: 'Z_BUF_ERROR' });
  });
