import assert from 'node:assert/strict';
import { test } from 'node:test';
import { IdFile, type TextFile } from './id-file.ts';

class Disk implements TextFile {
  text = '';
  isFull = false;
  writes = 0;

  async read(): Promise<string> {
    return this.text;
  }

  async replace(text: string): Promise<void> {
    if (this.isFull) throw new Error('ENOSPC');
    this.writes++;
    this.text = text;
  }

  async open(cluster = 'one'): Promise<IdFile> {
    const file = new IdFile('ids', () => ({ dataDir: '', cluster }), this);
    await file.load();
    return file;
  }
}

async function save(file: IdFile, ...ids: number[]): Promise<void> {
  file.update(ids);
  await file.pendingWrite;
}

test('the next process of the same cluster knows the ids, until they are removed', async () => {
  const disk = new Disk();
  await save(await disk.open(), 0, 7);
  assert.deepEqual((await disk.open('two')).loadedIds, []);
  const next = await disk.open();
  assert.deepEqual(next.loadedIds, [0, 7]);
  await save(next);
  assert.deepEqual((await disk.open()).loadedIds, []);
});

test('only changes are written, and a failed write is repeated', async () => {
  const disk = new Disk();
  const file = await disk.open();
  await save(file);
  for (const isFull of [true, false, false]) {
    disk.isFull = isFull;
    await save(file, 7);
  }
  assert.deepEqual([disk.text, disk.writes], ['one 7\n', 1]);
});
