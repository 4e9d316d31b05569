/** The environment variables that `dcache run` gives to the command. */
import { createHash } from 'node:crypto';
import { resolve } from 'node:path';
import type { EmbeddedOptions, EmbeddedRedis } from '../options.ts';

type Variables = Readonly<Record<string, string>>;

export const defaultVariables: Variables = {
  REDIS_URL: '{url}',
  REDIS_HOST: '{host}',
  REDIS_PORT: '{port}',
  REDIS_PASSWORD: '{password}',
};
/** Leftovers from another Redis, which would redirect the application or break its authentication. */
const conflictingVariables = ['REDIS_USERNAME', 'REDIS_USER', 'REDIS_TLS_URL', 'REDIS_TLS', 'REDIS_SSL'];
const placeholders = /\{(url|host|port|password)\}/g;

/**
 * Parses `NAME=text,NAME=text`. Connection strings also contain commas, as in `Cache={host},password={password}`. After
 * a name with capital letters, a plain word such as `password` therefore continues the previous value.
 */
export function parseVariables(list: string): [name: string, text: string][] {
  const variables: [name: string, text: string][] = [];
  // Split only at commas that are followed by `name=`.
  for (const part of list.split(/,(?=[\w.:-]+=)/)) {
    const [, name, text = ''] = /^([\w.:-]+)=(.*)$/s.exec(part) ?? [];
    const hasUnknownPlaceholder = /\{\w+\}/.test(text.replace(placeholders, ''));
    if (!name || hasUnknownPlaceholder)
      throw new TypeError(
        "--env must be NAME=text, where text may contain {url}, {host}, {port} or {password}, such as 'REDIS={url}'",
      );
    const previous = variables.at(-1);
    const isPlainWord = /^[A-Z]?[a-z][A-Za-z]*$/.test(name);
    const continuesPrevious = previous !== undefined && /[A-Z]/.test(previous[0]) && isPlainWord;
    if (continuesPrevious) previous[1] += `,${part}`;
    else variables.push([name, text]);
  }
  return variables;
}

/** Returns the inherited Redis variables that are replaced or removed in the command's environment. */
export function overriddenVariables(environment: NodeJS.ProcessEnv): string[] {
  return [...Object.keys(defaultVariables), ...conflictingVariables].filter((name) => environment[name]);
}

/** Builds the command's environment. Without a password, `REDIS_PASSWORD` is set empty to override any inherited value. */
export function commandEnvironment(
  variables: Variables,
  options: EmbeddedOptions,
  redis: EmbeddedRedis,
): NodeJS.ProcessEnv {
  const expand = (_: string, name: 'url' | 'host' | 'port' | 'password'): string => String(redis[name] ?? '');
  return Object.fromEntries([
    ...Object.entries(process.env).filter(([name]) => !conflictingVariables.includes(name)),
    ...Object.entries(variables).map(([name, text]) => [name, text.replace(placeholders, expand)]),
    // Lets a `dcache-client` started by the command find this node.
    ['DCACHE_RUN_NODE', redis.url],
    // Read by `checkNotNested` in a nested `dcache run`.
    ...(options.backup ? [['DCACHE_RUN_BACKUP', backupFingerprints(options).join(' ')]] : []),
  ]);
}

/** Throws if this node would take over the backup of an enclosing `dcache run`. */
export function checkNotNested(options: EmbeddedOptions, environment: NodeJS.ProcessEnv): void {
  const [outerBackup, outerDirectory, outerDiscovery] = environment['DCACHE_RUN_BACKUP']?.split(' ') ?? [];
  const [backup, directory] = backupFingerprints(options);
  // If both nodes use discovery, this node joins the outer node instead of taking over.
  if (options.discovery && outerDiscovery) return;
  const sharesOuterNode = options.dataDir && directory === outerDirectory;
  if (backup !== outerBackup || sharesOuterNode) return;
  throw new TypeError(
    'this command is already running under dcache run with the same backup, and would take over that backup; ' +
      'remove the inner dcache run, or give both the same --data-dir',
  );
}

/**
 * Returns hashes of the backup URL (without its query and trailing slashes), the data directory, and the discovery mode
 * if there is one. A nested `dcache run` compares them with its own.
 */
function backupFingerprints({ backup = '', dataDir = '', discovery }: EmbeddedOptions): string[] {
  const locations = [backup.replace(/\/*(\?.*)?$/, ''), dataDir && resolve(dataDir), ...(discovery ? [discovery] : [])];
  return locations.map((text) => createHash('sha256').update(text).digest('hex').slice(0, 16));
}
