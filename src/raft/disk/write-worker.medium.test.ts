import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { open, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { before, test } from 'node:test';
import { promisify } from 'node:util';
import { onlyOnLinux, temporaryDirectory } from '#testing';
import { writeInWorker } from './write-worker.ts';

const writeDurably = (fd: number, bytes: Uint8Array, position: number): Promise<void> =>
  writeInWorker(fd, bytes, position, { syncs: true });

let folder: string;

before(() => {
  folder = temporaryDirectory('raft-writes-');
});

test('data that is larger than the shared memory is written completely, in several parts', async () => {
  const path = join(folder, 'large');
  const file = await open(path, 'w+');
  const bytes = new Uint8Array(2 * 1024 * 1024 + 12_345);
  for (let i = 0; i < bytes.length; i++) bytes[i] = (i * 7) % 251;
  await writeDurably(file.fd, bytes, 1_000);
  await file.close();
  const written = await readFile(path);
  assert.equal(written.length, 1_000 + bytes.length);
  assert.ok(written.subarray(1_000).equals(bytes));
});

test('a late wake-up for the write before does not end a write', async (t) => {
  const path = join(folder, 'woken');
  const file = await open(path, 'w+');
  const { notify } = Atomics;
  const done = 1;
  // The worker can be interrupted between its result and its wake-up, which then meets the wait for the next result.
  t.mock.method(Atomics, 'notify', (fields: Int32Array, field: number) => {
    queueMicrotask(() => notify(fields, done));
    return notify(fields, field);
  });
  const bytes = Buffer.concat(Array.from({ length: 16 }, (_, part) => Buffer.alloc(1024 * 1024, 1 + part)));
  await writeDurably(file.fd, bytes, 0);
  assert.ok(readFileSync(path).equals(bytes));
  await file.close();
});

test('concurrent writes are done in order, and a failed one does not affect the others', async () => {
  const path = join(folder, 'order');
  const file = await open(path, 'w+');
  const readOnly = await open(path, 'r');
  const ended: string[] = [];
  const note = (name: string, write: Promise<void>): Promise<void> =>
    write.then(
      () => void ended.push(name),
      (error: Error & { code: string }) => void ended.push(`${name} ${error.code}`),
    );
  await Promise.all([
    note('first', writeDurably(file.fd, Buffer.from('aaaa'), 0)),
    note('refused', writeDurably(readOnly.fd, Buffer.from('bbbb'), 0)),
    note('last', writeDurably(file.fd, Buffer.from('cc'), 1)),
  ]);
  await Promise.all([file.close(), readOnly.close()]);
  assert.deepEqual(ended, ['first', 'refused EBADF', 'last']);
  assert.equal(await readFile(path, 'utf8'), 'acca');
});

test('a failed sync always gives EIO, because the state on disk is unknown', { skip: onlyOnLinux }, async () => {
  // A pipe supports writes, but not sync.
  const path = join(folder, 'pipe');
  await promisify(execFile)('mkfifo', [path]);
  const [reader, writer] = await Promise.all([open(path, 'r'), open(path, 'w')]);
  await assert.rejects(
    writeDurably(writer.fd, new Uint8Array(0), 0),
    (error: Error & { code: string }) => error.code === 'EIO' && /^sync: EINVAL/.test(error.message),
  );
  await Promise.all([reader.close(), writer.close()]);
});

test('a process exits by itself, but only when its writes are complete', async () => {
  const path = join(folder, 'process');
  const script = `
    import { openSync } from 'node:fs';
    import { writeInWorker } from ${JSON.stringify(new URL('./write-worker.ts', import.meta.url).href)};
    const writeDurably = (...write) => writeInWorker(...write, { syncs: true });
    const fd = openSync(${JSON.stringify(path)}, 'w+');
    writeDurably(fd, Buffer.from('first'), 0).then(() => setImmediate(() => writeDurably(fd, Buffer.from('second'), 5)));
  `;
  await promisify(execFile)(process.execPath, ['--input-type=module', '-e', script], { timeout: 30_000 });
  assert.equal(await readFile(path, 'utf8'), 'firstsecond');
});
