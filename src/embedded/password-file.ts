import { randomBytes, randomUUID } from 'node:crypto';
import { link, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inheritOwnership, makePrivateDirectory, privateDirectory } from '#base/data-directory';

const passwordPattern = /^[0-9a-f]{48}$/;

export function generatePassword(): string {
  return randomBytes(24).toString('hex');
}

/**
 * Returns the password that is stored in a data directory, after storing `candidate` if there is none. Processes that
 * call this concurrently get the same result. Rejects if the password can be neither read nor saved.
 */
export async function claimPassword(dataDir: string, candidate: string): Promise<string> {
  const directory = join(dataDir, privateDirectory);
  const path = join(directory, 'password');
  const read = async (): Promise<string | undefined> =>
    passwordPattern.exec((await readFile(path, 'utf8').catch(() => '')).trim())?.[0];
  const stored = await read();
  if (stored) return stored;
  await makePrivateDirectory(directory);
  const temporaryPath = `${path}.${randomUUID()}`;
  try {
    await writeFile(temporaryPath, `${candidate}\n`, { flag: 'wx', mode: 0o600 });
    await inheritOwnership(temporaryPath);
    // Unlike a rename, a link fails if another process was faster.
    await link(temporaryPath, path).catch(() => {});
    const winner = await read();
    if (winner) return winner;
    // The existing file is damaged, for example by a power failure.
    await rename(temporaryPath, path);
    return candidate;
  } finally {
    await rm(temporaryPath, { force: true });
  }
}
