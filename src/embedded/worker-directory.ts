import { createHash } from 'node:crypto';
import { lstat, mkdir, readdir, readFile, readlink, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { StartError, settingName } from '#base';
import { isProcessRunning } from '#base/local-nodes';
import { nodeFileSystem } from '#raft';

/**
 * A file that records the primary process's PID namespace. Containers can share a temporary directory without seeing
 * each other's processes.
 */
const namespaceFile = 'dcache.namespace';
/**
 * How long to keep an unmodified directory from a different or unknown namespace. A free lock does not prove that it is
 * abandoned, because the lock is also free during a reload.
 */
const abandonedAfterMs = 3_600_000;

/**
 * Returns the temporary directory shared by one application's workers under one primary process. Also removes
 * directories whose primary has exited.
 */
export async function prepareWorkerDirectory(listen: string | undefined): Promise<string> {
  const uid = process.getuid?.();
  const parent = join(tmpdir(), `dcache-workers-${uid ?? 'user'}`);
  await mkdir(parent, { recursive: true, mode: 0o700 });
  const stats = await lstat(parent);
  if (!stats.isDirectory() || (uid !== undefined && stats.uid !== uid))
    throw new StartError(
      'foreign',
      `${parent} is not a directory owned by this user, so the workers cannot store their data there; set ` +
        `${settingName('data-dir')}`,
    );
  const namespace = await readlink('/proc/self/ns/pid').catch(() => '');
  for (const name of await readdir(parent)) {
    // Each directory is named `PID-HASH`, after its primary process and its application.
    const primaryPid = Number.parseInt(name, 10);
    if (!isProcessRunning(primaryPid)) await removeIfAbandoned(join(parent, name), namespace).catch(() => {});
  }
  // One PM2 daemon runs several applications, so include the application's PM2 name.
  const application = JSON.stringify([process.cwd(), process.env['pm_id'] && process.env['name'], listen]);
  const path = join(parent, `${process.ppid}-${createHash('sha256').update(application).digest('hex').slice(0, 16)}`);
  // Ignore errors here, because the caller reports an unwritable directory.
  await mkdir(path, { recursive: true, mode: 0o700 })
    .then(() => writeFile(join(path, namespaceFile), namespace, { mode: 0o600 }))
    .catch(() => {});
  return path;
}

/**
 * Removes an abandoned directory. Rejects if a node holds its lock, or if another worker is removing it concurrently.
 */
async function removeIfAbandoned(path: string, ownNamespace: string): Promise<void> {
  const namespace = await readFile(join(path, namespaceFile), 'utf8').catch(() => undefined);
  if (namespace !== ownNamespace && Date.now() - (await lstat(path)).mtimeMs < abandonedAfterMs) return;
  // Take the lock only to verify that no node holds it.
  const release = await nodeFileSystem.lock(path);
  await release();
  await rm(path, { recursive: true, force: true });
}
