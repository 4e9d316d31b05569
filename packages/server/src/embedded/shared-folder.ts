import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { lstat, mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseAddress } from '@dcache/base';
import { nodeFileSystem, RaftError } from '@dcache/raft';
import { storedName } from '../log/local-log.js';
import type { Plan } from './plan.js';

/** Where the process that runs the node serves the others. */
export interface Owner {
  readonly pid: number;
  readonly address: string;
  readonly listen?: string | undefined;
  /** Missing for version 0.3.0, whose lock says nothing about a process in another container. */
  readonly hasSocketLock?: boolean;
}

/**
 * The folder of a node, which all processes of a host may use. The one that has its lock runs the node, and writes its address into
 * `owner.json`. (ADR 113)
 */
export class SharedFolder {
  readonly path: string;
  readonly #ownerFile: string;

  private constructor(path: string) {
    this.path = path;
    this.#ownerFile = join(path, 'owner.json');
  }

  /** Undefined if the data is in memory. Workers without a `dataDir` get a temporary one, so that a reload keeps their data. */
  static async of({ dataDir, hasSiblings, listen }: Plan): Promise<SharedFolder | undefined> {
    if (dataDir === undefined && !hasSiblings) return undefined;
    const path = dataDir === undefined ? await temporaryFolder(listen) : resolve(dataDir);
    await mkdir(path, { recursive: true, mode: 0o700 }).catch((error: Error) => {
      throw new Error(`dataDir ${path} cannot be used: ${error.message}`);
    });
    return new SharedFolder(path);
  }

  /** Returns the function that releases the lock, or undefined if a running process has it. */
  async lock(): Promise<(() => Promise<void>) | undefined> {
    const owner = await this.owner();
    if (owner && !owner.hasSocketLock && (await isReachable(owner.address))) return undefined;
    try {
      const release = await nodeFileSystem.lock(this.path);
      await this.withdraw();
      return release;
    } catch (error) {
      if (error instanceof RaftError && / by (process|other)/.test(error.message)) return undefined;
      throw new Error(`dataDir ${this.path} cannot be used: ${(error as Error).message}`);
    }
  }

  /** The id of the node. It belongs to the folder, because host names and addresses of containers change. */
  async id(prefix: string): Promise<string> {
    return (await storedName(this.path)) ?? `${prefix}-${randomBytes(4).toString('hex')}`;
  }

  async announce(owner: Owner): Promise<void> {
    await writeFile(`${this.#ownerFile}.part`, JSON.stringify({ ...owner, hasSocketLock: true }));
    await rename(`${this.#ownerFile}.part`, this.#ownerFile);
  }

  withdraw(): Promise<void> {
    return rm(this.#ownerFile, { force: true });
  }

  /** The last process that has served. Undefined if it has stopped in order. */
  async owner(): Promise<Owner | undefined> {
    try {
      const owner = JSON.parse(await readFile(this.#ownerFile, 'utf8')) as Owner;
      return parseAddress(owner.address) && owner;
    } catch {
      return undefined;
    }
  }
}

/** A folder for the workers of one primary process and application. Removes those whose primary has ended. */
async function temporaryFolder(listen: string | undefined): Promise<string> {
  const uid = process.getuid?.();
  const parent = join(tmpdir(), `dcache-workers-${uid ?? 'user'}`);
  await mkdir(parent, { recursive: true, mode: 0o700 });
  const found = await lstat(parent);
  if (!found.isDirectory() || (uid !== undefined && found.uid !== uid))
    throw new Error(`${parent} belongs to another user, so the workers cannot keep their data there; give a dataDir`);
  for (const name of await readdir(parent))
    if (!isRunning(Number.parseInt(name, 10)))
      // Another worker may remove it at the same time.
      await rm(join(parent, name), { recursive: true, force: true }).catch(() => {});
  // One daemon of PM2 runs several applications.
  const application = JSON.stringify([process.cwd(), process.env['pm_id'] && process.env['name'], listen]);
  return join(parent, `${process.ppid}-${createHash('sha256').update(application).digest('hex').slice(0, 16)}`);
}

async function isReachable(address: string): Promise<boolean> {
  const socket = connect(parseAddress(address)!);
  return once(socket, 'connect', { signal: AbortSignal.timeout(1_000) })
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.on('error', () => {}).destroy());
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'ESRCH';
  }
}
