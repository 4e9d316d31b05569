import type { ServerOptions, Setting } from '#server/embedding/command-line';
import { optionName, settings } from '#server/embedding/command-line';
import type { EmbeddedOptions } from '../options.ts';
import { knownOptions } from '../resolved-options.ts';
import { settingIdOf } from '../setting-names.ts';

/** Options without a flag. Most take functions or objects, and the secret must never appear in an argument list. */
const optionsWithoutFlag = ['logger', 'signal', 'backupCredentials', 'secret'] as const;
type OptionWithFlag = Exclude<keyof EmbeddedOptions, (typeof optionsWithoutFlag)[number]>;

/**
 * Overrides for the server's flag definitions. The type requires a row for every option that the server does not have,
 * so that `dcache run` always covers all `embedRedis` options. `byDefault` is a default value, whereas `otherwise` only
 * describes the default in the help text.
 */
const overrides: Record<Exclude<OptionWithFlag, keyof ServerOptions>, Pick<Setting, 'kind' | 'description'>> &
  Partial<Record<OptionWithFlag, Partial<Setting>>> = {
  dataDir: {
    description: 'data directory; commands that use the same directory share one node',
    byDefault: undefined,
  },
  port: { kind: 'count', placeholder: 'port', description: 'port for clients on 127.0.0.1', otherwise: 'a free port' },
  host: {
    kind: 'text',
    placeholder: 'address',
    description: 'also accept clients on --port at this address, such as 0.0.0.0; requires a secret',
  },
  tlsNames: {
    kind: 'list',
    placeholder: 'names',
    description:
      'also accept TLS (rediss://) on --port, for clients that connect to these host names; see dcache certificate',
  },
  tlsOnly: { kind: 'boolean', otherwise: 'false', description: 'require TLS for clients on other machines' },
  requirePassword: {
    kind: 'boolean',
    otherwise: 'true',
    description: 'generate a password if there is no secret; if false, every user of this machine can access the data',
  },
  discovery: {
    kind: 'text',
    placeholder: 'backup',
    description: 'discover and join other instances through --backup; requires a secret',
  },
  listen: {
    kind: 'text',
    placeholder: 'host:port',
    description: 'bind address for gossip, which instances use to discover each other',
  },
  advertise: { description: 'address to advertise to other instances', otherwise: 'same as --listen' },
  peers: {
    kind: 'list',
    placeholder: 'addresses',
    description: 'addresses of the other instances, or a DNS name that resolves to all of them',
  },
  expect: {
    kind: 'count',
    placeholder: 'count',
    description: 'number of instances required to bootstrap a new cluster; 0 only joins an existing cluster',
  },
  streamPort: { kind: 'count', placeholder: 'port', description: 'port for replication', otherwise: 'a free port' },
  maxBytes: { description: "memory limit for all keys; the default is capped at a quarter of the container's memory" },
  eviction: { description: 'eviction policy when --max-bytes is reached: none, volatile or s3fifo', byDefault: 'none' },
  readConsistency: { description: 'read consistency level: local, lease or linearizable' },
  http: { description: 'also serve the web UI, metrics and Redis commands over HTTP on --port' },
  drainMs: {
    description: 'how long to wait for remaining clients after the command exits',
    byDefault: undefined,
    otherwise: '5s, or 3s with --backup',
  },
};

/** One flag for each option of `embedRedis`. `optionName` maps a flag back to its option. */
export const nodeFlags: readonly Setting[] = Object.keys(knownOptions)
  .filter((option) => !optionsWithoutFlag.some((excluded) => excluded === option))
  .map((option) => {
    const name = settingIdOf(option);
    return {
      name,
      ...settings.find((setting) => optionName(setting) === option),
      ...overrides[option as OptionWithFlag],
    } as Setting;
  });

/** All flags of `dcache run`: the node's flags, and those of the wrapper itself. */
export const flags: readonly Setting[] = [
  ...nodeFlags,
  {
    name: 'secret-file',
    kind: 'text',
    placeholder: 'file',
    description: 'read the secret from this file instead of DCACHE_SECRET',
    group: 'security',
  },
  {
    name: 'dotenv',
    kind: 'list',
    placeholder: 'file',
    description: 'load DCACHE_ variables from a file such as .env; existing environment variables take precedence',
    group: 'cluster',
  },
  {
    name: 'env-file',
    kind: 'list',
    placeholder: 'file',
    description: "like --dotenv, but also pass the file's other variables to the command",
    group: 'cluster',
  },
  { name: 'quiet', kind: 'boolean', byDefault: 'false', description: 'do not print the startup message', group: 'log' },
  {
    name: 'env',
    kind: 'list',
    placeholder: 'NAME=text',
    description:
      'set an additional environment variable for the command; supports the placeholders {url}, {host}, {port} and {password}',
    group: 'cluster',
  },
];
