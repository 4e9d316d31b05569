import { randomBytes } from 'node:crypto';
import { existsSync } from 'node:fs';
import { lstat, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { fileError, StartError, settingName } from '#base';
import {
  inheritOwnership,
  makePrivateDirectory,
  networkId,
  type Owner,
  ownerFile,
  ownerFiles,
  ownerOf,
  privateDirectory,
  readOwnerFile,
  shareWithContainers,
} from '#base/data-directory';
import { nodeFileSystem, RaftError } from '#raft';
import { readStoredName } from '#server/embedding/worker';
import { limitToThisBoot } from './boot-mark.ts';
import type { ResolvedOptions } from './resolved-options.ts';
import { prepareWorkerDirectory } from './worker-directory.ts';

/** Remembers the port for clients. It is not JSON, because nodemon restarts an application when such a file changes. */
const portFile = 'dcache.port';

/** A node creates these files only after `dcache.json`. If that is missing, files with these names are the user's. */
const reservedNames = ['bootstrapping', 'superseded', 'replaced', 'serf.snapshot'];

/**
 * A data directory that all processes on a host can share. The process that holds its lock runs the node, and publishes
 * its address in the owner file (docs/design/embedded.md#one-node-for-each-host). The directory also keeps the node's
 * ID and client port across restarts.
 */
export class SharedDirectory {
  readonly path: string;
  readonly isTemporary: boolean;
  /** Whether the data is discarded after a reboot. Valid only after `lock` succeeds. */
  isForOneBoot = false;
  /** Stops making the node reachable from other containers. Set while this process has an owner file. */
  #stopSharing: (() => void) | undefined;

  private constructor(path: string, isTemporary: boolean) {
    this.path = path;
    this.isTemporary = isTemporary;
  }

  /**
   * Opens the directory, or returns undefined for in-memory data. Cluster workers without a `dataDir` get a temporary
   * directory, so that their data survives a reload.
   */
  static async open({ dataDir, hasSiblings, listen }: ResolvedOptions): Promise<SharedDirectory | undefined> {
    if (dataDir === undefined && !hasSiblings) return undefined;
    const path = dataDir === undefined ? await prepareWorkerDirectory(listen) : resolve(dataDir);
    await nodeFileSystem.makeDirectory(path).catch((error: Error) => {
      throw fileError(`${settingName('data-dir')} ${path} cannot be used`, error);
    });
    return new SharedDirectory(path, dataDir === undefined);
  }

  /**
   * Acquires the directory's lock, removes the previous owner's files, and sets `isForOneBoot`. Returns a release
   * function, or undefined if another process holds the lock.
   */
  async lock(): Promise<(() => Promise<void>) | undefined> {
    try {
      await this.#checkReservedNames();
      const release = await nodeFileSystem.lock(this.path);
      await this.removeOwnerFiles();
      this.isForOneBoot = this.isTemporary && (await limitToThisBoot(this.path));
      return release;
    } catch (error) {
      if (error instanceof RaftError && error.reason === 'locked') return undefined;
      throw fileError(`${settingName('data-dir')} ${this.path} cannot be used`, error as Error);
    }
  }

  /**
   * Returns the stored node ID, or generates one that starts with `prefix`. This method does not store a generated ID.
   * The ID is tied to the directory, because containers' host names and addresses change.
   */
  readOrCreateNodeId(prefix: string): string {
    return readStoredName(this.path) ?? `${prefix}-${randomBytes(4).toString('hex')}`;
  }

  /**
   * Makes the node reachable from other containers, and writes the owner file. The caller must hold the lock; acquiring
   * it has removed the files of previous owners.
   */
  async writeOwnerFile(owner: Owner): Promise<void> {
    this.#stopSharing = await shareWithContainers(this.path, owner);
    await makePrivateDirectory(join(this.path, privateDirectory));
    const temporaryName = `${ownerFile}.part`;
    await rm(join(this.path, temporaryName), { force: true });
    // Without `hasSocketLock`, version 0.13.0 would not take over while any program listens at the address.
    await this.#createFile(temporaryName, JSON.stringify({ ...owner, hasSocketLock: true, network: networkId() }));
    await nodeFileSystem.rename(join(this.path, temporaryName), join(this.path, ownerFile));
    // During a rolling reload, processes of version 0.13.0 look here. Git would store only the link's target path.
    const link = join(this.path, 'dcache.owner');
    await symlink(ownerFile, link).then(
      () => inheritOwnership(link),
      () => {},
    );
  }

  /** Stops sharing the node and removes the owner files, but not user files that happen to have the same names. */
  async removeOwnerFiles(): Promise<void> {
    this.#stopSharing?.();
    this.#stopSharing = undefined;
    for (const file of ownerFiles.map((name) => join(this.path, name)))
      if (await readOwnerFile(file)) await rm(file, { force: true, maxRetries: 5 });
  }

  readOwner(): Promise<Owner | undefined> {
    return ownerOf(this.path);
  }

  /** Returns the port assigned on first start, or 0. It is reused because some applications save it during setup. */
  async rememberedPort(): Promise<number> {
    const port = Number(await readFile(join(this.path, portFile), 'utf8').catch(() => ''));
    return Number.isInteger(port) && port > 0 && port <= 65_535 ? port : 0;
  }

  /**
   * Stores the port. An existing record is kept even if its port is currently taken. The file is optional, so errors
   * are ignored.
   */
  async rememberPort(port: number): Promise<void> {
    if ((await this.rememberedPort()) !== 0) return;
    await rm(join(this.path, portFile), { force: true })
      .then(() => this.#createFile(portFile, `${port}\n`))
      .catch(() => {});
  }

  async #createFile(name: string, text: string): Promise<void> {
    await writeFile(join(this.path, name), text, { flag: 'wx', mode: 0o600 });
    await inheritOwnership(join(this.path, name));
  }

  /** Throws if the directory contains a user's file with a name that the node needs. */
  async #checkReservedNames(): Promise<void> {
    // A user's empty `lock` file would be removed as stale, so catch it here. Locking rejects any other foreign file.
    const hasEmptyLock = (await lstat(join(this.path, 'lock')).catch(() => undefined))?.size === 0;
    const conflictingName = hasEmptyLock
      ? 'lock'
      : (await readdir(this.path)).find((name) => reservedNames.includes(name));
    // If `dcache.json` exists, a node has used this directory before, so the file is the node's own.
    if (conflictingName !== undefined && !this.isTemporary && !existsSync(join(this.path, 'dcache.json')))
      throw new StartError(
        'foreign',
        `it contains ${conflictingName}, a name reserved by the node; move it elsewhere, or use a subdirectory`,
      );
  }
}
