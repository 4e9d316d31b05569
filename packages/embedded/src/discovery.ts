import { networkInterfaces } from 'node:os';
import { ArgumentError, settingName, show } from '@dcache/base';
import type { EmbeddedOptions } from './options.js';

/** Returns the option `discovery`. Throws an `ArgumentError` if the other options do not fit it. */
export function discoveryOf({ discovery, backup, expect }: EmbeddedOptions, hasSecret: boolean): 'backup' | undefined {
  if (((discovery as unknown) ?? '') === '') return undefined;
  const name = settingName('discovery');
  if (discovery !== 'backup') throw new ArgumentError(`${name} is ${show(discovery)}; it takes 'backup'`);
  if (!backup)
    throw new ArgumentError(`${name} needs ${settingName('backup')}: the instances find each other's addresses there`);
  if (!hasSecret)
    throw new ArgumentError(`${name} needs a ${settingName('secret')}, by which the instances recognize each other`);
  if (expect !== undefined && Number(expect) !== 1)
    throw new ArgumentError(
      `${name} excludes ${settingName('expect')}, because the backup decides which instance bootstraps; remove it`,
    );
  return discovery;
}

/** The default of `listen` with discovery. A free port, so that instances on one machine never collide. */
export function defaultListen(advertise: string | undefined): string {
  if (advertise) return /:.*:/.test(advertise) ? '[::]:0' : '0.0.0.0:0';
  const external = Object.values(networkInterfaces())
    .flatMap((addresses) => addresses ?? [])
    .filter(({ internal, address }) => !internal && !address.startsWith('fe80:'));
  if (external.length === 0) return '127.0.0.1:0';
  return external.some(({ family }) => family === 'IPv4') ? '0.0.0.0:0' : '[::]:0';
}
