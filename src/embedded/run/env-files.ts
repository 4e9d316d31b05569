/** Loads dotenv files for `dcache run`, reusing the server's parser and placeholder expansion. */
import { statSync } from 'node:fs';
import { tokenMistake } from '#base';
import { readTextFile } from '#base/text-file';
import {
  type EffectiveSetting,
  expandPlaceholders,
  invisibleCharacterIn,
  parseDotenv,
  type Setting,
  variableName,
} from '#server/embedding/command-line';
import { flags } from './flags.ts';

type Warn = (text: string) => void;
type FileFlag = 'env-file' | 'dotenv';

interface Assignment {
  readonly text: string;
  /** The file name and line number, for messages. */
  readonly place: string;
  readonly flag: FileFlag;
  readonly isQuoted: boolean;
}

/** Before 0.7.0, `--env-file` did not expand placeholders. Expanding one of these variables triggers a warning. */
const formerlyLiteralVariables = ['DCACHE_SECRET', 'DCACHE_DATA_DIR', 'DCACHE_BACKUP'];

/** One secret in a list. White space separates secrets, except within a `${NAME:?message}` placeholder. */
const secretPattern = /(?:\$\{\w+:?\?[^${}]*\}|\S)+/g;
/** Text that consists entirely of `${…}` placeholders, which may contain one level of nested braces. */
const onlyPlaceholders = /^(\$\{([^{}]|\{[^{}]*\})*\})+$/;

export interface ExpandedSettings {
  /**
   * Variables loaded from files because they are unset or empty in the environment: all variables from `--env-file`,
   * and the `DCACHE_` variables from `--dotenv`.
   */
  readonly loaded: Record<string, string>;
  /** The settings given directly, as flags or environment variables. */
  readonly direct: ReadonlyMap<string, string | readonly string[]>;
}

/**
 * Loads the dotenv files, with later files taking precedence, and checks placeholders across files, flags and the
 * environment. Throws a `TypeError` for invalid input.
 */
export function expandSettings(
  flagArguments: ReadonlyMap<string, string | readonly string[]>,
  environment: NodeJS.ProcessEnv,
  warn: Warn,
): ExpandedSettings {
  const allAssignments = readFiles(flagArguments, environment, warn).filter(([name]) => !environment[name]);
  // Placeholders can refer to any variable in the files, but `--dotenv` loads only the `DCACHE_` variables.
  const assignments = new Map(
    allAssignments.filter(([name, { flag }]) => flag === 'env-file' || isDcacheVariable(name)),
  );
  const fileVariables = Object.fromEntries(allAssignments.map(([name, { text }]) => [name, text]));
  const overriddenNames = new Set([...flagArguments.keys()].map(variableName));
  const nodeAssignments = [...assignments].filter(([name]) => isDcacheVariable(name) && !overriddenNames.has(name));
  const fileSettings = nodeAssignments.flatMap(([name, assignment]) => valuesOf(name, assignment));
  // Each setting's `written` field is its unparsed text. `effective` has the same settings with that text expanded.
  const { effective, warnings } = expandPlaceholders([...fileSettings, ...directValues(flagArguments, environment)], {
    environment: Object.fromEntries(
      Object.entries(environment).filter(([name]) => !Object.hasOwn(fileVariables, name)),
    ),
    file: fileVariables,
    quoted: new Set(allAssignments.flatMap(([name, { isQuoted }]) => (isQuoted ? name : []))),
  });
  for (const warning of warnings) warn(warning);
  const loaded = Object.fromEntries(Array.from(assignments, ([name, { text }]) => [name, text]));
  for (const [name, assignment] of nodeAssignments) {
    // Rejoin the secrets that `valuesOf` has split.
    loaded[name] = effective.flatMap(({ setting, written }) => (setting.name === name ? written : [])).join(' ');
    warnAboutLoadedValue(name, assignment, loaded[name], warn);
  }
  return {
    loaded,
    // `effective` keeps the input order, so the direct settings follow those from files.
    direct: new Map(effective.slice(fileSettings.length).map(({ setting, written }) => [setting.name, written!])),
  };
}

/** Reads all `--env-file` files, and then all `--dotenv` files. */
function readFiles(
  flagArguments: ReadonlyMap<string, string | readonly string[]>,
  environment: NodeJS.ProcessEnv,
  warn: Warn,
): [name: string, assignment: Assignment][] {
  return (['env-file', 'dotenv'] as const).flatMap((flag) => {
    const files = flagArguments.get(flag) ?? (environment[variableName(flag)] || []);
    return [files].flat().flatMap((file) => readAssignments(file, flag, warn));
  });
}

/** The variables in `./.env` that are not empty. */
export function variablesInDotenv(): Record<string, string> {
  try {
    // Password managers serve this file through a named pipe, which would block.
    const assignments = statSync('.env').isFile() ? readAssignments('.env', 'env-file', () => {}) : [];
    return Object.fromEntries(assignments.flatMap(([name, { text }]) => (text ? [[name, text]] : [])));
  } catch {
    return {};
  }
}

