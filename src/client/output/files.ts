import { constants, fstatSync, type Stats } from 'node:fs';
import { type FileHandle, open, readdir, readlink, realpath, rename, rm, stat } from 'node:fs/promises';
import { hostname } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { isatty } from 'node:tty';
import { untilAborted } from '#base';
import { syncFile } from '#base/sync-file';
import { cancellationError } from '../connection/link.ts';
import { FileError, isSystemError } from './file-error.ts';

/** The permissions for a new snapshot file. Only its owner may read it, because it contains all cached values. */
const privateMode = 0o600;

/** Writes data by calling `put` for each chunk. */
export type Fill = (put: (chunk: Uint8Array) => Promise<unknown>) => Promise<void>;

/**
 * Classifies a snapshot destination:
 * - `file`: a regular file, which need not exist yet
 * - `stream`: a pipe or a device
 * - `stdout`: standard output, given as `-` or by a path such as `/dev/stdout`
 *
 * Rejects with a `FileError` for anything else, or if standard output is a terminal, which binary data could garble.
 */
export async function targetKind(file: string): Promise<'file' | 'stream' | 'stdout'> {
  if (file === '-') return checkedStdout();
  const stats = await stat(file).catch((error: NodeJS.ErrnoException) => {
    if (error.code !== 'ENOENT') throw new FileError(file, 'written', error);
  });
  if (!stats) return 'file';
  if (isStandardOutput(stats)) return checkedStdout();
  if (stats.isFile()) return 'file';
  if (stats.isFIFO() || stats.isCharacterDevice()) return 'stream';
  throw new FileError(file, 'written', new Error('it must be a file or a pipe; use - for standard output'));
}

function checkedStdout(): 'stdout' {
  rejectTerminal(process.stdout.fd, 'standard output', 'written');
  return 'stdout';
}

/** Throws a `FileError` if `fd` is a terminal, because a snapshot is binary data. `name` appears in the message. */
export function rejectTerminal(fd: number, name: string, purpose: 'read' | 'written'): void {
  if (!isatty(fd)) return;
  const advice =
    purpose === 'read'
      ? 'specify a file, or redirect the input from a file'
      : 'specify a file, or redirect the output to a file';
  throw new FileError(name, purpose, new Error(`it is a terminal; ${advice}`));
}

function isStandardOutput({ dev, ino, rdev }: Stats): boolean {
  try {
    const stdout = fstatSync(process.stdout.fd);
    return stdout.dev === dev && stdout.ino === ino && stdout.rdev === rdev;
  } catch {
    // The file descriptor is closed.
    return false;
  }
}

/** Writes to a pipe or a device. Waits for the reader of a pipe until `signal` aborts. */
export async function writeThrough(file: string, fill: Fill, signal: AbortSignal): Promise<void> {
  const handle = await openFor('written', file, constants.O_WRONLY, { signal });
  try {
    rejectTerminal(handle.fd, file, 'written');
    await fill((chunk) => unlessAborted(handle.writeFile(chunk), signal));
  } catch (error) {
    throw isSystemError(error) ? new FileError(file, 'written', error) : error;
  } finally {
    // Closing would wait for a write that may never complete.
    if (!signal.aborted) await handle.close();
  }
}

/**
 * Writes a new file, which replaces the old one only when it is complete and on disk. Keeps the mode, and follows
 * symbolic links.
 */
export async function replaceFile(file: string, fill: Fill): Promise<void> {
  const { target, mode } = await resolveTarget(file);
  await removeAbandoned(target);
  const partialPath = `${target}${partialMark}${hostname()}-${process.pid}`;
  const handle = await openFor('written', file, 'wx', { path: partialPath, mode: privateMode });
  try {
    if (mode !== privateMode) await handle.chmod(mode);
    await fill((chunk) => handle.writeFile(chunk));
    await syncFile(handle);
    await handle.close();
    await rename(partialPath, target);
    await syncDirectory(dirname(target));
  } catch (error) {
    await handle.close().catch(() => {});
    await rm(partialPath, { force: true });
    throw isSystemError(error) ? new FileError(file, 'written', error) : error;
  }
}

