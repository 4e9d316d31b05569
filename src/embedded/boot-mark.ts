import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fromUtf8, utf8 } from '#base';
import { nodeFileSystem, readSmallFile, replaceFile } from '#raft';

/** The file that records the ID of the boot during which the data was written. */
const markFile = 'boot';

/**
 * Discards a temporary directory's data after a reboot, so that it never needs syncing. The directory's name cannot
 * detect this, because a primary process often gets the same PID again. The caller must hold the directory's lock.
 *
 * Returns false if the system has no boot ID. Uptime is not a substitute, because a clock step would delete live data.
 */
export async function limitToThisBoot(directory: string): Promise<boolean> {
  const bootId = await readFile('/proc/sys/kernel/random/boot_id', 'utf8').catch(() => '');
  if (bootId === '') return false;
  const mark = await readSmallFile(nodeFileSystem, directory, markFile);
  if (mark !== undefined && fromUtf8(mark) === bootId) return true;
  // Without a mark, the directory is new, or its data was synced by a 0.4.0 worker.
  if (mark !== undefined) {
    // The data is from an earlier boot. Remove it, but keep the lock that the caller holds.
    for (const name of await readdir(directory))
      if (name !== markFile && !name.startsWith('lock'))
        await rm(join(directory, name), { recursive: true, force: true });
  }
  // Write the mark last, so that an interrupted removal is repeated. Sync it, so that unsynced data always has a mark.
  await replaceFile(nodeFileSystem, directory, markFile, utf8(bootId));
  return true;
}
