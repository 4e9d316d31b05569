import { statSync } from 'node:fs';
import type { DiskKind } from '@dcache/backup';
import type { ResolvedOptions } from '../settings/options.js';

/**
 * Where a node keeps its log. Undefined if the log does not outlast the node. A one-off container often has the option
 * for a data directory, but not the volume, so that the directory is on its root file system.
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
