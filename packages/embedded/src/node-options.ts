import { createHash } from 'node:crypto';
import { settingName } from '@dcache/base';
import type { Owner } from '@dcache/base/data-directory';
import { parseSetting, settingNamed } from 'dcache/embedding/worker';
import { known, type ResolvedOptions } from './resolved-options.js';
import { settingIdOf } from './setting-names.js';

/** Options that concern one process, that are merged, or that have their own check. Every other option is compared. */
const notCompared = new Set(
  'dataDir drainMs logger signal backupCredentials port host tlsNames tlsOnly http listen secret backup'.split(' '),
);

/** The defaults that differ from those of a server. */
const ownDefaults: Readonly<Record<string, string>> = { eviction: 'none', expect: '1', streamPort: '0' };

/** Returns the options that the hosting process determines, keyed by setting ID and normalized for comparison. */
export function nodeOptionsOf(config: ResolvedOptions): Record<string, string> {
  const names = Object.keys(known).filter((name) => !notCompared.has(name));
  return Object.fromEntries(
    names.map((name) => {
      const id = settingIdOf(name);
      const setting = settingNamed(id);
      const given: unknown = Reflect.get(config, name) ?? ownDefaults[name] ?? setting?.byDefault ?? '';
      const value = setting && typeof given === 'string' && given !== '' ? parseSetting(setting, given) : given;
      // Hash secrets, because the result is written to the data directory. Do not sort, because the key order matters.
      if (setting?.isSecret)
        return [
          id,
          hashOf(
            String(value)
              .match(/[^\s,]+/g)
              ?.join() ?? '',
          ),
        ];
      return [id, [value].flat().sort().join()];
    }),
  );
}

export function backupIdOf({ backup = '' }: ResolvedOptions): string {
  return hashOf(backup);
}

function hashOf(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

/** The names of the options in which this process differs from the owner. */
export function differingOptions({ backupId, options = {} }: Owner, config: ResolvedOptions): string[] {
  const ids = Object.entries(nodeOptionsOf(config))
    .filter(([id, own]) => (options[id] ?? own) !== own)
    .map(([id]) => id);
  return [...(backupId === backupIdOf(config) ? [] : ['backup']), ...ids].map(settingName);
}
