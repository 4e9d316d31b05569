import { join } from 'node:path';
import { StartError, settingName, utf8 } from '@dcache/base';
import { nodeFileSystem, readSmallFile, replaceFile } from '@dcache/raft';
import type { SupersededError } from 'dcache/embedding/worker';

/**
 * A marker file that keeps a superseded cluster from restarting. Its nodes would otherwise accept writes until they
 * rediscover the older cluster (docs/design/membership.md#two-clusters-meet).
 */
const name = 'superseded';

const advice = (folder: string): string =>
  `To join the older cluster, move ${folder} elsewhere. To continue with this data instead, stop the older cluster and delete ${join(folder, name)}`;

/** Writes the marker file, and adds advice to the error. Never rejects. */
export async function markSuperseded(folder: string, error: SupersededError): Promise<void> {
  await replaceFile(nodeFileSystem, folder, name, utf8(`${error.message}\n`)).catch(() => {});
  error.message += `. ${advice(folder)}`;
}

export async function checkNotSuperseded(folder: string): Promise<void> {
  if ((await readSmallFile(nodeFileSystem, folder, name)) === undefined) return;
  const message =
    `${settingName('data-dir')} ${folder} belongs to a cluster that stopped because it discovered an older ` +
    `one. ${advice(folder)}`;
  throw new StartError('superseded', message);
}
