import type { Logger } from '@dcache/base';
import type { SnapshotMetadata } from '../core/message.js';
import type { FileSystem } from './file-system.js';

/*
 * A complete snapshot is named `snapshot-INDEX-TERM.state`. Versions up to 0.11.0 use the extension `.snap`, which Jest
 * claims for its own snapshots: `jest -u` deletes all such files in a project. A file with that extension is therefore
 * renamed at startup. For a rollback to 0.11.0, the old name remains as a symbolic link, which Jest ignores.
 */

const completePattern = /^(snapshot-\d{16}-\d+)\.(?:state|snap)$/;
const temporaryPattern = /^snapshot-\d+\.tmp$/;

/** The name of a complete snapshot. Names are sorted by index. */
export function snapshotName({ index, term }: SnapshotMetadata): string {
  return `snapshot-${String(index).padStart(16, '0')}-${term}.state`;
}

/** Whether this is the name of a complete snapshot, from any version. */
export function isSnapshotName(name: string): boolean {
  return completePattern.test(name);
}

const currentNameOf = (name: string): string => name.replace(completePattern, '$1.state');
const legacyNameOf = (name: string): string => name.replace(completePattern, '$1.snap');

/** Names, finds and removes the snapshot files in the directory of a log. */
export class SnapshotDirectory {
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  readonly #logger: Logger;
  #temporaryCount = 0;
  #hasWarned = false;

  constructor(fileSystem: FileSystem, directory: string, logger: Logger) {
    this.#fileSystem = fileSystem;
    this.#directory = directory;
    this.#logger = logger;
  }

  pathOf(metadata: SnapshotMetadata): string {
    return this.#path(snapshotName(metadata));
  }

  nextTemporaryName(): string {
    return `snapshot-${++this.#temporaryCount}.tmp`;
  }

  /** Gives a complete, synced file its final name, durably. */
  async add(temporaryPath: string, metadata: SnapshotMetadata): Promise<void> {
    await this.#fileSystem.rename(temporaryPath, this.pathOf(metadata));
    await this.#linkAndSync(snapshotName(metadata));
  }

  async remove(metadata: SnapshotMetadata): Promise<void> {
    await this.#removeIfPresent(legacyNameOf(snapshotName(metadata)));
    await this.#fileSystem.remove(this.pathOf(metadata));
  }

  /** Returns the path of the newest snapshot, if there is one. Removes all older and incomplete snapshots. */
  async recover(): Promise<string | undefined> {
    const names = await this.#fileSystem.list(this.#directory);
    const newest = await this.#findNewest(names);
    for (const name of names)
      if (name !== newest && (temporaryPattern.test(name) || isSnapshotName(name))) await this.#removeIfPresent(name);
    if (newest === undefined) return undefined;
    const name = currentNameOf(newest);
    if (name !== newest) await this.#fileSystem.rename(this.#path(newest), this.#path(name));
    // Always create a new link. Copying the directory can turn a link into a file, or make it point to the original.
    await this.#linkAndSync(name);
    return this.#path(name);
  }

  /** Prefers the current name of a snapshot to its legacy name, and skips links whose target is missing. */
  async #findNewest(names: readonly string[]): Promise<string | undefined> {
    // `.state` sorts after `.snap`.
    for (const name of names.filter(isSnapshotName).sort().reverse()) {
      const file = await this.#fileSystem.open(this.#path(name), 'read').catch(ignoreMissing);
      if (file === undefined) continue;
      await file.close();
      return name;
    }
    return undefined;
  }

  async #linkAndSync(name: string): Promise<void> {
    await this.#link(name);
    await this.#fileSystem.syncDirectory(this.#directory);
  }

  /** Creates the link for 0.11.0. This version does not read it, so a failure only causes a warning. */
  async #link(name: string): Promise<void> {
    try {
      await this.#fileSystem.link?.(name, this.#path(legacyNameOf(name)));
    } catch (error) {
      if (this.#hasWarned) return;
      this.#hasWarned = true;
      this.#logger.warn(
        { directory: this.#directory, err: error },
        'cannot create a link to the snapshot; before a rollback to 0.11.0, change the extension of the .state file to .snap',
      );
    }
  }

  async #removeIfPresent(name: string): Promise<void> {
    await this.#fileSystem.remove(this.#path(name)).catch(ignoreMissing);
  }

  #path(name: string): string {
    return `${this.#directory}/${name}`;
  }
}

function ignoreMissing(error: unknown): undefined {
  if ((error as { code?: string }).code !== 'ENOENT') throw error;
  return undefined;
}
