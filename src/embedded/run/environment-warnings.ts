/** Warnings about variables with which the command would not get the Redis that the user expects. */
import { isDcacheVariable, variablesInDotenv } from './env-files.ts';
import { overriddenVariables } from './environment.ts';

interface WarningContext {
  /** The inherited variables, and those from `--dotenv` and `--env-file`. */
  readonly environment: NodeJS.ProcessEnv;
  readonly flagArguments: ReadonlyMap<string, unknown>;
  /** The variables from `--env`. */
  readonly customVariables: readonly (readonly [name: string, text: string])[];
  readonly hasGeneratedPassword: boolean;
}

export function environmentWarnings(context: WarningContext): string[] {
  const dotenv = variablesInDotenv();
  return [...settingWarnings(context, dotenv), ...addressWarnings(context, dotenv), ...passwordWarnings(context)];
}

/** Warns about `DCACHE_` variables that are ignored or suspiciously empty. */
function settingWarnings({ environment, flagArguments }: WarningContext, dotenv: NodeJS.ProcessEnv): string[] {
  const hasFlag = (variable: string): boolean => {
    const name = variable.slice('DCACHE_'.length).toLowerCase().replaceAll('_', '-');
    return flagArguments.has(name) || flagArguments.has(`${name}-file`);
  };
  const ignored = Object.keys(dotenv).filter((name) => isDcacheVariable(name) && !environment[name] && !hasFlag(name));
  const warnings: string[] = [];
  if (ignored.length > 0)
    warnings.push(`.env is not loaded, so the node ignores ${ignored.join(', ')}; add --dotenv .env`);
  if (environment['DCACHE_SECRET'] === '' && !hasFlag('DCACHE_SECRET') && !environment['DCACHE_SECRET_FILE'])
    warnings.push('DCACHE_SECRET is empty, so it is ignored; provide a secret, or remove the variable');
  return warnings;
}

/** Warns about the settings of the application's previous Redis. */
function addressWarnings({ environment, customVariables }: WarningContext, dotenv: NodeJS.ProcessEnv): string[] {
  const warnings: string[] = [];
  const overridden = overriddenVariables(environment);
  if (overridden.length > 0) warnings.push(`overriding ${overridden.join(', ')} so that the command uses this Redis`);
  const inDotenv = ['REDIS_URL', 'REDIS_HOST', 'REDIS_PORT'].filter((name) => dotenv[name]);
  if (inDotenv.length > 0)
    warnings.push(
      `.env sets ${inDotenv.join(', ')}; if the command lets that file override its environment, as env-cmd does, ` +
        'it will not use this Redis. Remove the variables from the file',
    );
  // Keeping the database automatically would hide the data that the application has stored in database 0 of this node.
  const previousUrl = environment['REDIS_URL'] || dotenv['REDIS_URL'] || '';
  const database = /^[^?]*\/\/[^/?]*\/([1-9]\d*)\/?(?:\?|$)|[?&]db=([1-9]\d*)/.exec(previousUrl)?.findLast(Boolean);
  if (database && !customVariables.some(([name]) => name === 'REDIS_URL'))
    warnings.push(
      `REDIS_URL selected database ${database}, but the command gets database 0; to use data that you imported from ` +
        `database ${database}, add --env 'REDIS_URL={url}/${database}'`,
    );
  return warnings;
}

/** Warns if `--env` passes the node's address without its password. */
function passwordWarnings({ customVariables, hasGeneratedPassword }: WarningContext): string[] {
  const namesWith = (pattern: RegExp): string[] =>
    customVariables.flatMap(([name, text]) => (pattern.test(text) ? name : []));
  const addressNames = namesWith(/\{(host|port)\}/);
  if (!hasGeneratedPassword || addressNames.length === 0 || namesWith(/\{password\}/).length > 0) return [];
  return [
    `--env passes the address in ${addressNames.join(', ')}, but not the password; unless the command reads ` +
      "REDIS_PASSWORD, add --env 'NAME={password}', or turn the password off with --require-password=false",
  ];
}
