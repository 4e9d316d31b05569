import type { SettingNames } from '#base';
import { embeddedNames } from '#server/embedding/application';
import { type EntryPoint, knownOptions } from './resolved-options.ts';

/** Converts an option name to its setting ID, such as `backupIntervalMs` to `backup-interval`. */
export function settingIdOf(option: string): string {
  return option.replace(/Ms$/, '').replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
}

const optionsById = new Map(Object.keys(knownOptions).map((option) => [settingIdOf(option), option]));

/**
 * Returns a function that translates a server setting's ID to the name that messages should use: an `embedRedis` option
 * or a `dcache run` flag. That function returns undefined for settings that embedded nodes do not offer.
 */
export function settingNamesOf(entryPoint: EntryPoint): SettingNames {
  return (serverId) => {
    // The gossip key is derived from the secret.
    const id = serverId === 'encrypt' ? 'secret' : (embeddedNames.get(serverId) ?? serverId);
    const option = optionsById.get(id);
    if (option === undefined || entryPoint === 'embedRedis') return option;
    return id === 'secret' ? 'secret (DCACHE_SECRET or --secret-file)' : `--${id}`;
  };
}
