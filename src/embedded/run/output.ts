import { resolve } from 'node:path';
import { formatAddress, withoutSecrets } from '#base';
import type { EmbeddedOptions, EmbeddedRedis } from '../options.ts';

/** Prints a message to standard error, because standard output belongs to the command. */
export function printNotice(text: string): void {
  console.error(`dcache: ${withoutSecrets(text)}`);
}

/** Returns the startup summary of the node's address, storage, password, backup and memory limit. */
export function startupLine(
  { host, dataDir, backup, backupKey = '' }: EmbeddedOptions,
  redis: EmbeddedRedis,
  maxBytes: number | undefined,
): string {
  // Commas and whitespace separate the keys. Only the first key encrypts, and `none` stands for no encryption.
  const [firstKey = 'none'] = String(backupKey).match(/[^\s,]+/) ?? [];
  const isEncrypted = firstKey !== 'none';
  return [
    `Redis at ${formatAddress(host || redis.host, redis.port)}`,
    dataDir ? `data in ${resolve(dataDir)}` : `data ${backup ? '' : 'only '}in memory`,
    redis.password === undefined ? 'no password' : 'password required',
    backup ? `${isEncrypted ? 'encrypted ' : ''}backup to ${backup.split('?')[0]}` : 'no backup',
    ...(maxBytes ? [`memory limit ${Number((maxBytes / 1_048_576).toFixed(1))} MiB`] : []),
  ].join(', ');
}
