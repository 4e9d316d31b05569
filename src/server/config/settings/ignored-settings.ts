/** Finds settings that were meant to keep or protect data, but have no effect. */
import { isLoopback, parseAddress } from '#base';
import { type EffectiveSetting, effectiveNamed, textOf } from './effective.ts';
import { variableName } from './environment.ts';
import { booleanOf } from './values.ts';

/** Variables that hold a password for `dcache-client`, `dcache run` or other servers, but not for this one. */
const passwordVariables = ['DCACHE_TOKEN', 'DCACHE_SECRET', 'DCACHE_PASSWORD'];

/**
 * Throws a `TypeError` if the data would not be stored where the user has asked for it. This applies to `dcache run`
 * too, so `given` need not have every setting. `variables` includes those of dotenv files.
 */
export function checkPlaces(given: readonly EffectiveSetting[], variables: NodeJS.ProcessEnv): void {
  const isSet = (name: string): boolean => given.some((one) => one.setting.name === name && textOf(one) !== '');
  // A server that is told to run in memory, or that has an engine, needs no directory.
  const needsNoDirectory =
    isSet('engine') ||
    given.some((one) => one.setting.name === 'in-memory' && one.source !== 'default' && booleanOf(textOf(one)));
  for (const name of needsNoDirectory ? ['backup'] : ['data-dir', 'backup'])
    if (given.some((one) => one.setting.name === name && one.source === 'flag' && textOf(one) === ''))
      throw new TypeError(
        `--${name} is empty, perhaps because a variable is not set; give it a value, or omit the flag and unset ${variableName(name)}`,
      );
  if (variables['DCACHE_BACKUP_URL'] && !isSet('backup') && !isSet('engine'))
    throw new TypeError(
      'DCACHE_BACKUP_URL is not a setting, so nothing would be backed up; rename it to DCACHE_BACKUP',
    );
}

/**
 * Throws a `TypeError` if a server that was given a password would accept everyone on the network. On the loopback
 * interface, where developers have such variables for other purposes, it returns a warning.
 */
export function checkPassword(
  effective: readonly EffectiveSetting[],
  variables: NodeJS.ProcessEnv,
): string | undefined {
  const tokenFile = effectiveNamed(effective, 'auth-token-file');
  if (textOf(tokenFile) !== '') return undefined;
  const variable = passwordVariables.find((name) => variables[name]);
  const host = parseAddress(textOf(effectiveNamed(effective, 'serf-addr')))?.host;
  const isOpen = host !== undefined && !isLoopback(host) && !textOf(effectiveNamed(effective, 'server-tls-ca-file'));
  const consequence = `so anyone who reaches ${host} could read and change all data`;
  if (isOpen && tokenFile.source === 'flag')
    throw new TypeError(`--auth-token-file is empty, ${consequence}; name the file, or omit the flag`);
  if (isOpen && variable)
    throw new TypeError(
      `${variable} does not protect a server, ${consequence}; put the password in a file for --auth-token-file, or unset the variable`,
    );
  if (!variables['DCACHE_TOKEN']) return undefined;
  return 'DCACHE_TOKEN applies only to dcache-client, so this server requires no token; to require one, use --auth-token-file';
}
