import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ObjectStorage } from './storage.ts';
import { testConditionalWriteAtomicity } from './write-race.ts';

/** `pause` runs between the test of the condition and the write. It gets the number of the write. */
function storageWith(pause: (write: number) => Promise<void> | undefined) {
  const objects = new Set<string>();
  let writes = 0;
  const create = async (name: string): Promise<boolean> => {
    const existed = objects.has(name);
    const paused = pause(writes++);
    if (paused) await paused;
    objects.add(name);
    return !existed;
  };
  const storage = { create, delete: async (name: string) => void objects.delete(name) };
  return { objects, storage: storage as unknown as ObjectStorage };
}

test('an object store with one winner is atomic, and keeps no object of the test', async () => {
  const { storage, objects } = storageWith(() => undefined);
  assert.equal(await testConditionalWriteAtomicity(storage), true);
  assert.equal(objects.size, 0);
});

test('two winners are found, also if only the last round has a race', async () => {
  const { storage, objects } = storageWith((write) => (write === 8 ? Promise.resolve() : undefined));
  assert.equal(await testConditionalWriteAtomicity(storage), false);
  assert.equal(objects.size, 0);
});

test('some refused writes do not matter, but a single reply is no result', async () => {
  const refuse = (isRefused: boolean) => (isRefused ? Promise.reject(new Error('too many requests')) : undefined);
  assert.equal(await testConditionalWriteAtomicity(storageWith((write) => refuse(write % 4 > 1)).storage), true);
  await assert.rejects(
    testConditionalWriteAtomicity(storageWith((write) => refuse(write % 4 > 0)).storage),
    /too many requests/,
  );
});
