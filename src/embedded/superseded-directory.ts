import { join } from 'node:path';
import { StartError, settingName, utf8 } from '#base';
import { nodeFileSystem, readSmallFile, replaceFile } from '#raft';
import type { SupersededError } from '#server/embedding/worker';

/**
 * A marker file that keeps a superseded cluster from restarting. Its nodes would otherwise accept writes until they
 * rediscover the older cluster (docs/design/membership.md#two-clusters-meet).
 */
const markerFile = 'superseded';

const advice = (directory: string): string =>
  `To join the older cluster, move ${directory} elsewhere. To continue with this data instead, stop the older cluster and delete ${join(directory, markerFile)}`;

/** Writes the marker file, and adds advice to the error. Never rejects. */
export async function markSuperseded(directory: string, error: SupersededError): Promise<void> {
  await replaceFile(nodeFileSystem, directory, markerFile, utf8(`${error.message}\n`)).catch(() => {});
  error.message += `. ${advice(directory)}`;
}

export async function checkNotSuperseded(directory: string): Promise<void> {
  if ((await readSmallFile(nodeFileSystem, directory, markerFile)) === undefined) return;
  const message =
    `${settingName('data-dir')} ${directory} belongs to a cluster that stopped because it discovered an older ` +
    `one. ${advice(directory)}`;
  throw new StartError('superseded', message);
}
