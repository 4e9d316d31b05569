import { resolve } from 'node:path';
import { formatAddress, withoutSecrets } from '@dcache/base';
import type { EmbeddedOptions, EmbeddedRedis } from '../options.js';

/** Standard output belongs to the command. */
export function say(text: string): void {
  console.error(`dcache: ${withoutSecrets(text)}`);
}

export function startupLine({ host, dataDir, backup }: EmbeddedOptions, redis: EmbeddedRedis): string {
  return [
    `Redis at ${formatAddress(host || redis.host, redis.port)}`,
    dataDir ? `data in ${resolve(dataDir)}` : `data ${backup ? '' : 'only '}in memory`,
    redis.password === undefined ? 'no password' : 'password required',
    backup ? `backup to ${backup.split('?')[0]}` : 'no backup',
  ].join(', ');
}