/** Separates a file name from the suffix that identifies its writer: `backup.part-HOST-PID`. */
const partialMark = '.part-';
/** A partial file written by another machine counts as abandoned once it has been unmodified for this long. */
const abandonedAfterMs = 24 * 3_600_000;

/** Removes partial files for `target` left behind by killed processes. Each can be as large as the cache. */
async function removeAbandoned(target: string): Promise<void> {
  const directory = dirname(target);
  const partialPrefix = `${basename(target)}${partialMark}`;
  // The directory may be writable but not readable, in which case cleanup is skipped.
  const names = await readdir(directory).catch(() => []);
  for (const name of names) {
    if (!name.startsWith(partialPrefix)) continue;
    const path = join(directory, name);
    const [, host, pid] = /^(.*)-(\d+)$/.exec(name.slice(partialPrefix.length)) ?? [];
    // Ignore other files with this prefix, such as the output of `split`.
    if (pid === undefined) continue;
    const isFromThisHost = host === hostname();
    const isAbandoned = isFromThisHost ? !isOtherProcessRunning(Number(pid)) : await isPastAbandonmentAge(path);
    if (isAbandoned) await rm(path, { force: true });
  }
}

function isOtherProcessRunning(pid: number): boolean {
  // This process has not created its file yet, so an earlier process with the same ID left this one.
  if (pid === process.pid) return false;
  try {
    // Signal 0 only tests whether the process exists.
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ESRCH';
  }
}

async function isPastAbandonmentAge(path: string): Promise<boolean> {
  const stats = await stat(path).catch(() => undefined);
  return stats !== undefined && Date.now() - stats.mtimeMs > abandonedAfterMs;
}

/**
 * Opens `path`, which error messages refer to as `file`. Opening a pipe waits until its other end is opened or `signal`
 * is aborted. File system errors reject with a `FileError`.
 */
export async function openFor(
  purpose: 'read' | 'written',
  file: string,
  flags: string | number,
  { path = file, mode, signal }: { readonly path?: string; readonly mode?: number; readonly signal?: AbortSignal } = {},
): Promise<FileHandle> {
  try {
    const opening = open(path, flags, mode);
    if (!signal) return await opening;
    return await unlessAborted(opening, signal).catch((error) => {
      // The caller has stopped waiting, so close the file if it opens later.
      void opening.then((handle) => handle.close()).catch(() => {});
      throw error;
    });
  } catch (error) {
    throw isSystemError(error) ? new FileError(file, purpose, error) : error;
  }
}

/**
 * Waits for `promise` unless `signal` is aborted first. A libuv thread may remain blocked on a pipe after the abort, in
 * which case the process must be terminated with a signal.
 */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  return untilAborted(promise, signal, cancellationError);
}

/** Resolves symbolic links, and returns the file's mode, or the default mode if it does not exist yet. */
async function resolveTarget(file: string): Promise<{ readonly target: string; readonly mode: number }> {
  try {
    const target = await realpath(file);
    return { target, mode: (await stat(target)).mode & 0o777 };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT')
      throw new FileError(file, 'written', error as NodeJS.ErrnoException);
  }
  // The file does not exist, or is a link to a missing file.
  const linkTarget = await readlink(file).catch(() => undefined);
  return { target: linkTarget === undefined ? file : resolve(dirname(file), linkTarget), mode: privateMode };
}

/** Makes the new name durable, if the directory can be opened and the file system supports it. */
async function syncDirectory(path: string): Promise<void> {
  const handle = await open(path, 'r').catch(() => undefined);
  if (handle) await syncFile(handle).catch(() => {});
  await handle?.close();
}