export const isDcacheVariable = (name: string): boolean => /^DCACHE_/i.test(name);

/** Reads a dotenv file. An invalid `DCACHE_` line throws for `--dotenv`, and causes a warning for `--env-file`. */
function readAssignments(file: string, flag: FileFlag, warn: Warn): [name: string, assignment: Assignment][] {
  const { variables, lines, quoted, warnings } = parseDotenv(readTextFile(file, `--${flag} ${file}`), file);
  const locations = new Map<string | undefined, string>();
  const reportedLinePrefixes: string[] = [];
  // For backward compatibility, an invalid line in an `--env-file` only causes a warning.
  const reject = (message: string): void => {
    if (flag === 'dotenv') throw new TypeError(message);
    warn(message);
  };
  for (const [index, { text, name, hasPrefix: isDcacheLine }] of lines.entries()) {
    if (!isDcacheLine) continue;
    const place = `${file} line ${index + 1}`;
    // This check sees a single line, so its message says "line 1" instead of the real location.
    const invisibleCharacterError = invisibleCharacterIn(text);
    if (invisibleCharacterError) reject(invisibleCharacterError.replace('line 1', () => place));
    else if (name === undefined) reject(`${place} is not NAME=value; correct it, or comment it out with #`);
    else if (locations.has(name)) reject(`${place} sets ${name} again; remove one of the lines`);
    else if (variables[name]?.includes('\ufffd')) reject(`${place} is not valid UTF-8; save the file as UTF-8`);
    locations.set(name, place);
    if (name === undefined) reportedLinePrefixes.push(`${place}:`);
  }
  // Skip the parser's warnings about lines that were already reported above.
  for (const warning of warnings) if (!reportedLinePrefixes.some((place) => warning.startsWith(place))) warn(warning);
  return Object.entries(variables).map(([name, text]) => [
    name,
    { text, flag, isQuoted: quoted.has(name), place: locations.get(name) ?? file },
  ]);
}

/** Returns a variable's setting. Variables without a flag are secrets: the node's secret and the object store keys. */
function settingOf(name: string): Setting {
  const row = flags.find((flag) => variableName(flag.name) === name);
  return { ...(row ?? { kind: 'text', description: '', group: 'security', isSecret: true }), name };
}

/** Converts an assignment to setting values. Multiple secrets become separate values. */
function valuesOf(name: string, { text, place, flag }: Assignment): EffectiveSetting[] {
  const setting = settingOf(name);
  if (name !== 'DCACHE_SECRET') return [{ setting, written: text, source: 'file', place }];
  return (text.match(secretPattern) ?? []).map((written) => {
    // For compatibility, `--env-file` does not expand a placeholder that is only part of a secret.
    const isLiteral = flag === 'env-file' && written.includes('${') && !onlyPlaceholders.test(written);
    // Only values from files are expanded, so present a literal secret as coming from the environment.
    return isLiteral
      ? {
          setting,
          written,
          source: 'environment',
          place: `${place}, which only --dotenv reads as a configuration file`,
        }
      : { setting, written, source: 'file', place };
  });
}

/** Returns the settings that were given as flags or environment variables. Flags take precedence. */
function directValues(flagArguments: ExpandedSettings['direct'], environment: NodeJS.ProcessEnv): EffectiveSetting[] {
  const values = flags.flatMap((setting): EffectiveSetting | [] => {
    const { name } = setting;
    const variable = variableName(name);
    if (name === 'env') return [];
    if (flagArguments.has(name))
      return { setting, written: flagArguments.get(name), source: 'flag', place: `--${name}` };
    return environment[variable]
      ? { setting, written: environment[variable], source: 'environment', place: variable }
      : [];
  });
  const secrets = environment['DCACHE_SECRET']?.match(/\S+/g);
  if (secrets && !values.some(({ setting }) => setting.name === 'secret-file'))
    values.push({
      setting: settingOf('DCACHE_SECRET'),
      written: secrets,
      source: 'environment',
      place: 'the environment',
    });
  return values;
}

/** Warns about a secret that looks like a mistake, and about a value that earlier versions read differently. */
function warnAboutLoadedValue(name: string, { text, place, flag }: Assignment, value: string, warn: Warn): void {
  if (name === 'DCACHE_SECRET') {
    for (const secret of value.match(/\S+/g) ?? []) {
      const mistake = !secret.includes('${') && tokenMistake(secret);
      if (mistake) warn(`${name} (${place}) is used literally, but ${mistake}`);
    }
  }
  // Splitting and rejoining secrets normalizes their whitespace, which does not count as an expansion.
  const wasExpanded = value !== text.trim().replace(/\s+/g, ' ') && value !== text;
  if (wasExpanded && flag === 'env-file' && formerlyLiteralVariables.includes(name))
    warn(
      `${name} (${place}) contains a placeholder that is now expanded; versions before 0.7.0 used it literally. ` +
        `To keep the literal text, set ${name} in the environment. To confirm the change, use --dotenv`,
    );
}
