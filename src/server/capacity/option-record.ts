/**
 * Maps each setting's `CONFIG SET` name to its startup option. Add new entries only at the end, because the values are
 * gossiped in this order.
 */
export const optionBySetting = {
  eviction: 'eviction',
  maxmemory: 'max-bytes',
  'notify-keyspace-events': 'notify-keyspace-events',
  'latency-monitor-threshold': 'slow-request',
} as const;
export type SettingName = keyof typeof optionBySetting;
export const settingNames = Object.keys(optionBySetting) as readonly SettingName[];
export type SettingValues = { [Name in SettingName]?: string | undefined };

/** Whether a setting is a store limit. Limits live in the store; other settings are stored with the `OptionRecord`. */
export function isLimit(name: string): boolean {
  return name === 'maxmemory' || name === 'eviction';
}

/** The name of the stored setting that holds the `OptionRecord` as JSON. */
export const recordName = 'options';

/** Records which options have been applied, so that a changed option can be distinguished from a `CONFIG SET`. */
export interface OptionRecord {
  /** Undefined until all members have announced their options, which 0.6.0 nodes do not do. */
  readonly version?: 2 | undefined;
  /** For each setting, the last option on which the members agreed. */
  readonly options: SettingValues;
  /** The memory limit, if it came from the default. Such a limit tracks the size of the hosts until overridden. */
  readonly defaultBytes?: number | undefined;
  /**
   * Each setting's option and value before its last change. A standby restores them if it resumes service. The value is
   * undefined for a default memory limit.
   */
  readonly replaced?: {
    readonly [Name in SettingName]?: {
      readonly option: string | undefined;
      readonly value: string | undefined;
      /** Whether the change was made while restoring the backup, and every member has set the option since. */
      readonly isTakeover?: boolean;
    };
  };
  /** Set while disk space caps the memory limit below its configured value. See `VolumeFacts` for `floorBytes`. */
  readonly ceiling?:
    | { readonly bytes: number; readonly configuredBytes: number; readonly floorBytes?: number }
    | undefined;
  /** Limits that have been decided but may not be in the log yet. The next leader writes them again. */
  readonly pending?: SettingValues | undefined;
}
