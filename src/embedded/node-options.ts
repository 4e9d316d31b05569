import { createHash } from 'node:crypto';
import { settingName } from '#base';
import type { Owner } from '#base/data-directory';
import { parseSetting, settingNamed } from '#server/embedding/worker';
import { knownOptions, type ResolvedOptions } from './resolved-options.ts';
import { settingIdOf } from './setting-names.ts';

/**
 * Processes that share a data directory should use the same options. These are exempt from the comparison, because they
 * are per-process, merged, or checked separately.
 */
const exemptOptions = new Set(
  'dataDir drainMs logger signal backupCredentials port host tlsNames tlsOnly http listen secret requirePassword backup'.split(
    ' ',
  ),
);

/** Embedded defaults that differ from the standalone server's defaults. */
const embeddedDefaults: Readonly<Record<string, string>> = { eviction: 'none', expect: '1', streamPort: '0' };

/** Returns the options that the hosting process determines, keyed by setting ID and normalized for comparison. */
export function nodeOptionsOf(config: ResolvedOptions): Record<string, string> {
  const names = Object.keys(knownOptions).filter((name) => !exemptOptions.has(name));
  return Object.fromEntries(
    names.map((name) => {
      const id = settingIdOf(name);
      const setting = settingNamed(id);
      const rawValue: unknown = Reflect.get(config, name) ?? embeddedDefaults[name] ?? setting?.byDefault ?? '';
      const value =
        setting && typeof rawValue === 'string' && rawValue !== '' ? parseSetting(setting, rawValue) : rawValue;
      // Hash secrets, because the result is written to the data directory.
      if (setting?.isSecret) return [id, hashSecrets(String(value))];
      // Sort lists, because their order does not matter.
      return [id, [value].flat().sort().join()];
    }),
  );
}

/** Hashes a list of secrets, separated by commas or white space. It is not sorted, because the key order matters. */
function hashSecrets(list: string): string {
  const secrets = list.match(/[^\s,]+/g) ?? [];
  return hashOf(secrets.join());
}

/** Returns a hash of the backup location, which processes compare through the data directory. */
export function backupIdOf({ backup = '' }: Pick<ResolvedOptions, 'backup'>): string {
  return hashOf(backup);
}

function hashOf(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}

/** Returns the names of the options that differ between this process and the one hosting the node. */
export function differingOptions({ backupId, options = {} }: Owner, config: ResolvedOptions): string[] {
  // An owner that runs another version may not know an option. That does not count as a difference.
  const ids = Object.entries(nodeOptionsOf(config))
    .filter(([id, localValue]) => (options[id] ?? localValue) !== localValue)
    .map(([id]) => id);
  return [...(backupId === backupIdOf(config) ? [] : ['backup']), ...ids].map(settingName);
}
