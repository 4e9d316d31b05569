import { warnOfUnknownOptions } from '@dcache/base';
import { parseBytes, parseDurationOption, type ServerOptions } from './options.js';
import { camelCase, type Setting, settings } from './settings.js';

/** A value as it was written. A list may have been written several times. */
export type Written = string | readonly string[];

/** The sources of a value, in order of priority. */
type Source = 'flag' | 'environment' | 'file' | 'default';

export interface Effective {
  readonly setting: Setting;
  /** Undefined if no source has a value and the default cannot be written. */
  readonly written: Written | undefined;
  readonly source: Source;
  /** The flag, variable or file that contains the value. */
  readonly place: string;
}

/** The values of one source, by setting name. */
export interface SourceValues {
  readonly source: Source;
  readonly values: ReadonlyMap<string, Written>;
  /** The description of a value's place, for messages. */
  readonly placeOf: (name: string) => string;
}

/** Returns every setting with its value from the first source that has one. `sources` must be in order of priority. */
export function resolveSettings(sources: readonly SourceValues[]): Effective[] {
  const said = (setting: Setting): Effective | undefined => {
    for (const { source, values, placeOf } of sources) {
      const written = values.get(setting.name);
      if (written !== undefined) return { setting, written, source, place: placeOf(setting.name) };
    }
    return undefined;
  };
  const isOnDisk = off.test(String(said(settings.find(({ name }) => name === 'in-memory')!)?.written ?? ''));
  return settings.map((setting) => {
    const { byDefault, byDefaultOnDisk = byDefault } = setting;
    const written = isOnDisk ? byDefaultOnDisk : byDefault;
    return said(setting) ?? { setting, written, source: 'default', place: 'default' };
  });
}

/**
 * A warning if `--data-dir` was given but the log is in memory. There is none if the folder comes from the environment,
 * because images set it, or if `--in-memory` was given.
 */
export function dataDirFault(effective: readonly Effective[]): string | undefined {
  const of = (name: string): Effective => effective.find(({ setting }) => setting.name === name)!;
  const { written, source, place } = of('data-dir');
  if ((source !== 'flag' && source !== 'file') || of('in-memory').source !== 'default') return undefined;
  const where = source === 'file' ? ` (${place})` : '';
  return `--data-dir ${written} has no effect${where}: the log is kept in memory, and all data is lost when all nodes stop; give --in-memory=false to keep it on disk, or --in-memory to confirm this`;
}

export type RunOptions = ServerOptions & { readonly logLevel: string; readonly logFormat: string };

/**
 * Converts settings to the options of the server. Throws a `TypeError` that names the place of an invalid value, and
 * what is allowed.
 */
export function toOptions(effective: readonly Effective[]): RunOptions {
  const options: Record<string, unknown> = {};
  for (const { setting, written, place, source } of effective) {
    if (written === undefined || (setting.isFounders && source === 'default')) continue;
    try {
      options[optionName(setting)] = parseSetting(setting, written);
    } catch (error) {
      // The message contains the flag. Add the place if the value comes from elsewhere.
      const message = (error as Error).message;
      throw new TypeError(source === 'flag' || source === 'default' ? message : `${message} (${place})`);
    }
  }
  return options as unknown as RunOptions;
}

/** Warns about unknown options. Earlier versions accepted them, so existing programs may pass some. */
export function checkOptionNames(options: ServerOptions): void {
  const ofServer = settings.filter(({ name }) => !name.startsWith('log-'));
  warnOfUnknownOptions('new Server', options, Object.fromEntries(ofServer.map((one) => [optionName(one), true])));
}

/** The option for a setting: `rpcPort` for `rpc-port`. Options for durations end in their unit. */
export function optionName(setting: Setting): string {
  const camel = camelCase(setting.alias ?? setting.name);
  return setting.kind === 'duration' ? `${camel}Ms` : camel;
}

/** Spaces around a value come from files, quotes and lists, and are ignored. */
export function parseSetting(setting: Setting, written: Written): unknown {
  const { name, kind } = setting;
  if (kind === 'list')
    return [written].flat().flatMap((part) =>
      part
        .split(',')
        .map((one) => one.trim())
        .filter((one) => one !== ''),
    );
  if (typeof written !== 'string') throw new TypeError(`--${name} takes one value, got ${written.length}`);
  const text = written.trim();
  switch (kind) {
    case 'boolean':
      return parseBoolean(text, name);
    case 'count':
      if (!/^\d{1,15}(?:\.0+)?$/.test(text))
        throw new TypeError(`--${name} is ${JSON.stringify(text)}; it takes a whole number`);
      return Number(text);
    case 'bytes':
      return parseBytes(text, name);
    case 'duration':
      return parseDurationOption(text, name);
    case 'text':
      return setting.choices ? parseChoice(text, name, setting.choices) : text;
  }
}

function parseChoice(text: string, name: string, choices: readonly string[]): string {
  const choice = text.toLowerCase();
  if (choices.includes(choice)) return choice;
  throw new TypeError(`--${name} is ${JSON.stringify(text)}; it takes ${choices.join(', ')}`);
}

/** The spellings of booleans in the flag package of Go, and yes and no. */
const on = /^(true|t|1|yes)$/i;
const off = /^(false|f|0|no)$/i;

function parseBoolean(text: string, name: string): boolean {
  if (on.test(text)) return true;
  if (off.test(text)) return false;
  throw new TypeError(`--${name} is ${JSON.stringify(text)}; it takes true or false`);
}
