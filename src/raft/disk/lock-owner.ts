import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { readdir, readFile, stat } from 'node:fs/promises';
import { hostname } from 'node:os';
import { basename } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { RaftError } from '../errors.ts';
import { isListening } from './lock-socket.ts';

/** The owner of a lock, as stored in the lock file. Version 0.3.0 reads and writes the first four fields. */
export interface Owner {
  readonly pid: number;
  /** The process's start time from `/proc`, used to detect a reused process ID. Empty if unknown. */
  readonly started: string;
  /** The id of the boot in which the process started. Empty if unknown. */
  readonly boot: string;
  /** A random ID for this acquisition of the lock. */
  readonly token: string;
  readonly host?: string;
  /** Whether the owner listens on a socket named after its token. */
  readonly hasSocket?: boolean;
}

/**
 * How long to watch the directory for writes when the owner has no socket and runs in another container, in
 * milliseconds.
 */
const watchMs = 3_000;
/** The position of `starttime` (field 22 in proc(5)) in the result of `statFields`. */
const startTimeField = 19;

export function currentProcessOwner(token: string, hasSocket: boolean): Owner {
  return { pid: process.pid, started: startTimeOf(process.pid), boot: bootId(), token, host: hostname(), hasSocket };
}

/**
 * Returns the lock's owner, or undefined if the file does not exist. A file emptied by a power failure yields a dead
 * owner.
 */
export async function readOwner(path: string): Promise<Owner | undefined> {
  let text: string;
  try {
    text = await readFile(path, 'utf8');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw error;
  }
  // `earlier` matches no real boot ID, so `isAlive` treats this owner as dead.
  if (text.replaceAll('\0', '') === '') return { pid: 0, started: '', boot: 'earlier', token: emptyToken(path) };
  try {
    const owner = JSON.parse(text) as Owner;
    // The token is used in file names.
    if (Number.isSafeInteger(owner.pid) && /^[\w-]{1,64}$/.test(owner.token ?? '')) return owner;
  } catch {
    // Treat invalid JSON like any other unrecognized lock file.
  }
  throw new RaftError('foreign', `${path} is not a valid lock file; remove it if no process is using the directory`);
}

/**
 * Derives a token for an empty lock file from its name. With a constant token, removing an empty takeover file would
 * require creating that same file.
 */
function emptyToken(path: string): string {
  return `empty-${createHash('sha256').update(basename(path)).digest('hex').slice(0, 16)}`;
}

/**
 * Whether the owner still holds the lock on `directory`. An owner on another machine is treated as dead. The check
 * takes `watchMs` if the owner has no socket and ran in another container.
 */
export async function isAlive(directory: string, owner: Owner): Promise<boolean> {
  if (owner.hasSocket) return isListening(directory, owner.token);
  if (owner.boot !== bootId()) return false;
  // Another container's process IDs are not visible here, so its writes are the only sign that it is alive.
  return isRunning(owner) || (isFromAnotherContainer(owner) && (await isBeingModified(directory)));
}

/**
 * Whether the owner's process is still running. The start time rules out another process with the same ID. A zombie
 * counts as dead, although it keeps its ID until its parent reads the exit status.
 */
function isRunning({ pid, started }: Owner): boolean {
  if (pid === process.pid) return started === startTimeOf(pid);
  try {
    // Signal 0 only checks that the process exists.
    process.kill(pid, 0);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return false;
  }
  return (started === '' || started === startTimeOf(pid)) && !isZombie(pid);
}

/**
 * Whether the owner started before this container's first process. If so, its process ID belongs to another container.
 */
function isFromAnotherContainer({ started }: Owner): boolean {
  return started !== '' && Number(started) < Number(startTimeOf(1));
}

/** Whether any file in the directory or its subdirectories changes within `watchMs`. */
async function isBeingModified(directory: string): Promise<boolean> {
  const readModificationTimes = async (): Promise<string> => {
    // Ignore the `lock.*` files, which processes create while they compete for the lock.
    const names = (await readdir(directory, { recursive: true })).filter((name) => !/(^|\/)lock\./.test(name));
    const fileStats = await Promise.all(names.map((name) => stat(`${directory}/${name}`).catch(() => undefined)));
    return fileStats.map((stats) => stats?.isFile() && stats.mtimeMs).join();
  };
  const before = await readModificationTimes();
  await pause(watchMs);
  return (await readModificationTimes()) !== before;
}

/**
 * Whether the process has ended and only its exit status is left. Checks all threads: one of them may still write to
 * the disk after the main thread has ended.
 */
function isZombie(pid: number): boolean {
  try {
    const tasks = `/proc/${pid}/task`;
    // The first field is the thread's state: Z for zombie, or X for dead.
    return readdirSync(tasks).every((task) => /^[ZX]/.test(statFields(`${tasks}/${task}/stat`)[0]!));
  } catch {
    return false;
  }
}

/** Start time of a process from `/proc`. Empty on systems without it. */
function startTimeOf(pid: number): string {
  try {
    return statFields(`/proc/${pid}/stat`)[startTimeField] ?? '';
  } catch {
    return '';
  }
}

/**
 * Returns the fields of a `stat` file, starting with the third. The second is a parenthesized name that can contain any
 * character.
 */
function statFields(path: string): string[] {
  const text = readFileSync(path, 'utf8');
  return text.slice(text.lastIndexOf(')') + 2).split(' ');
}

function bootId(): string {
  try {
    return readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
  } catch {
    return '';
  }
}
