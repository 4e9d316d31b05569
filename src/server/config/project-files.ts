/** Keeps a data directory that is inside a project away from the project's tools: git, Jest and file watchers. */
import { existsSync } from 'node:fs';
import { readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { hideFromGit, readOwnerFile } from '#base/data-directory';

/** A JSON extension would make nodemon restart the application whenever this file changes. */
export const downFileName = 'down-nodes';

/** The files that are replaced through a temporary file with the extension `.tmp`. */
const replacedFiles = [
  ...['dcache.json', downFileName, 'abandoned', 'bootstrapping', 'superseded'],
  ...['backup-origin', 'backup-separate', 'backup-successors', 'backup-unchecked'],
];

/** All names that a node creates at the top of its data directory, as patterns for git. */
const ownNames = [
  ...['.gitignore', 'raft/', 'lock', 'lock.*', 'serf.snapshot', 'serf.snapshot.compact'],
  ...['owner', 'dcache.owner', 'dcache.owner.part', 'dcache.port'],
  ...replacedFiles.flatMap((name) => [name, `${name}.tmp`]),
];

const replacedLogPattern = /^replaced(-\d{4}-.*Z)?$/;

/** Call this after opening the log. The node works without any of these changes, so errors are ignored. */
export async function hideFromProjectTools(dataDir: string): Promise<void> {
  const ownerPath = join(dataDir, 'owner');
  const hasUsersOwnerFile = existsSync(ownerPath) && !(await readOwnerFile(ownerPath));
  await hideFromGit(
    dataDir,
    ownNames.filter((name) => name !== 'owner' || !hasUsersOwnerFile).map((name) => `/${name}`),
  );
  // The user may have a `.gitignore` of their own in the data directory, so protect the data separately.
  await hideFromGit(join(dataDir, 'raft'));
  const names = await readdir(dataDir).catch((): string[] => []);
  // This is the file's name in version 0.12.0.
  if (names.includes('down-nodes.json'))
    await rename(join(dataDir, 'down-nodes.json'), join(dataDir, downFileName)).catch(() => {});
  for (const name of names) if (replacedLogPattern.test(name)) await hideReplacedLog(join(dataDir, name));
}

/** Protects a log that `setLogAside` has moved. `jest -u` would delete a snapshot with the old extension `.snap`. */
async function hideReplacedLog(directory: string): Promise<void> {
  const log = join(directory, 'raft');
  const names = await readdir(log).catch((): string[] => []);
  if (!names.includes('identity.json')) return;
  await hideFromGit(directory);
  for (const name of names) {
    const currentName = name.replace(/^(snapshot-[\d-]+)\.snap$/, '$1.state');
    if (!names.includes(currentName)) await rename(join(log, name), join(log, currentName)).catch(() => {});
  }
}
