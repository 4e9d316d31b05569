/** The program that `real-sync.long.test.ts` traces. It prints a line whenever the log has promised durability. */

import { writeSync } from 'node:fs';
import { DiskStorage, type FsyncPolicy } from '../disk/disk-storage.ts';
import { entriesOf, metadataOf, writeState } from './storage.ts';

const [directory, fsync] = process.argv.slice(2) as [string, FsyncPolicy];
const stayAlive = setInterval(() => {}, 1_000);
const storage = await DiskStorage.open({ directory, fsync, segmentBytes: 65_536 });
for (let index = 1; index <= 8; index++) {
  await storage.append(entriesOf(1, index, index, 20_000), { term: 1, vote: 1, commit: index }, true);
  if (fsync === 'everysec') await storage.sync();
  writeSync(1, 'durable\n');
}
await writeState(storage, metadataOf(8, 1), 'state');
writeSync(1, 'durable\n');
await storage.close();
clearInterval(stayAlive);
