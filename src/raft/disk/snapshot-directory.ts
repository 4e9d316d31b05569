import type { SnapshotMetadata } from '../core/message.ts';
import type { FileSystem } from './file-system.ts';

/*
 * A complete snapshot is named `snapshot-INDEX-TERM.state`. Versions up to 0.11.0 use the extension `.snap`, which Jest
 * claims for its own snapshots: `jest -u` deletes all such files in a project. A file with that extension is therefore
 * renamed at startup. Version 0.12.0 keeps the old name as a link, which is removed.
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

/** Names, finds and removes the snapshot files in the directory of a log. */
export class SnapshotDirectory {
  readonly #fileSystem: FileSystem;
  readonly #directory: string;
  #temporaryCount = 0;

  constructor(fileSystem: FileSystem, directory: string) {
    this.#fileSystem = fileSystem;
    this.#directory = directory;
  }

  pathOf(metadata: SnapshotMetadata): string {
    return this.#path(snapshotName(metadata));
  }

  nextTemporaryName(): string {
    return `snapshot-${++this.#temporaryCount}.tmp`;
  }

  /** Gives a complete, synced file its final name, durably. */
  add(temporaryPath: string, metadata: SnapshotMetadata): Promise<void> {
    return this.#renameDurably(temporaryPath, this.pathOf(metadata));
  }

  async remove(metadata: SnapshotMetadata): Promise<void> {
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
    if (name !== newest) await this.#renameDurably(this.#path(newest), this.#path(name));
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

  async #renameDurably(from: string, to: string): Promise<void> {
    await this.#fileSystem.rename(from, to);
    await this.#fileSystem.syncDirectory(this.#directory);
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
