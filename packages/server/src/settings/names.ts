import { settingAdvice, settingName } from '@dcache/base';

/** The server's flags that have another name for embedded nodes. Both programs accept both names. */
export const embeddedNames: ReadonlyMap<string, string> = new Map([
  ['serf-addr', 'listen'],
  ['addr', 'listen'],
  ['join', 'peers'],
  ['bootstrap-expect', 'expect'],
  ['redis-port', 'port'],
  ['rpc-port', 'stream-port'],
]);

/** All names of the setting that has this name. */
export function synonymsOf(name: string): string[] {
  const embedded = embeddedNames.get(name) ?? name;
  return [embedded, ...[...embeddedNames.keys()].filter((flag) => embeddedNames.get(flag) === embedded)];
}

/** The setting with which a node bootstraps a cluster alone. */
export function bootstrapName(): string {
  return settingAdvice('bootstrap', (name) => name, `${settingName('bootstrap-expect')} 1`);
}
