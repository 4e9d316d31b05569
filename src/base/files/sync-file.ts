import { fdatasync, fsync } from 'node:fs';
import type { FileHandle } from 'node:fs/promises';
import { promisify } from 'node:util';

/**
 * Flushes a file or directory to the disk. Always use this instead of the handle's methods, which Yarn's Plug'n'Play
 * does not implement. It tries those methods first, because `close()` waits for them before it frees the descriptor,
 * and falls back on the descriptor functions.
 */
export async function syncFile(file: FileHandle, method: 'sync' | 'datasync' = 'sync'): Promise<void> {
  try {
    await file[method]();
  } catch (error) {
    // Never retry a real failure: the kernel reports lost data only once, so the second sync would succeed.
    if (!(error as Error).message.startsWith('Method not implemented')) throw error;
    await promisify(method === 'sync' ? fsync : fdatasync)(file.fd);
  }
}
