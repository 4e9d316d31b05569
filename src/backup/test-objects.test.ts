import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ObjectStorage } from './storage.ts';
import { sweepTestObjects, testObjectName, withTestCleanup } from './test-objects.ts';

const content = { chunks: [] };

function bucket(...names: string[]) {
  const objects = new Set(names);
  const storage = {
    // Later than a deletion that is sent after it.
    put: (name: string) => Promise.resolve().then(() => void objects.add(name)),
    delete: async (name: string) => void objects.delete(name),
    list: () => [...objects].map((name) => name.slice('tmp/'.length)),
  };
  return { objects, storage: storage as unknown as ObjectStorage };
}

test('a test object is swept when it is seen for the second time, and no other object is', async () => {
  const { objects, storage } = bucket(testObjectName(), 'tmp/of-the-user');
  const seen = await sweepTestObjects(storage, new Set());
  assert.equal(objects.size, 2);
  const running = testObjectName();
  objects.add(running);
  await sweepTestObjects(storage, seen);
  assert.deepEqual([...objects], ['tmp/of-the-user', running]);
});

test('neither a late write nor a shutdown leaves a test object behind', async () => {
  const { objects, storage: raw } = bucket();
  const storage = withTestCleanup(raw);
  const name = testObjectName();
  await Promise.all([storage.put(name, content), storage.delete(name)]);
  assert.equal(objects.size, 0);
  await Promise.all([storage.put(testObjectName(), content), storage.put('log/1', content)]);
  void storage.put(testObjectName(), content);
  await storage.endTests();
  await assert.rejects(storage.put(testObjectName(), content));
  assert.deepEqual([...objects], ['log/1']);
});
