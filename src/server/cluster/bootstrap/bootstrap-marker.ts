import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fromUtf8, utf8 } from '#base';
import { nodeFileSystem, readSmallFile, replaceFile } from '#raft';
import type { LocalLog } from '../../log/local-log.ts';

/*
 * A marker file that exists while the elected node bootstraps. The node stores the cluster ID before writing its first
 * entry. If it crashes in between, the others adopt that ID and do not vote again, so the marker tells the restarted
 * node to finish bootstrapping (docs/design/membership.md#bootstrap-by-vote).
 */
const markerName = 'bootstrapping';

/** Writes the marker. Does nothing on an in-memory node, whose `dataDir` is empty. */
export async function writeBootstrapMarker({ dataDir }: LocalLog, cluster: string): Promise<void> {
  if (dataDir !== '') await replaceFile(nodeFileSystem, dataDir, markerName, utf8(cluster));
}

/** Whether this node began to bootstrap its cluster, but stopped before it wrote the first log entry. */
export async function isBootstrapUnfinished({ dataDir, cluster, hasHistory }: LocalLog): Promise<boolean> {
  if (dataDir === '' || hasHistory) return false;
  const bytes = await readSmallFile(nodeFileSystem, dataDir, markerName);
  return bytes !== undefined && fromUtf8(bytes) === cluster;
}

export async function removeBootstrapMarker({ dataDir }: LocalLog): Promise<void> {
  if (dataDir !== '') await rm(join(dataDir, markerName), { force: true });
}
