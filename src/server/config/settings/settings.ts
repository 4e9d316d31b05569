import type { SettingNames } from '#base';
import { synonymsOf } from './names.ts';
import { type groups, type Row, type Setting, table } from './table.ts';

/** All `dcache` settings, in the order shown by `--help`. They also define the environment variables and file keys. */
export const settings: readonly Setting[] = Object.entries(table).flatMap(([group, rows]) =>
  rows.map((row) => ({
    kind: 'text',
    placeholder: placeholderOf(row),
    byDefault: row.kind === 'boolean' ? 'false' : undefined,
    ...row,
    group: group as keyof typeof groups,
  })),
);

/** The settings that are `Server` options. The others configure the command's logging. */
export const serverSettings: readonly Setting[] = settings.filter(({ name }) => !name.startsWith('log-'));

/** The default of a setting in its written form, if it has one. */
export function defaultOf(
  { byDefault, byDefaultOnDisk, byDefaultIfKept }: Setting,
  { inMemory, hasBackup }: { readonly inMemory: boolean; readonly hasBackup: boolean },
): string | undefined {
  if (!inMemory) return byDefaultOnDisk ?? byDefaultIfKept ?? byDefault;
  return hasBackup ? (byDefaultIfKept ?? byDefault) : byDefault;
}

/** Returns a setting's option name, such as `rpcPort` for `rpc-port`. Duration options get the suffix `Ms`. */
export function optionName(setting: Setting): string {
  const camel = camelCase(setting.alias ?? setting.name);
  return setting.kind === 'duration' ? `${camel}Ms` : camel;
}

/** Returns the help placeholder for a setting that does not specify one. */
function placeholderOf({ name, kind }: Row): string | undefined {
  if (name.endsWith('-file')) return 'file';
  if (kind === 'duration') return 'time';
  return kind === 'bytes' || kind === 'count' ? kind : undefined;
}

/** The setting with this name or alias. */
export function settingNamed(name: string): Setting | undefined {
  return settings.find((setting) => setting.name === name || setting.alias === name);
}

/** The setting that a key in a file refers to, such as `rpc_port` or `DCACHE_RPC_PORT`. */
export function settingOfKey(key: string): Setting | undefined {
  const name = key.replace(/^DCACHE_/i, '').replaceAll('_', '-');
  return settingNamed(name.toLowerCase());
}

/** Whether a setting is a secret or a location. A misread value then causes no error, but exposes or misplaces data. */
export function isSecretOrLocation({ isSecret = false, placeholder = '' }: Setting): boolean {
  return isSecret || ['file', 'directory', 'url'].includes(placeholder);
}

/** Returns a function that names each setting as the user spelled it in `args`, or else by its documented flag. */
export function flagNames(args: readonly string[]): SettingNames {
  // Strip each flag's leading dashes and its `=value`.
  const suppliedNames = args.filter((arg) => arg.startsWith('-')).map((arg) => arg.replace(/^-+|=.*/g, ''));
  return (id) => `--${synonymsOf(id).find((name) => suppliedNames.includes(name)) ?? settingNamed(id)?.name ?? id}`;
}

/** Converts a name such as `rpc-port` to `rpcPort`. */
export function camelCase(name: string): string {
  return name.replace(/-(\w)/g, (_, letter: string) => letter.toUpperCase());
}
