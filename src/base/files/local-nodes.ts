/**
 * A registry through which `dcache-client` discovers the embedded nodes on this machine. Each node writes a private
 * file to a temporary directory.
 */
import { createHmac, randomBytes } from 'node:crypto';
import { lstat, mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Owner, readOwnerFile } from './data-directory.ts';

/** The contents of a node's file in the registry. `questions` describes the node's query port. */
export interface LocalNodeEntry extends Pick<Owner, 'pid' | 'address' | 'questions' | 'passwordPort'> {
  /** The address that the node's application uses, and its RPC address. */
  readonly otherAddresses?: readonly string[];
  readonly cwd: string;
  readonly dataDir: string | undefined;
  readonly backup: string | undefined;
  /** The result of `proofOf` for each secret. */
  readonly proofs: readonly string[];
}

const directoryPrefix = 'dcache-nodes-';
const maxEntryBytes = 65_536;
/** Candidate temporary directories. The last is writable even in containers with a read-only file system. */
const temporaryDirectories = (): string[] => [
  ...new Set([tmpdir(), ...(process.platform === 'win32' ? [] : ['/tmp', '/dev/shm'])]),
];

/** Computes a proof that an entry's author knows the secret, so a client can safely send the secret to that address. */
export function proofOf(secret: string, { address, questions }: Pick<LocalNodeEntry, 'address' | 'questions'>): string {
  return createHmac('sha256', secret).update(`local node ${address} ${questions.key}`).digest('hex');
}

/**
 * Writes a node's entry and returns its path, or undefined if no temporary directory is writable. The caller must
 * remove the file.
 */
export async function registerNode(entry: LocalNodeEntry): Promise<string | undefined> {
  for (const parent of temporaryDirectories())
    try {
      const directory = join(parent, `${directoryPrefix}${process.getuid?.() ?? 'user'}`);
      await mkdir(directory, { mode: 0o700 }).catch(() => {});
      if (!(await isOwnDirectory(directory))) continue;
      // Remove the entries of processes that have exited. File names start with the process ID.
      for (const name of await readdir(directory))
        if (!isProcessRunning(Number.parseInt(name, 10))) await rm(join(directory, name), { force: true });
      const path = join(directory, `${entry.pid}-${randomBytes(4).toString('hex')}`);
      await writeFile(path, JSON.stringify(entry), { flag: 'wx', mode: 0o600 });
      return path;
    } catch {
      // The next directory may be writable.
    }
  return undefined;
}

/**
 * Returns the entries of running processes. Any user can create an entry, so other users' entries must prove that they
 * know `secret`.
 */
export async function registeredNodes(secret: string | undefined): Promise<LocalNodeEntry[]> {
  const entries: LocalNodeEntry[] = [];
  for (const parent of temporaryDirectories())
    for (const directory of await pathsIn(parent, directoryPrefix)) {
      const isOwn = await isOwnDirectory(directory);
      for (const path of await pathsIn(directory)) {
        const entry = await readEntry(path);
        if (entry && isProcessRunning(entry.pid) && (isOwn || provesSecret(entry, secret))) entries.push(entry);
      }
    }
  return entries;
}

/** Whether the entry contains a proof that its author knows `secret`. */
export function provesSecret(entry: LocalNodeEntry, secret: string | undefined): boolean {
  return secret !== undefined && entry.proofs.includes(proofOf(secret, entry));
}

export function isProcessRunning(pid: number): boolean {
  try {
    // Signal 0 only tests whether the process exists.
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ESRCH';
  }
}

async function readEntry(path: string): Promise<LocalNodeEntry | undefined> {
  const stats = await lstat(path).catch(() => undefined);
  if (!stats?.isFile() || stats.size > maxEntryBytes) return undefined;
  const entry = (await readOwnerFile(path)) as Partial<LocalNodeEntry> | undefined;
  return Array.isArray(entry?.proofs) ? (entry as LocalNodeEntry) : undefined;
}

async function pathsIn(directory: string, namePrefix = ''): Promise<string[]> {
  const names = await readdir(directory).catch(() => []);
  return names.filter((name) => name.startsWith(namePrefix)).map((name) => join(directory, name));
}

/** Whether the path is a real directory that this user owns. Without user IDs (Windows), any directory counts. */
async function isOwnDirectory(path: string): Promise<boolean> {
  const stats = await lstat(path).catch(() => undefined);
  return stats?.isDirectory() === true && stats.uid === (process.getuid?.() ?? stats.uid);
}
