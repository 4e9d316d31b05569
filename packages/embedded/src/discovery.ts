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
