import { ArgumentError, settingName, show } from '#base';
import type { EmbeddedOptions } from './options.ts';

/** Validates and returns the `discovery` option. Throws an `ArgumentError` if it conflicts with other options. */
export function parseDiscovery(
  { discovery, backup, expect }: EmbeddedOptions,
  hasSecret: boolean,
): 'backup' | undefined {
  if (((discovery as unknown) ?? '') === '') return undefined;
  const name = settingName('discovery');
  if (discovery !== 'backup') throw new ArgumentError(`${name} must be 'backup', got ${show(discovery)}`);
  if (!backup)
    throw new ArgumentError(`${name} requires ${settingName('backup')}, where instances publish their addresses`);
  if (!hasSecret)
    throw new ArgumentError(
      `${name} requires a ${settingName('secret')}, which instances use to authenticate each other`,
    );
  if (expect !== undefined && Number(expect) !== 1)
    throw new ArgumentError(
      `${name} cannot be used with ${settingName('expect')}, because the backup determines which instance bootstraps; remove ${settingName('expect')}`,
    );
  return discovery;
}
