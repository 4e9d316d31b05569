import type { ServerOptions, Setting } from 'dcache/embedding/command-line';
import { optionName, settings } from 'dcache/embedding/command-line';
import type { EmbeddedOptions } from '../options.js';
import { known } from '../resolved-options.js';
import { settingIdOf } from '../setting-names.js';

/** These take functions or objects. The secret must appear in no argument list, so it comes from a variable or a file. */
const withoutFlag = ['logger', 'signal', 'backupCredentials', 'secret'] as const;
type Name = Exclude<keyof EmbeddedOptions, (typeof withoutFlag)[number]>;

/**
 * What differs from the server's flag for the same option. The type demands a row for each option that the server lacks, so that
 * `dcache run` cannot lack an option of `embedRedis`.
 */
const own: Record<Exclude<Name, keyof ServerOptions>, Pick<Setting, 'kind' | 'description'>> &
  Partial<Record<Name, Partial<Setting>>> = {
  dataDir: {
    description: 'data directory; commands with the same directory share one node',
    byDefault: undefined,
  },
  port: { kind: 'count', placeholder: 'port', description: 'port for clients on 127.0.0.1', otherwise: 'a free one' },
  host: {
    kind: 'text',
    placeholder: 'address',
    description: 'also open --port at this address, such as 0.0.0.0; needs a secret',
  },
  tlsNames: {
    kind: 'list',
    placeholder: 'names',
    description: 'also accept rediss:// on --port, for clients that dial these names; see dcache certificate',
  },
  tlsOnly: { kind: 'boolean', otherwise: 'false', description: 'refuse clients of other machines that do not use TLS' },
  discovery: {
    kind: 'text',
    placeholder: 'backup',
    description: 'find the other instances through --backup and join them; needs a secret',
  },
  listen: { kind: 'text', placeholder: 'host:port', description: 'address at which instances discover each other' },
  advertise: { description: 'address at which the other instances reach this one', otherwise: 'that of --listen' },
  peers: { kind: 'list', placeholder: 'addresses', description: 'the other instances, or a DNS name of all' },
  expect: {
    kind: 'count',
    placeholder: 'count',
    description: 'instances needed to bootstrap a new cluster; 0 only joins',
  },
  streamPort: { kind: 'count', placeholder: 'port', description: 'port for replication', otherwise: 'a free one' },
  maxBytes: { description: 'memory limit of all keys; by default at most a quarter of the container' },
  eviction: { description: 'which keys are evicted at --max-bytes: none, volatile or s3fifo', byDefault: 'none' },
  readConsistency: { description: 'consistency level of reads: local, lease or linearizable' },
  http: { description: 'also serve the web UI, metrics and commands over HTTP on the port' },
  drainMs: {
    description: 'how long the node waits for remaining clients after the command has ended',
    byDefault: undefined,
    otherwise: '5s, and 3s with --backup',
  },
};

/** One flag for each option of `embedRedis`. `optionName` leads back to the option. */
export const nodeFlags: readonly Setting[] = Object.keys(known)
  .filter((option) => !withoutFlag.some((one) => one === option))
  .map((option) => {
    const name = settingIdOf(option);
    return { name, ...settings.find((one) => optionName(one) === option), ...own[option as Name] } as Setting;
  });

export const flags: readonly Setting[] = [
  ...nodeFlags,
  {
    name: 'secret-file',
    kind: 'text',
    placeholder: 'file',
    description: 'a file with the secret, in place of DCACHE_SECRET',
    group: 'security',
  },
  {
    name: 'dotenv',
    kind: 'list',
    placeholder: 'file',
    description: 'load the DCACHE_ variables of a file, such as .env; existing variables win',
    group: 'cluster',
  },
  {
    name: 'env-file',
    kind: 'list',
    placeholder: 'file',
    description: 'as --dotenv, but also export all other variables of the file to the command',
    group: 'cluster',
  },
  { name: 'quiet', kind: 'boolean', byDefault: 'false', description: 'omit the startup line', group: 'log' },
  {
    name: 'env',
    kind: 'list',
    placeholder: 'NAME=text',
    description:
      'another environment variable for the command, in which {url}, {host}, {port} and {password} are replaced',
    group: 'cluster',
  },
];
