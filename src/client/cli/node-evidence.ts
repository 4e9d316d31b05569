import { existsSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { type LocalNodeEntry, provesSecret } from '#base/local-nodes';

/** What the command's environment reveals about its application. */
export interface ShellSettings {
  readonly dataDir: string | undefined;
  readonly backup: string | undefined;
  readonly secret: string | undefined;
}

/**
 * Assesses whether a node belongs to the application that the shell is configured for: certainly (`proven`), perhaps
 * (`possible`) or not (`other`). Staging and production can share a secret, a working directory or a relative path, so
 * the data directory and backup location take precedence. The working directory is used only if neither is set.
 */
export function assessOwnership(
  node: LocalNodeEntry,
  { dataDir, backup, secret }: ShellSettings,
): 'proven' | 'possible' | 'other' {
  const hasOtherBackup = !!backup && !!node.backup && node.backup !== backup;
  if (isSameDirectory(node.dataDir, dataDir)) return hasOtherBackup ? 'possible' : 'proven';
  if (hasOtherBackup) return 'other';
  // `dataDir` is not the node's directory, which rules the node out, with one exception. A shell in a container
  // inherits the application's variables, but may have a different working directory. The path then does not exist
  // here, but leads to the node's directory from the node's working directory.
  if (dataDir && (existsSync(dataDir) || node.dataDir !== resolve(node.cwd ?? '', dataDir))) return 'other';
  if (dataDir || backup) return backup && node.backup === backup ? 'proven' : 'possible';
  return isSameDirectory(node.cwd, '.') && (secret === undefined || provesSecret(node, secret)) ? 'proven' : 'possible';
}

/** Whether two paths are equal, or lead to the same directory through links or mounts. */
export function isSameDirectory(first: string | undefined, second: string | undefined): boolean {
  if (!first || !second) return false;
  if (resolve(first) === resolve(second)) return true;
  try {
    const firstStats = statSync(first, { bigint: true });
    const secondStats = statSync(second, { bigint: true });
    return firstStats.ino !== 0n && firstStats.ino === secondStats.ino && firstStats.dev === secondStats.dev;
  } catch {
    return false;
  }
}
