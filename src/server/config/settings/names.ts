import { settingAdvice, settingName } from '#base';

/** Maps server flags to their names on embedded nodes, where the two differ. Both programs accept both names. */
export const embeddedNames: ReadonlyMap<string, string> = new Map([
  ['serf-addr', 'listen'],
  ['addr', 'listen'],
  ['join', 'peers'],
  ['bootstrap-expect', 'expect'],
  ['redis-port', 'port'],
  ['rpc-port', 'stream-port'],
]);

/** Returns every name by which a setting is known. */
export function synonymsOf(name: string): string[] {
  const embedded = embeddedNames.get(name) ?? name;
  return [embedded, ...[...embeddedNames.keys()].filter((flag) => embeddedNames.get(flag) === embedded)];
}

/** Returns the setting to suggest for bootstrapping a single-node cluster. */
export function bootstrapName(): string {
  return settingAdvice('bootstrap', (name) => name, `${settingName('bootstrap-expect')} 1`);
}
