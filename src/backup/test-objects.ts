import { randomBytes } from 'node:crypto';
import { BackupError } from './errors.ts';
import type { ObjectStorage } from './storage.ts';

/* Small objects that only test the object store. Their writer deletes them within seconds. */

export function testObjectName(): string {
  return `tmp/probe-${randomBytes(8).toString('hex')}`;
}

export function isTestObject(name: string): boolean {
  return /^tmp\/probe-[\da-f]{16}$/.test(name);
}

/**
 * Deletes the test objects left by processes that exited during a test. `previousNames` is the result of the previous
 * call, so that an object is deleted only when it is seen for the second time. Returns the remaining objects.
 */
export async function sweepTestObjects(
  storage: ObjectStorage,
  previousNames: ReadonlySet<string>,
): Promise<Set<string>> {
  const remaining = new Set<string>();
  for await (const file of storage.list('tmp')) {
    const name = `tmp/${file}`;
    if (previousNames.has(name)) await storage.delete(name);
    else if (isTestObject(name)) remaining.add(name);
  }
  return remaining;
}

/**
 * Wraps an object store to track this process's test objects. If a duplicate write recreates a deleted object, it is
 * deleted again. Call `endTests` at shutdown to delete the rest; it never rejects.
 */
export function withTestCleanup(storage: ObjectStorage): ObjectStorage & { endTests(): Promise<void> } {
  const existingNames = new Set<string>();
  /** The running writes, each with a promise that resolves once its outcome has been recorded. */
  const pendingWrites = new Map<{ readonly name: string; isDeleted: boolean }, Promise<unknown>>();
  let hasEnded = false;
  const remove = (name: string): Promise<void> => {
    for (const write of pendingWrites.keys()) if (write.name === name) write.isDeleted = true;
    return storage.delete(name).finally(() => existingNames.delete(name));
  };
  const track = <Result>(name: string, send: () => Promise<Result>): Promise<Result> => {
    if (!isTestObject(name)) return send();
    if (hasEnded) return Promise.reject(new BackupError('storage', `${storage.url}: the node is shutting down`));
    const write = { name, isDeleted: false };
    const sending = send();
    // If the object was deleted while this write was running, the write may have recreated it.
    const bookkeeping = sending.then(async () => (write.isDeleted ? remove(name) : existingNames.add(name)));
    pendingWrites.set(
      write,
      bookkeeping.catch(() => {}).then(() => pendingWrites.delete(write)),
    );
    return sending;
  };
  return {
    url: storage.url,
    get: (name) => storage.get(name),
    put: (name, content) => track(name, () => storage.put(name, content)),
    create: (name, content) => track(name, () => storage.create(name, content)),
    delete: remove,
    list: (directory, after) => storage.list(directory, after),
    async endTests() {
      hasEnded = true;
      await Promise.all(pendingWrites.values());
      await Promise.allSettled([...existingNames].map(remove));
    },
  };
}
