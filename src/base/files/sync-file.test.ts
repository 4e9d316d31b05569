import assert from 'node:assert/strict';
import { type FileHandle, mkdtemp, open, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { syncFile } from './sync-file.ts';

for (const method of ['sync', 'datasync'] as const)
  test(`${method} uses the descriptor if the handle does not implement it, but never after a real failure`, async (t) => {
    const directory = await mkdtemp(join(tmpdir(), 'dcache-sync-'));
    const file = await open(join(directory, 'file'), 'w');
    t.after(() => file.close().then(() => rm(directory, { recursive: true })));
    const failing = (fd: number, message: string) =>
      ({ fd, [method]: () => assert.fail(new Error(message)) }) as unknown as FileHandle;
    await syncFile(failing(file.fd, 'Method not implemented.'), method);
    await assert.rejects(syncFile(failing(2 ** 30, 'Method not implemented.'), method), { syscall: `f${method}` });
    await assert.rejects(syncFile(failing(file.fd, 'EIO: i/o error'), method), /EIO/);
  });
