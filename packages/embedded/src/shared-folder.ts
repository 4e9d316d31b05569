import { createHash, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { lstat, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { parseAddress, settingName } from '@dcache/base';
import { nodeFileSystem, RaftError } from '@dcache/raft';
import { storedName } from 'dcache/embedding/worker';
import { limitToThisBoot } from './boot-mark.js';
import type { QuestionPort } from './questions.js';
import type { ResolvedOptions } from './resolved-options.js';

/** Where the process that runs the node serves the others. */
export interface Owner {
  readonly pid: number;
  readonly address: string;
  readonly listen?: string | undefined;
  /** The fixed port for clients, or 0. Missing for version 0.3.0, like `questions`. */
  readonly port?: number;
  /** A hash of the option `backup`, which also exists without one. Missing up to version 0.4.0, which opens no port for others. */
  readonly backupId?: string;
  readonly questions?: QuestionPort;
  /** Missing for version 0.3.0, whose lock says nothing about a process in another container. */
  readonly hasSocketLock?: boolean;
}

/** Version 0.3.0 uses the second name. Tools such as nodemon restart an application when a JSON file changes. */
const ownerFiles = ['owner', 'owner.json'] as const;

/** The names that a node creates in its folder. */
const ownNames =
  /^(raft|lost\+found|bootstrapping|superseded|\.DS_Store|(lock|owner|dcache\.json|serf\.snapshot)(\..*)?)$/;

/**
 * The folder of a node, which all processes of a host may use. The one that has its lock runs the node, and writes its address into
 * the file `owner`. (ADR 113)
 */
export class SharedFolder {
  readonly path: string;
  readonly isTemporary: boolean;
  /** Whether its data is never used after the machine has stopped. Valid after `lock`. */
  isForOneBoot = false;
  #hasOldSibling = false;

  private constructor(path: string, isTemporary: boolean) {
    this.path = path;
    this.isTemporary = isTemporary;
  }

  /** Undefined if the data is in memory. Workers without a `dataDir` get a temporary one, so that a reload keeps their data. */
  static async of({ dataDir, hasSiblings, listen }: ResolvedOptions): Promise<SharedFolder | undefined> {
    if (dataDir === undefined && !hasSiblings) return undefined;
    const path = dataDir === undefined ? await temporaryFolder(listen) : resolve(dataDir);
    await mkdir(path, { recursive: true, mode: 0o700 }).catch((error: Error) => {
      throw new Error(`${settingName('data-dir')} ${path} cannot be used: ${error.message}`, { cause: error });
    });
    return new SharedFolder(path, dataDir === undefined);
  }

  /** Returns the function that releases the lock, or undefined if a running process has it. */
  async lock(): Promise<(() => Promise<void>) | undefined> {
    const owner = await this.owner();
    if (owner && !owner.hasSocketLock && (await isReachable(owner.address))) return undefined;
    try {
      const release = await nodeFileSystem.lock(this.path);
      await this.withdraw();
      await this.#hideFromGit();
      this.isForOneBoot = this.isTemporary && (await limitToThisBoot(this.path));
      return release;
    } catch (error) {
      if (error instanceof RaftError && / by (process|other)/.test(error.message)) return undefined;
      throw new Error(`${settingName('data-dir')} ${this.path} cannot be used: ${(error as Error).message}`, {
        cause: error,
      });
    }
  }

  /** The id of the node. It belongs to the folder, because host names and addresses of containers change. */
  async id(prefix: string): Promise<string> {
    return (await storedName(this.path)) ?? `${prefix}-${randomBytes(4).toString('hex')}`;
  }

  async announce(owner: Owner): Promise<void> {
    const file = join(this.path, ownerFiles[this.#hasOldSibling ? 1 : 0]);
    await writeFile(`${file}.part`, JSON.stringify({ ...owner, hasSocketLock: true }), { mode: 0o600 });
    await nodeFileSystem.rename(`${file}.part`, file);
  }

  async withdraw(): Promise<void> {
    for (const name of ownerFiles) await rm(join(this.path, name), { force: true, maxRetries: 5 });
  }

  /** This process follows a running one. If that one uses the file of version 0.3.0, such processes may follow this one later. */
  noteSibling(): void {
    this.#hasOldSibling = existsSync(join(this.path, ownerFiles[1]));
  }

  /** The last process that has served. Undefined if it has stopped in order. */
  async owner(): Promise<Owner | undefined> {
    // A process of version 0.3.0 does not remove the file of a killed one of this version.
    for (const name of ownerFiles.toReversed()) {
      try {
        const owner = JSON.parse(await readFile(join(this.path, name), 'utf8')) as Owner;
        if (parseAddress(owner.address)) return owner;
      } catch {
        // It is missing or incomplete.
      }
    }
    return undefined;
  }

  /** Not in a folder that also has files of the user, or a `.gitignore`. The node does not need the file, so errors are ignored. */
  async #hideFromGit(): Promise<void> {
    const names = await readdir(this.path).catch(() => undefined);
    if (names?.every((name) => ownNames.test(name)))
      await writeFile(join(this.path, '.gitignore'), '*\n', { flag: 'wx' }).catch(() => {});
  }
}

/** A folder for the workers of one primary process and application. Removes those whose primary has ended. */
async function temporaryFolder(listen: string | undefined): Promise<string> {
  const uid = process.getuid?.();
  const parent = join(tmpdir(), `dcache-workers-${uid ?? 'user'}`);
  await mkdir(parent, { recursive: true, mode: 0o700 });
  const found = await lstat(parent);
  if (!found.isDirectory() || (uid !== undefined && found.uid !== uid))
    throw new Error(
      `${parent} belongs to another user, so the workers cannot keep their data there; give a ${settingName('data-dir')}`,
    );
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
