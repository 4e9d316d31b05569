import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fromUtf8, utf8 } from '@dcache/base';
import { nodeFileSystem, readSmallFile, replaceFile } from '@dcache/raft';
import type { LocalLog } from '../log/local-log.js';

/*
 * The chosen node stores the id of its cluster before the first entry. After a crash between the two, the others adopt this id and
 * do not vote again. So this file exists meanwhile, and tells the node to continue. (docs/design/membership.md#bootstrap-by-vote)
 */
const name = 'bootstrapping';

export async function beginFounding({ dataDir }: LocalLog, cluster: string): Promise<void> {
  if (dataDir !== '') await replaceFile(nodeFileSystem, dataDir, name, utf8(cluster));
}

export async function isFoundingUnfinished({ dataDir, cluster, hasHistory }: LocalLog): Promise<boolean> {
  if (dataDir === '' || hasHistory) return false;
  const bytes = await readSmallFile(nodeFileSystem, dataDir, name);
  return bytes !== undefined && fromUtf8(bytes) === cluster;
}

export async function endFounding({ dataDir }: LocalLog): Promise<void> {
  if (dataDir !== '') await rm(join(dataDir, name), { force: true });
}
