import assert from 'node:assert/strict';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';
import { temporaryDirectory } from '#testing';
import { withEncryption } from './encrypted-storage.ts';
import { BackupKeys } from './keys.ts';
import { openStorage } from './open-storage.ts';

test('equal contents have different ciphertexts, so no two objects share a key and a nonce', async () => {
  const directory = temporaryDirectory('dcache-encrypted-');
  const plain = openStorage(pathToFileURL(directory).href);
  const keys = new BackupKeys([Buffer.alloc(32, 7).toString('base64')]);
  const storage = withEncryption(plain, keys, keys.encryptionKey);
  const content = Buffer.alloc(256);
  const names = ['log/1', 'log/1', 'log/2', 'parts/1', 'snapshots/1'];
  const ciphertexts = new Set<string>();
  for (const name of names) {
    await storage.put(name, { chunks: [content] });
    assert.deepEqual(Buffer.from((await storage.get(name))!), content);
    // Without the header and the tag, which can differ although the key stream is the same.
    ciphertexts.add(Buffer.from((await plain.get(name))!).toString('hex', 100, 200));
  }
  assert.equal(ciphertexts.size, names.length);
});
