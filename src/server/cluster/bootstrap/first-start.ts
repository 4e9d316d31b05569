import { unlink } from 'node:fs/promises';
import { dirname } from 'node:path';
import { fileError } from '#base';
import { nodeFileSystem } from '#raft';
import type { ResolvedOptions } from '../../config/settings/options.ts';
import { mayHaveNeighbours } from '../gossip/neighbours.ts';

/**
 * Deletes the `--first-start-file`, and returns whether it existed. The file declares that there is no cluster yet.
 * That holds only for the first start, so the deletion is synced: a restart must not find the file, even after a power
 * failure.
 */
export async function consumeFirstStartFile(path: string | undefined): Promise<boolean> {
  if (path === undefined) return false;
  try {
    await unlink(path);
    await nodeFileSystem.syncDirectory(dirname(path));
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
    throw fileError(`failed to delete --first-start-file ${path}`, error as Error);
  }
}

/**
 * Returns why this node need not wait for members of a previous cluster to contact it, or undefined if it must wait.
 * `gossipPort` is its bound gossip port (docs/design/membership.md#bootstrap).
 */
export async function reasonToSkipWait(
  { standalone, serfAddress, rpcPort }: Pick<ResolvedOptions, 'standalone' | 'serfAddress' | 'rpcPort'>,
  gossipPort: number,
): Promise<string | undefined> {
  if (standalone) return '--standalone is set';
  if (serfAddress.port === 0 && rpcPort === 0) return "no other node knows this node's ports";
  return (await mayHaveNeighbours(serfAddress.host, gossipPort)) ? undefined : 'no other node runs on this machine';
}
