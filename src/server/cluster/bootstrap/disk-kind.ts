import { statSync } from 'node:fs';
import type { DiskKind } from '#backup';
import type { ResolvedOptions } from '../../config/settings/options.ts';

/**
 * Returns the kind of storage that holds the log, or undefined if the log does not survive the node. A one-off
 * container is often configured with a data directory but has no volume mounted there, so the directory ends up on its
 * root file system.
 */
export function diskKindOf(
  { inMemory, isForOneBoot }: Pick<ResolvedOptions, 'inMemory' | 'isForOneBoot'>,
  dataDir: string,
): DiskKind | undefined {
  if (inMemory || isForOneBoot) return undefined;
  try {
    return statSync(dataDir).dev === statSync('/').dev ? 'directory' : 'volume';
  } catch {
    return 'directory';
  }
}
