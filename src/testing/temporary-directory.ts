import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const directories: string[] = [];

/**
 * Creates an empty directory and removes it when the process exits. A test hook could run too early, while a server is
 * still using the directory. Keep the prefix short, because the path of a Unix socket is limited to about 100 bytes.
 */
export function temporaryDirectory(prefix: string): string {
  const directory = mkdtempSync(join(tmpdir(), prefix));
  if (directories.length === 0) process.once('exit', removeDirectories);
  directories.push(directory);
  return directory;
}

function removeDirectories(): void {
  for (const directory of directories) rmSync(directory, { recursive: true, force: true, maxRetries: 3 });
}
