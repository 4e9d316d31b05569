import { randomBytes } from 'node:crypto';
import { closeSync, fstatSync, openSync } from 'node:fs';
import { link, unlink, writeFile } from 'node:fs/promises';
import { resolve } from 'node:path';
import { inheritOwnership } from '#base/data-directory';
import { RaftError } from '../errors.ts';
import { detectLockLoss, fileIdOf, type HeldLock } from './lock-mark.ts';
import { currentProcessOwner, isAlive, type Owner, readOwner } from './lock-owner.ts';
import { listenIn, removeSocket } from './lock-socket.ts';

/** Interval between checks for a lost lock, in milliseconds. Each write is checked anyway. */
const checkIntervalMs = 3_000;
/** How many times to try to take the lock while other processes compete for it. */
const maxLockAttempts = 8;

/** The locks that this thread holds, keyed by absolute directory path. */
const heldLocks = new Map<string, HeldLock>();

/** The lock that this thread has taken for the directory, if there is one. */
export function heldLockOf(directory: string): HeldLock | undefined {
  return heldLocks.get(resolve(directory));
}

/**
 * Locks `directory` until the returned function is called or the thread exits. The lock is a file named `lock` that
 * identifies its owner. (docs/design/log.md#the-directory-lock)
 *
 * Node.js has no `flock`, so the file is written under a temporary name and then hard-linked to `lock`, which fails if
 * `lock` exists. A lock is stale if its owner's socket is not listening. To remove a stale lock, a process must first
 * create a takeover file, which only one process can do.
 *
 * A process on another machine cannot reach the socket, so it will take over the lock. In that case, `onLost` is called
 * and writes fail. See `HeldLock`.
 */
export async function lockDirectory(
  directory: string,
  onLost: (error: RaftError) => void = () => {},
): Promise<() => Promise<void>> {
  const path = resolve(directory, 'lock');
  // Check the current owner first, so that a process that is waiting for the lock does not write to the directory.
  let staleOwner = await findStaleOwner(directory, path);
  const token = randomBytes(8).toString('hex');
  const stopListening = await listenIn(directory, token);
  const hasSocket = stopListening !== undefined;
  const candidatePath = `${path}.${token}`;
  try {
    await createFile(candidatePath, `${JSON.stringify(currentProcessOwner(token, hasSocket))}\n`);
    for (let attempt = 0; attempt < maxLockAttempts; attempt++) {
      if (staleOwner) await removeStale(directory, path, staleOwner, candidatePath);
      if (await tryLink(candidatePath, path)) return monitorLock(directory, path, onLost, stopListening);
      staleOwner = await findStaleOwner(directory, path);
    }
    throw new RaftError(
      'foreign',
      `cannot lock ${directory} because other processes are competing for it; give each process its own directory`,
      { reason: 'locked' },
    );
  } catch (error) {
    await stopListening?.();
    throw error;
  } finally {
    await unlink(candidatePath).catch(() => {});
  }
}

/** Returns the dead owner of the lock, or undefined if there is no lock. Throws if the owner is alive. */
async function findStaleOwner(directory: string, path: string): Promise<Owner | undefined> {
  const owner = await readOwner(path);
  if (!owner || !(await isAlive(directory, owner))) return owner;
  const ownerName = `process ${owner.pid}${owner.host ? ` on ${owner.host}` : ''}`;
  throw new RaftError(
    'foreign',
    `${directory} is in use by ${ownerName}; stop that process first, or use another directory`,
    { reason: 'locked' },
  );
}

/** Periodically checks that a newly acquired lock is still held. Returns a function that releases the lock. */
function monitorLock(
  directory: string,
  path: string,
  onLost: (error: RaftError) => void,
  stopListening: (() => Promise<void>) | undefined,
): () => Promise<void> {
  const key = resolve(directory);
  // Keep the file open, so that a replacement cannot reuse its inode number and pass for our lock.
  const fd = openSync(path, 'r');
  const heldLock: HeldLock = { path, file: fileIdOf(fstatSync(fd, { bigint: true })) };
  heldLocks.set(key, heldLock);
  let releasePromise: Promise<void> | undefined;
  const check = async (): Promise<void> => {
    const loss = await detectLockLoss(heldLock);
    if (releasePromise) return;
    if (loss) onLost(new RaftError('foreign', loss));
    else timer.refresh();
  };
  const timer = setTimeout(() => void check(), checkIntervalMs).unref();
  const release = async (): Promise<void> => {
    clearTimeout(timer);
    if (heldLocks.get(key) === heldLock) heldLocks.delete(key);
    const loss = await detectLockLoss(heldLock);
    closeSync(fd);
    // As long as the socket is listening, no other process on this machine will replace the file.
    if (!loss) await unlink(path).catch(() => {});
    await stopListening?.();
  };
  return () => {
    releasePromise ??= release();
    return releasePromise;
  };
}

async function createFile(path: string, text: string): Promise<void> {
  // Under Yarn's Plug'n'Play, `open` returns a file handle that `await using` rejects.
  await writeFile(path, text, { flag: 'wx', mode: 0o600 });
  await inheritOwnership(path);
}

/** Creates a hard link. Returns false if `to` already exists. */
async function tryLink(from: string, to: string): Promise<boolean> {
  try {
    await link(from, to);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EEXIST') return false;
    throw error;
  }
}

/**
 * Removes a file whose owner is dead. To do so, a process creates a takeover file named after the owner's token, and
 * then reads the file again. Only the holder of this takeover file removes the file, so it cannot belong to another
 * process by then. A takeover file whose own holder is dead is removed in the same way.
 */
async function removeStale(directory: string, path: string, staleOwner: Owner, candidatePath: string): Promise<void> {
  const takeoverPath = resolve(directory, `lock.takeover.${staleOwner.token}`);
  if (!(await tryLink(candidatePath, takeoverPath))) {
    const holder = await readOwner(takeoverPath);
    if (holder !== undefined && !(await isAlive(directory, holder)))
      await removeStale(directory, takeoverPath, holder, candidatePath);
    return;
  }
  try {
    if ((await readOwner(path))?.token === staleOwner.token) await unlink(path);
    await removeSocket(directory, staleOwner.token);
  } finally {
    await unlink(takeoverPath);
  }
}
