/**
 * The rule for stored settings: the latest change wins (ADR 175). `CONFIG SET` changes a setting at once. An option is
 * a change if it differs from the options that the cluster has recorded. This file only decides.
 */

/** The settings that have an option, by their names in `CONFIG SET`. */
export const optionOf = {
  eviction: 'eviction',
  maxmemory: 'max-bytes',
  'notify-keyspace-events': 'notify-keyspace-events',
  'latency-monitor-threshold': 'slow-request',
} as const;
export type SettingName = keyof typeof optionOf;
export const settingNames = Object.keys(optionOf) as readonly SettingName[];
export type Values = { [Name in SettingName]?: string | undefined };

/** The name of the stored setting that has the `OptionRecord`, as JSON. Earlier versions ignore it. */
export const recordName = 'options';
const maxNodes = 16;

export interface OptionRecord {
  /** The options of the latest change. */
  readonly options: Values;
  /** The members that had other options at that change. Restarting with these is no change. */
  readonly earlier: readonly (readonly [node: string, options: Values])[];
  /** The memory limit, if a default has set it. It follows the host until something else changes it. */
  readonly defaultBytes?: number | undefined;
}

export interface Start {
  readonly node: string;
  /** The other nodes that have run with the recorded options. */
  readonly others: readonly string[];
  /** The options that this node was given, and the values without them. */
  readonly given: Values;
  readonly defaults: Values;
  /** The values that the cluster has stored. */
  readonly stored: Values;
  readonly record: OptionRecord | undefined;
  /** Whether this node may change the memory limit and the eviction policy by its options. */
  readonly setsLimits: boolean;
  /** Whether this node has just founded its cluster from a backup. */
  readonly isRestoring: boolean;
  /** The default memory limits of earlier versions on this host, and that of a new cluster. */
  readonly knownDefaults: readonly number[];
  readonly usedBytes: number;
}

export function decide(start: Start): { readonly changes: Values; readonly record: OptionRecord } {
  const { node, given, defaults, stored, record, usedBytes } = start;
  const changed = settingNames.filter((name) => isChanged(name, start));
  const changes: Values = {};
  for (const name of changed) changes[name] = given[name] ?? defaults[name];
  // Removing an option never evicts data.
  if (given.eviction === undefined && changes.eviction !== 'none') delete changes.eviction;
  if (given.maxmemory === undefined) delete changes.maxmemory;

  const maxBytes = Number(stored.maxmemory);
  // A node can fail after it has stored a new default, and before it has recorded that.
  const isUnrecorded = record?.defaultBytes !== undefined && stored.maxmemory === defaults.maxmemory;
  const wasDefault = record ? record.defaultBytes === maxBytes || isUnrecorded : start.knownDefaults.includes(maxBytes);
  let defaultBytes = changed.includes('maxmemory') ? undefined : record?.defaultBytes;
  if (given.maxmemory === undefined && (wasDefault || changed.includes('maxmemory'))) {
    const wanted = Number(defaults.maxmemory);
    // A lower default waits for a start at which the data fits well.
    defaultBytes = wanted > maxBytes || usedBytes <= 0.8 * wanted ? wanted : maxBytes;
    changes.maxmemory = String(defaultBytes);
  }
  for (const name of settingNames) if (changes[name] === stored[name]) delete changes[name];

  const options = { ...(record?.options ?? given) };
  for (const name of changed) options[name] = given[name];
  const earlier = new Map(record?.earlier);
  if (record && changed.length > 0)
    for (const other of start.others) if (!earlier.has(other)) earlier.set(other, record.options);
  if (settingNames.every((name) => given[name] === options[name])) earlier.delete(node);
  else if (earlier.has(node)) earlier.set(node, given);
  return { changes, record: { options, earlier: [...earlier].slice(-maxNodes), defaultBytes } };
}

function isChanged(name: SettingName, start: Start): boolean {
  const { node, given, stored, record, isRestoring } = start;
  const isLimit = name === 'maxmemory' || name === 'eviction';
  const value = given[name];
  if (isLimit && !start.setsLimits) return false;
  if (record) {
    const own = record.earlier.find(([one]) => one === node)?.[1];
    // A node that joins or restores without an option takes what the cluster has.
    if (value === undefined && (isRestoring || start.others.length > 0)) return false;
    return value !== record.options[name] && (!own || value !== own[name]);
  }
  // An earlier version has stored the value, and it is unknown what came last. An option wins if it evicts nothing.
  if (!isLimit || value === undefined) return false;
  if (name === 'eviction') return isRestoring && (value === 'none' || stored.eviction !== 'none');
  return Number(value) > (isRestoring ? start.usedBytes : Number(stored.maxmemory));
}
