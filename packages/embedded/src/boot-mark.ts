import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fromUtf8, utf8 } from '@dcache/base';
import { nodeFileSystem, readSmallFile, replaceFile } from '@dcache/raft';

const markFile = 'boot';

/**
 * Makes sure that the data in a temporary folder is used only until the machine stops, so that it needs no sync. The name of the
 * folder is not sufficient: a primary process often gets the same id after a restart. Call it with the lock of the folder.
 *
 * Returns false on a system without an id for each boot. Its uptime is no substitute: a step of the clock would delete live data.
 */
export async function limitToThisBoot(folder: string): Promise<boolean> {
  const boot = await readFile('/proc/sys/kernel/random/boot_id', 'utf8').catch(() => '');
  if (boot === '') return false;
  const mark = await readSmallFile(nodeFileSystem, folder, markFile);
  if (mark !== undefined && fromUtf8(mark) === boot) return true;
  // Without a mark, the folder is new, or a worker of version 0.4.0 has synced its data.
  if (mark !== undefined) {
    for (const name of await readdir(folder))
      if (name !== markFile && !name.startsWith('lock')) await rm(join(folder, name), { recursive: true, force: true });
  }
  // Last, so that a process that is killed during the removal leaves the old mark. Durably, so that unsynced data never lacks a mark.
  await replaceFile(nodeFileSystem, folder, markFile, utf8(boot));
  return true;
}
