import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { temporaryDirectory } from '#testing';
import { entriesOf, metadataOf, writeState } from '../test/storage.ts';
import { DiskStorage } from './disk-storage.ts';
import { segmentHeaderBytes } from './segment.ts';
import { segmentName } from './segment-file.ts';

const folder = temporaryDirectory('raft-missing-');

const open = (directory: string): Promise<DiskStorage> => DiskStorage.open({ directory, segmentBytes: 65_536 });

// Six segments with one entry each, and a snapshot of the first three.
const original = join(folder, 'original');
const written = await open(original);
for (let index = 1; index <= 6; index++)
  await written.append(entriesOf(1, index, index, 50_000), { term: 1, vote: 1, commit: index });
await writeState(written, metadataOf(3, 1), 'state');
await written.close();

function copyWithout(names: readonly string[]): string {
  const directory = mkdtempSync(join(folder, 'copy-'));
  cpSync(original, directory, { recursive: true });
  for (const name of names) rmSync(join(directory, name));
  return directory;
}

for (const missing of [[6], [5, 6], [4], [2, 5], [1, 2, 3, 4, 5, 6]])
  test(`a log without the segments ${missing} is refused, and no file is removed`, async () => {
    const directory = copyWithout(missing.map(segmentName));
    const names = readdirSync(directory);
    const message = new RegExp(`${segmentName(missing.at(-1)!)} is missing`);
    await assert.rejects(open(directory), { code: 'corrupt', message });
    assert.deepEqual(readdirSync(directory), names);
  });

test('segments before a gap are removed if the snapshot covers the gap', async () => {
  const directory = copyWithout([segmentName(3)]);
  const storage = await open(directory);
  assert.deepEqual([storage.firstIndex(), storage.lastIndex()], [4, 6]);
  await storage.close();
  assert.ok(!readdirSync(directory).includes(segmentName(1)));
});

test('a log of an earlier version gets its marker at the first start', async () => {
  const directory = copyWithout(['newest-6']);
  await (await open(directory)).close();
  rmSync(join(directory, segmentName(6)));
  await assert.rejects(open(directory), { code: 'corrupt' });
});

test('a segment that a crash has left empty is removed later, also if the next write does not fit into it', async () => {
  const directory = copyWithout([]);
  const newest = join(directory, segmentName(6));
  writeFileSync(newest, readFileSync(newest).fill(0, segmentHeaderBytes));
  const storage = await open(directory);
  for (const index of [6, 7])
    await storage.append(entriesOf(1, index, index, 100_000), { term: 1, vote: 1, commit: index });
  await storage.close();
  const reopened = await open(directory);
  await writeState(reopened, metadataOf(7, 1), 'state');
  reopened.compact(7);
  await reopened.close();
  const segments = readdirSync(directory).filter((name) => name.endsWith('.wal'));
  assert.deepEqual(segments, [segmentName(8)]);
});
